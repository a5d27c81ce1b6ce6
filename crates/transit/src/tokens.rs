//! The token of a request, and the route that describes it.

use http::{HeaderMap, header};
use keystead_access::credentials::{AuthenticationError, Credentials};
use keystead_access::lasting_token;
use keystead_region::clock;
use serde_json::json;

use crate::call::{Call, Output};
use crate::fault::Fault;

/// Takes the first header, because Ceph sends it twice.
pub(crate) fn credentials(headers: &HeaderMap) -> Credentials {
    let text = |name: &str| headers.get(name)?.to_str().ok();
    let bearer = || text(header::AUTHORIZATION.as_str())?.strip_prefix("Bearer ");
    let token = text("x-vault-token").or_else(bearer).unwrap_or_default();
    match lasting_token::split(token) {
        Some((id, proof)) => {
            Credentials::LastingToken { id: id.to_owned(), proof: proof.to_owned().into() }
        }
        None => match Credentials::from_token(token, None, None) {
            // A session token alone is no secret: each presigned URL has it.
            session @ Credentials::SessionToken { proof: Some(_), .. } => session,
            _ => Credentials::Invalid(AuthenticationError::unrecognised_client(
                "The request has no token of Keystead. `keystead token` prints one.",
            )),
        },
    }
}

pub(crate) async fn look_up(call: &Call<'_>) -> Result<Output, Fault> {
    let caller = call.identify().await?;
    let end = caller.session.as_ref().map(|session| session.expires_at);
    Ok(Output::from(json!({
        "accessor": caller.access_key_id.map(|id| id.to_string()),
        "display_name": caller.principal.to_string(),
        "expire_time": end.map(|end| end.to_string()),
        // 0 means that the token does not expire.
        "ttl": end.map_or(0, |end| end.seconds().saturating_sub(clock::now().seconds()).max(1)),
        "num_uses": 0,
        "policies": [],
        "renewable": false,
        "type": "service",
    })))
}
