//! GetForwardAccessToken: credentials with which a service uses keys on behalf of a user who sent
//! it a signed request.
//!
//! Only the user's signature authorises this. The credentials expire 15 minutes after the user
//! signed, and a user's request older than the allowed clock skew is rejected. A service may
//! forward the same user signature again, because two requests in one second can have the same
//! signature. But the service's own signed call is accepted only once, so nobody can replay it.

use futures::future::BoxFuture;
use http::{HeaderMap, HeaderName, HeaderValue};
use keystead_api::query::{Fault, STS_NAMESPACE, messages};
use keystead_api::sts;
use keystead_audit::{Event, Parameters};
use keystead_auth::authenticate::{self, ForwardedRequest};
use keystead_auth::author::Author;
use keystead_auth::caller::Caller;
use keystead_auth::credentials::AuthenticationError;
use keystead_auth::pipeline::{Failure, record_identity_use};
use keystead_auth::role_session::*;
use keystead_auth::sessions::{Session, SessionHolder, ViaService};
use keystead_crypto::digest::sha256;
use keystead_sigv4 as sigv4;
use keystead_state_machine::View;
use keystead_state_machine::proto::{self, Reason, outcome};
use keystead_types::{Principal, ServiceName, UnixMillis};

use super::{issue_credentials, parameters, without_secrets};
use crate::query_call::{AttemptResult, QueryCall};
use crate::sts::begin_session_for;

/// How long after the user's signature a service may act for the user, in milliseconds.
const LIFETIME_MS: u64 = 15 * 60 * 1000;

const OPERATION: &str = "GetForwardAccessToken";

/// The query parameters that are credentials in a presigned URL (Signature Versions 4 and 2).
const SECRET_PARAMETERS: [&str; 3] = ["X-Amz-Signature", "X-Amz-Security-Token", "Signature"];

/// Handles the call without checking policies. The user's rights are checked when a key is used.
pub(super) fn handle<'a>(
    call: &'a QueryCall<'a>,
    event: &'a mut Event,
) -> BoxFuture<'a, AttemptResult> {
    Box::pin(async move {
        let input: sts::GetForwardAccessTokenRequest = parameters::decode(call.params)?;
        event.set_parameters(Parameters::from_message(&sts::GetForwardAccessTokenRequest {
            headers: Vec::new(),
            path: input.path.as_deref().map(redact_credentials),
            ..input.clone()
        }));
        let Principal::Service { name, .. } = &call.caller.principal else {
            return Err(messages::forward_access_requires_service(&call.caller.principal).into());
        };
        let (user, signed) = verify_forwarded_request(&input, call, name)?;
        record_identity_use(&user, call.region, call.request, name.signing_name());
        let output = respond(call, name, &user, signed)?;
        prevent_replay(call, event).await?;
        let credentials = output.credentials.as_ref().map(without_secrets);
        event.set_response(Parameters::from_message(&sts::GetForwardAccessTokenResponse {
            credentials,
            ..output.clone()
        }));
        Ok(call.format.encode_reply(OPERATION, STS_NAMESPACE, call.request_id, &output))
    })
}

/// Hides the credentials in a path's query string, for the audit trail.
fn redact_credentials(path: &str) -> String {
    let Some((path, query)) = path.split_once('?') else { return path.to_owned() };
    let recorded = |pair: &str| match pair.split_once('=') {
        Some((name, _))
            if SECRET_PARAMETERS.iter().any(|known| known.eq_ignore_ascii_case(name)) =>
        {
            format!("{name}=(hidden)")
        }
        _ => pair.to_owned(),
    };
    format!("{path}?{}", query.split('&').map(recorded).collect::<Vec<_>>().join("&"))
}

fn respond(
    call: &QueryCall<'_>,
    service: &ServiceName,
    user: &Caller,
    signed: UnixMillis,
) -> Result<sts::GetForwardAccessTokenResponse, Fault> {
    let session = forwarded_session(call, service, user, signed.plus(LIFETIME_MS))?;
    Ok(sts::GetForwardAccessTokenResponse {
        credentials: Some(issue_credentials(call.region, &session, None)?.credentials),
        caller: Some(sts::GetCallerIdentityResponse {
            user_id: Some(user.principal.unique_id()),
            account: Some(user.principal.account().to_string()),
            arn: Some(user.principal.to_string()),
        }),
    })
}

