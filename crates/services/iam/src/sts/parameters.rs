//! Decodes the parameters of an STS request for credentials.

use keystead_api::Message;
use keystead_api::query::{self as wire, Fault, FaultCode, Params};

/// A session that lacked one of these parameters could do more than its caller intends.
const LIMITING_PARAMETERS: [&str; 6] =
    ["DurationSeconds", "Policy", "PolicyArns", "SourceIdentity", "Tags", "TransitiveTagKeys"];

/// Decodes a request. Refuses a parameter that would limit a session, if the operation does not
/// have it or spells it differently. Other unknown parameters are ignored.
pub(super) fn decode<M: Message>(params: &Params) -> Result<M, Fault> {
    for (path, value) in params.iter() {
        let name = path.split_once('.').map_or(path, |(name, _)| name);
        if M::shape().members.iter().any(|member| member.name == name) {
            continue;
        }
        let is_limiting = LIMITING_PARAMETERS.iter().any(|known| stem(known) == stem(name));
        // An empty list is sent as a parameter without a value, and limits nothing.
        if is_limiting && !value.is_empty() {
            let text = format!("This operation does not have the parameter {name}.");
            return Err(Fault::new(FaultCode::ValidationError, text));
        }
    }
    wire::decode(params)
}

/// Returns what the spellings of a parameter share, such as `PolicyArn` and `policy_arns[0]`.
fn stem(name: &str) -> String {
    let without_index = name.split('[').next().unwrap_or_default();
    without_index.replace(['_', '-'], "").to_ascii_lowercase().trim_end_matches('s').to_owned()
}
