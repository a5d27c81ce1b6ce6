//! AssumeRoleWithWebIdentity: temporary credentials of a role for a user of an OIDC provider. Its
//! requests are unsigned: the provider's token identifies the caller.

use futures::future::BoxFuture;
use keystead_api::query::{Fault, STS_NAMESPACE, messages};
use keystead_api::sts;
use keystead_audit::{Event, Parameters};
use keystead_auth::audit_identity;
use keystead_auth::role_session::*;
use keystead_auth::web_identity::{SessionRequest, WebIdentity, WebIdentityContext};
use keystead_types::IamArn;

use super::{issue_credentials, parameters, without_secrets};
use crate::query_call::{AttemptResult, UnsignedCall};

pub(super) const OPERATION: &str = "AssumeRoleWithWebIdentity";

pub(super) fn handle<'a>(
    call: &'a UnsignedCall<'a>,
    event: &'a mut Event,
) -> BoxFuture<'a, AttemptResult> {
    run(call, event, |_| None)
}

/// For a protocol whose requests cannot name the session. The token names it.
pub(super) fn handle_unnamed<'a>(
    call: &'a UnsignedCall<'a>,
    event: &'a mut Event,
) -> BoxFuture<'a, AttemptResult> {
    run(call, event, |identity| Some(identity.subject_session_name()))
}

/// Returns the name of a session whose request has none.
type DefaultName = fn(&WebIdentity<'_>) -> Option<String>;

fn run<'a>(
    call: &'a UnsignedCall<'a>,
    event: &'a mut Event,
    default_name: DefaultName,
) -> BoxFuture<'a, AttemptResult> {
    Box::pin(async move {
        let mut input: sts::AssumeRoleWithWebIdentityRequest = parameters::decode(call.params)?;
        // SDKs send a token file's trailing newline as part of the token.
        input.web_identity_token = input.web_identity_token.map(|token| token.trim().to_owned());
        event.set_parameters(Parameters::from_message(&sts::AssumeRoleWithWebIdentityRequest {
            web_identity_token: None,
            ..input.clone()
        }));
        call.region.settings.issuers.wait_for_key(input.web_identity_token()).await;
        let output = respond(call, input, default_name, event)?;
        Ok(call.format.encode_reply(OPERATION, STS_NAMESPACE, call.request_id, &output))
    })
}

fn respond(
    call: &UnsignedCall<'_>,
    input: sts::AssumeRoleWithWebIdentityRequest,
    default_name: DefaultName,
    event: &mut Event,
) -> Result<sts::AssumeRoleWithWebIdentityResponse, Fault> {
    let sts::AssumeRoleWithWebIdentityRequest {
        role_arn,
        role_session_name,
        web_identity_token,
        provider_id,
        policy_arns,
        policy,
        duration_seconds,
        minimum_session_token_size,
    } = input;
    let role_arn = role_arn.unwrap_or_default();
    let invalid = || messages::invalid_role_arn(&role_arn);
    let arn: IamArn = role_arn.parse().map_err(|_| invalid())?;
    arn.role_name().ok_or_else(invalid)?;
    if provider_id.is_some() {
        return Err(messages::provider_id_not_supported());
    }
    let at = WebIdentityContext { region: call.region, view: &call.view, request: call.request };
    let identity = WebIdentity::verify(&at, &web_identity_token.unwrap_or_default(), arn.account)?;
    audit_identity::set_web_identity(event, &identity);
    // Throttling cannot come earlier: the account to charge is unknown until the token is verified.
    call.region.throttle.charge_sign_in(arn.account, identity.issuer_and_subject())?;
    let _admitted = call.region.throttle.admit(arn.account)?;
    // The claim wins, so that people cannot choose their name. Another name in the request is no
    // error, because SDKs make one up.
    let name = identity.claimed_session_name()?.or(role_session_name);
    let request = SessionRequest {
        role: &arn,
        session_name: name.or_else(|| default_name(&identity)),
        duration_seconds,
        policy: policy.as_deref(),
        policy_arns: &policy_arns,
    };
    let (session, principal) = identity.assume_role(&at, request, |why| {
        event.additional_data_mut().keystead_decision = Some(why)
    })?;
    event.add_role(arn.account, &arn);
    let packed_policy_size = packed_policy_percent(&session)?;
    let issued = issue_credentials(call.region, &session, minimum_session_token_size)?;
    identity.record_sign_in(&at, &principal);
    let output = sts::AssumeRoleWithWebIdentityResponse {
        credentials: Some(issued.credentials),
        session_token_size: issued.token_size,
        session_token_utilization: issued.utilization,
        subject_from_web_identity_token: Some(identity.claims.subject),
        assumed_role_user: Some(sts::AssumedRoleUser {
            assumed_role_id: Some(principal.unique_id()),
            arn: Some(principal.to_string()),
        }),
        packed_policy_size,
        provider: Some(identity.claims.issuer.url()),
        audience: Some(identity.audience),
        source_identity: Some(session.source_identity).filter(|text| !text.is_empty()),
    };
    let credentials = output.credentials.as_ref().map(without_secrets);
    event.set_response(Parameters::from_message(&sts::AssumeRoleWithWebIdentityResponse {
        credentials,
        ..output.clone()
    }));
    Ok(output)
}
