//! Temporary credentials for the role of a client certificate. As with IAM Roles Anywhere, the
//! audit record is that of an AssumeRole.

use futures::future::BoxFuture;
use keystead_api::query::{Fault, STS_NAMESPACE, messages};
use keystead_api::sts;
use keystead_audit::{Event, Parameters};
use keystead_auth::sessions::{self, Session};

use super::{issue_credentials, without_secrets};
use crate::query_call::{AttemptResult, QueryCall};

pub(super) const OPERATION: &str = "AssumeRole";

/// The session outlasts a change of the trust policy. So it is as short as STS allows.
pub const CERTIFICATE_SESSION_SECONDS: u64 = 900;

pub(super) fn handle<'a>(
    call: &'a QueryCall<'a>,
    event: &'a mut Event,
) -> BoxFuture<'a, AttemptResult> {
    Box::pin(async move {
        let output = respond(call, event)?;
        Ok(call.format.encode_reply(OPERATION, STS_NAMESPACE, call.request_id, &output))
    })
}

/// Authentication has checked the trust policy, and has started a session for this one request.
fn respond(call: &QueryCall<'_>, event: &mut Event) -> Result<sts::AssumeRoleResponse, Fault> {
    let own = call.caller.session.as_deref().filter(|session| session.certificate_uri().is_some());
    let own = own.ok_or_else(messages::internal)?;
    let latest_end = call.request.certificate_expires_at.ok_or_else(messages::internal)?;
    let session = Session {
        id: sessions::new_session_id(call.region, own.account)?,
        expires_at: own.issued_at.plus(CERTIFICATE_SESSION_SECONDS * 1000).min(latest_end),
        origin: call.caller.new_session_origin(&call.view),
        ..own.clone()
    };
    let credentials = issue_credentials(call.region, &session, None)?.credentials;
    let principal = &call.caller.principal;
    let recorded = sts::AssumeRoleResponse {
        credentials: Some(without_secrets(&credentials)),
        assumed_role_user: Some(sts::AssumedRoleUser {
            assumed_role_id: Some(principal.unique_id()),
            arn: Some(principal.to_string()),
        }),
        ..Default::default()
    };
    event.set_response(Parameters::from_message(&recorded));
    Ok(sts::AssumeRoleResponse { credentials: Some(credentials), ..recorded })
}
