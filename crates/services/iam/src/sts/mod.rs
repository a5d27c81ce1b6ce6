//! The STS operations: caller identity and temporary credentials. Sessions are not stored.
//!
//! Each operation takes its request apart with a pattern that has no `..`. So a new parameter does
//! not compile until the operation honours or refuses it.

mod assume_role;
mod assume_role_with_web_identity;
mod certificate_credentials;
mod get_federation_token;
mod get_forward_access_token;
mod get_session_token;
mod lookups;
mod parameters;

use futures::future::BoxFuture;
use keystead_api::query::{self, Fault, FaultCode, STS_NAMESPACE, messages};
use keystead_api::{Message, sts};
use keystead_audit::{Event, Parameters};
use keystead_auth::caller::Caller;
use keystead_auth::certificate_session;
use keystead_auth::credentials::Credentials;
use keystead_auth::role_session::{SessionBuilder, source_access_key};
use keystead_auth::sessions::{self, Session, SessionHolder};
use keystead_policy::{Document, Kind};
use keystead_region::convert;
use keystead_region::region::RegionServer;
use keystead_state_machine::{AWS_POLICY_RULES_VERSION, IAM_CONDITIONS_VERSION, View};
use keystead_types::{AccountId, UnixMillis};

use crate::query_call::{AttemptResult, Handler, QueryCall, UnsignedHandler};
use crate::unsupported;

pub use certificate_credentials::CERTIFICATE_SESSION_SECONDS;

/// The handlers of the operations that require a signature, by operation name.
pub const OPERATIONS: &[(&str, Handler)] = &[
    ("AssumeRole", handle::<sts::AssumeRoleRequest>),
    ("DecodeAuthorizationMessage", handle::<sts::DecodeAuthorizationMessageRequest>),
    ("GetAccessKeyInfo", handle::<sts::GetAccessKeyInfoRequest>),
    ("GetCallerIdentity", handle::<sts::GetCallerIdentityRequest>),
    ("GetFederationToken", handle::<sts::GetFederationTokenRequest>),
    ("GetForwardAccessToken", get_forward_access_token::handle),
    ("GetSessionToken", handle::<sts::GetSessionTokenRequest>),
];

/// The handlers of the operations that require no signature, by operation name.
pub const UNSIGNED_OPERATIONS: &[(&str, UnsignedHandler)] = &[
    (assume_role_with_web_identity::OPERATION, assume_role_with_web_identity::handle),
    (SAML_OPERATION, unsupported::assume_role_with_saml),
];

/// The handlers of [`SIGN_IN`](crate::service::SIGN_IN), for an access key or a certificate.
pub const SIGN_IN_OPERATIONS: &[(&str, Handler)] = &[
    (certificate_credentials::OPERATION, certificate_credentials::handle),
    ("GetSessionToken", handle::<sts::GetSessionTokenRequest>),
];

/// The handler of [`SIGN_IN`](crate::service::SIGN_IN) for the token of an OIDC provider.
pub const UNSIGNED_SIGN_IN_OPERATIONS: &[(&str, UnsignedHandler)] =
    &[(assume_role_with_web_identity::OPERATION, assume_role_with_web_identity::handle_unnamed)];

const SAML_OPERATION: &str = "AssumeRoleWithSAML";

/// An STS operation. The operation's request type implements this trait.
trait Operation: Message {
    type Output: Message;

    const OPERATION: &'static str;

    /// A lookup issues no credentials, so none of its unknown parameters can be a lost limit.
    const IS_LOOKUP: bool = false;

    fn audit_parameters(&self) -> Parameters;

    /// Builds the response from the request's View.
    fn respond(&self, call: &QueryCall<'_>, event: &mut Event) -> Result<Self::Output, Fault>;
}

fn handle<'a, O: Operation>(
    call: &'a QueryCall<'a>,
    event: &'a mut Event,
) -> BoxFuture<'a, AttemptResult> {
    Box::pin(async move {
        let decode = if O::IS_LOOKUP { query::decode } else { parameters::decode };
        let input: O = decode(call.params)?;
        event.set_parameters(input.audit_parameters());
        let output = input.respond(call, event)?;
        Ok(call.format.encode_reply(O::OPERATION, STS_NAMESPACE, call.request_id, &output))
    })
}

impl Operation for sts::GetCallerIdentityRequest {
    type Output = sts::GetCallerIdentityResponse;

    const OPERATION: &'static str = "GetCallerIdentity";
    const IS_LOOKUP: bool = true;

    fn audit_parameters(&self) -> Parameters {
        Parameters::new()
    }

    /// No policy can deny this action.
    fn respond(&self, call: &QueryCall<'_>, _: &mut Event) -> Result<Self::Output, Fault> {
        let Self {} = self;
        let principal = &call.caller.principal;
        Ok(Self::Output {
            user_id: Some(principal.unique_id()),
            account: Some(principal.account().to_string()),
            arn: Some(principal.to_string()),
        })
    }
}

