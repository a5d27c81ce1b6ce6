//! What an account may see of its own records. A denial must not reveal whether a resource exists,
//! so the account gets no more than the caller was told.

use keystead_audit::escape_invisible;
use keystead_audit_store::{Record, Term};
use serde_json::Value;

/// For these operations, the transit API derives parameters from the key: the signing algorithm from
/// its type, and the encryption context from its versions that came from Vault.
const WITH_DERIVED_PARAMETERS: [&str; 4] = ["Sign", "Verify", "Decrypt", "ReEncrypt"];
const KEY_PARAMETERS: [&str; 3] = ["keyId", "sourceKeyId", "destinationKeyId"];

/// Returns the record without the reason for a denial, and without resources of other accounts that
/// the caller was not allowed to use. Returns `None` if it then no longer meets the conditions.
pub(crate) fn redact(line: String, conditions: &[Vec<Term>]) -> Option<String> {
    let mut record: Value = serde_json::from_str(&line).ok()?;
    if record["errorCode"].is_null() {
        return Some(line);
    }
    let (account, is_shared) =
        (record["recipientAccountId"].clone(), !record["sharedEventID"].is_null());
    let is_denied = record["errorCode"] == "AccessDenied";
    let mut hidden = vec!["keysteadDecision"];
    if let Some(resources) = record.get_mut("resources").and_then(Value::as_array_mut) {
        let count = resources.len();
        resources.retain(|resource| is_shared || resource["accountId"] == account);
        if resources.len() < count {
            hidden.extend(["customKeyStoreId", "xksKeyId", "grantId"]);
        }
    }
    let hides_parameters = !is_shared && has_parameters_from_foreign_key(&record);
    if hides_parameters && let Some(parameters) = record["requestParameters"].as_object_mut() {
        parameters.retain(|name, _| KEY_PARAMETERS.contains(&name.as_str()));
    }
    if !is_denied && !hides_parameters && hidden.len() == 1 {
        return Some(line);
    }
    if let Some(data) = record.get_mut("additionalEventData").and_then(Value::as_object_mut) {
        data.retain(|name, _| !hidden.contains(&name.as_str()));
    }
    let line = escape_invisible(&record.to_string()).into_owned();
    Record::parse(line.as_bytes())?.matches(conditions).then_some(line)
}

/// Goes by the ARN in the request, so the answer is the same whether the key exists or not.
fn has_parameters_from_foreign_key(record: &Value) -> bool {
    if record["additionalEventData"]["keysteadProtocol"] != "transit" {
        return false;
    }
    if !WITH_DERIVED_PARAMETERS.iter().any(|name| record["eventName"] == *name) {
        return false;
    }
    let mut arns =
        KEY_PARAMETERS.iter().filter_map(|name| record["requestParameters"][name].as_str());
    arns.any(|arn| arn.split(':').nth(4) != record["recipientAccountId"].as_str())
}