/// Records the service's signature in the state, so that no node accepts the call again. The
/// command has no request id: with one, a replay would count as a retry and succeed.
async fn prevent_replay(call: &QueryCall<'_>, event: &mut Event) -> Result<(), Failure<Fault>> {
    let unsigned = |_| messages::internal();
    let (signature, at) = authenticate::signature_and_time(call.request).map_err(unsigned)?;
    let digest = sha256(signature.as_bytes()).to_vec();
    let operation = proto::RecordForwarded { digest, signed_ms: at.0 };
    let author = Author { caller: &call.caller, view: &call.view };
    let command = author.command([], operation);
    let applied = call.region.propose(command).await.map_err(Fault::from)?;
    event.set_log_index(applied.index);
    match applied.outcome.result {
        Some(outcome::Result::Done(_)) => Ok(()),
        Some(outcome::Result::Stale(_)) => Err(Failure::Stale),
        Some(outcome::Result::Rejected(rejected)) => Err(rejection_error(rejected.reason()).into()),
        _ => Err(messages::internal().into()),
    }
}

fn rejection_error(reason: Reason) -> Fault {
    match reason {
        Reason::AlreadyForwarded => messages::forwarded_request_replayed(),
        Reason::ForwardedLimit => keystead_api::messages::throttled().into(),
        _ => messages::internal(),
    }
}

/// Verifies the forwarded request, and returns its signer and signing time.
fn verify_forwarded_request(
    asked: &sts::GetForwardAccessTokenRequest,
    call: &QueryCall<'_>,
    service: &ServiceName,
) -> Result<(Caller, UnixMillis), Fault> {
    let sts::GetForwardAccessTokenRequest { method, path, headers, payload_hash } = asked;
    let path = path.as_deref().unwrap_or_default();
    let headers = to_header_map(headers)?;
    if payload_hash.is_none() && !headers.contains_key(sigv4::CONTENT_HASH_HEADER) {
        let why = "neither PayloadHash nor the header x-amz-content-sha256 tells of its body.";
        return Err(messages::invalid_forwarded_request(why));
    }
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let (method, authority, body) = (method.as_deref().unwrap_or_default(), None, &[][..]);
    let request =
        sigv4::Request { method, path, query, headers: &headers, authority, presigned: None, body };
    let forwarded = ForwardedRequest { request, payload_hash: payload_hash.as_deref() };
    let time = call.request.arrived_at;
    let known =
        authenticate::authenticate_forwarded(&forwarded, service, call.region, &call.view, time);
    known.map_err(|denied| match denied {
        AuthenticationError::Rejected(rejection)
        | AuthenticationError::RejectedUnlessLenient(rejection) => {
            messages::invalid_forwarded_request(rejection)
        }
        AuthenticationError::Failed(error) => error.into(),
    })
}

fn to_header_map(given: &[sts::Header]) -> Result<HeaderMap, Fault> {
    let mut headers = HeaderMap::new();
    for header in given {
        let name = HeaderName::from_bytes(header.name().as_bytes());
        let value = HeaderValue::from_str(header.value());
        let (Ok(name), Ok(value)) = (name, value) else {
            let why = format!("{} is no header, or its value is none.", header.name());
            return Err(messages::invalid_forwarded_request(why));
        };
        headers.append(name, value);
    }
    Ok(headers)
}

/// Creates the session in which a service acts for a user. Revocations and restrictions of the
/// user's own session also apply to the new one.
fn forwarded_session(
    call: &QueryCall<'_>,
    service: &ServiceName,
    user: &Caller,
    expires: UnixMillis,
) -> Result<Session, Fault> {
    let issuer = source_access_key(&call.caller, &call.view).ok_or_else(|| {
        messages::invalid_forwarded_request(
            "the service did not sign with an access key of its own.",
        )
    })?;
    let via = Some(ViaService { service: service.clone(), access_key: issuer });
    let session = match &user.session {
        Some(session) if session.via_service.is_some() => {
            let why = "it was signed with credentials that another service was given.";
            return Err(messages::invalid_forwarded_request(why));
        }
        Some(session) => {
            let id = keystead_auth::sessions::new_session_id(call.region, session.account)
                .map_err(Fault::from)?;
            Session { id, origin: user.new_session_origin(&call.view), ..Session::clone(session) }
        }
        None => {
            let (holder, valid_after) = session_holder(user, &call.view)?;
            begin_session_for(call, user).build(holder, valid_after, LIFETIME_MS / 1000)?
        }
    };
    Ok(Session { expires_at: session.expires_at.min(expires), via_service: via, ..session })
}

/// For a user without a session, returns the new session's holder and its `sessions_valid_after`.
fn session_holder(user: &Caller, view: &View) -> Result<(SessionHolder, UnixMillis), Fault> {
    let known = || match &user.principal {
        Principal::Root(account) => {
            Some((SessionHolder::Root, view.account(*account)?.sessions_valid_after))
        }
        Principal::User { id, .. } => {
            let id = id.parse().ok()?;
            Some((SessionHolder::User(id), view.user(&id)?.sessions_valid_after))
        }
        // Roles and federated users always have a session, so only a service gets here.
        Principal::Session { .. } | Principal::Federated { .. } | Principal::Service { .. } => None,
    };
    known().ok_or_else(|| messages::invalid_forwarded_request("it is another service's."))
}