/// A session's credentials, with the token's size in bytes and as a percentage of the maximum.
struct IssuedCredentials {
    credentials: sts::Credentials,
    token_size: Option<i32>,
    utilization: Option<i32>,
}

/// Issues a session's credentials. The token is padded to at least `min_token_size` bytes.
fn issue_credentials(
    region: &RegionServer,
    session: &Session,
    min_token_size: Option<i32>,
) -> Result<IssuedCredentials, Fault> {
    let view = region.view();
    let mut made = sessions::issue_credentials(region.keyring(), session).map_err(Fault::from)?;
    let min_token_size =
        min_token_size.and_then(|token_size| usize::try_from(token_size).ok()).unwrap_or_default();
    let padding = min_token_size.saturating_sub(made.token.len());
    let needs_version9 = || padding > 0 || is_unsupported_by_version8(session, &view);
    let needs_version10 =
        || Document::is_rejected_by_version9(Kind::Identity, &session.inline_policy);
    if (view.cluster_version() < AWS_POLICY_RULES_VERSION && needs_version9())
        || (view.cluster_version() < IAM_CONDITIONS_VERSION && needs_version10())
    {
        return Err(keystead_api::messages::cluster_version_too_old().into());
    }
    made.token.extend(std::iter::repeat_n(sessions::PADDING, padding));
    let token_size = made.token.len();
    let credentials = sts::Credentials {
        access_key_id: Some(made.access_key_id.to_string()),
        secret_access_key: Some(made.secret.to_string()),
        session_token: Some(made.token),
        expiration: Some(timestamp_in_whole_seconds(session.expires_at)),
    };
    let utilization = (token_size * 100).div_ceil(sessions::MAX_TOKEN_LEN);
    let (token_size, utilization) =
        (i32::try_from(token_size).ok(), i32::try_from(utilization).ok());
    Ok(IssuedCredentials { credentials, token_size, utilization })
}

/// Whether release 0.1.0 (cluster version 8) rejects the session or treats its policy as deny-all.
fn is_unsupported_by_version8(session: &Session, view: &View) -> bool {
    let is_of_aws = |id| view.managed_policy(id).is_some_and(|one| one.account == AccountId::AWS);
    matches!(session.holder, SessionHolder::Federated { .. })
        || session.managed_policies.iter().any(is_of_aws)
        || Document::is_rejected_by_version8(Kind::Identity, &session.inline_policy)
}

/// Copies credentials without the secret key and the token, for the audit trail.
fn without_secrets(credentials: &sts::Credentials) -> sts::Credentials {
    sts::Credentials {
        access_key_id: credentials.access_key_id.clone(),
        expiration: credentials.expiration,
        ..Default::default()
    }
}

fn timestamp_in_whole_seconds(time: UnixMillis) -> keystead_api::Timestamp {
    keystead_api::Timestamp { nanos: 0, ..convert::to_timestamp(time) }
}

/// Rejects a timed token. Otherwise an attacker could exchange a stolen five-minute token for a
/// session that lasts for hours. AssumeRole accepts the token, because a trust policy guards it.
fn refuse_timed_token(call: &QueryCall<'_>, operation: &str) -> Result<(), Fault> {
    if !matches!(call.request.credentials, Credentials::TimedToken(_)) {
        return Ok(());
    }
    let text = format!(
        "Cannot call {operation} with a timed token. Compute a timed token for each call, or call \
         AssumeRole."
    );
    Err(Fault::new(FaultCode::AccessDenied, text))
}

/// Rejects a request with an MFA code, because Keystead has no MFA devices.
fn reject_mfa(serial: Option<&str>, code: Option<&str>) -> Result<(), Fault> {
    match (serial, code) {
        (None, None) => Ok(()),
        _ => Err(messages::mfa_failed()),
    }
}

/// Begins a session for the caller of a signed request.
fn begin_session<'a>(call: &'a QueryCall<'_>) -> SessionBuilder<'a> {
    begin_session_for(call, &call.caller)
}

/// Begins a session for `by`. When a service acts for a user, `by` is the user, not the caller.
fn begin_session_for<'a>(call: &'a QueryCall<'_>, by: &Caller) -> SessionBuilder<'a> {
    let now = call.request.now(&call.view);
    let (account, issuer) = (by.principal.account(), source_access_key(by, &call.view));
    SessionBuilder {
        region: call.region,
        view: &call.view,
        now,
        latest_end: certificate_session::latest_end(
            call.request,
            call.region,
            by.session.as_deref(),
        ),
        account,
        source_access_key: issuer,
        origin: by.new_session_origin(&call.view),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_sts_operation_has_a_handler() {
        let open = UNSIGNED_OPERATIONS
            .iter()
            .map(|(name, _)| *name)
            .filter(|name| *name != SAML_OPERATION);
        let mut built: Vec<_> = OPERATIONS.iter().map(|(name, _)| *name).chain(open).collect();
        built.sort_unstable();
        let known: Vec<_> = keystead_api::sts_operations().iter().map(|known| known.name).collect();
        assert_eq!(built, known);
    }
}
