//! Identifies the caller by signature, token or certificate, using the request's View.

use std::sync::Arc;

use keystead_api::query::FaultCode;
use keystead_api::{Error, ErrorCode};
use keystead_crypto::constant_time_eq;
use keystead_net::client_certificate::{CertIdentity, CertifiedRole};
use keystead_net::workloads;
use keystead_region::region::RegionServer;
use keystead_region::session_cache::DecryptedToken;
use keystead_sigv4::{
    self as sigv4, Authorization, ExpectedScope, PathRule, Rejection, SigningKey,
};
use keystead_state_machine::{AccessKey, View};
use keystead_types::{
    AccountId, IamArn, Principal, RootOrUserArn, ServiceName, UnixMillis, UserId,
};

use crate::caller::Caller;
use crate::context::RequestContext;
use crate::credentials::{AuthenticationError, Credentials, LENIENT_HINT, ROLE_ARN_METADATA};
use crate::sessions::{self, PreparedSession, Session, SessionNames};
use crate::transit_input::{KV_PROTOCOL, TRANSIT_PROTOCOL};
use crate::web_identity::WebIdentityContext;
use crate::{certificate_session, lasting_token, timed_token, token_proof};

/// Clients may sign a request to a global service (IAM, STS) for these Regions too. `us-east-1` is
/// the home of those services. `aws-global` is `Region.AWS_GLOBAL` in the AWS SDK for Java.
const GLOBAL_REGIONS: [&str; 2] = ["us-east-1", "aws-global"];

/// The service whose clients sign paths exactly as sent, without normalising them.
const S3_SIGNING_NAME: &str = "s3";

/// Authenticates a request. Reports a failure with the error codes of the AWS JSON protocol.
pub fn authenticate(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    service: &str,
) -> Result<Caller, Error> {
    let identify = || identify_caller(request, region, view, service, &[]).map_err(to_json_error);
    match &request.batch_caller {
        Some(caller) => caller.get_or_authenticate(view, identify),
        None => identify(),
    }
}

fn to_json_error(denied: AuthenticationError) -> Error {
    match denied {
        AuthenticationError::Failed(error) => error,
        AuthenticationError::Rejected(rejection) => json_error(&rejection, ""),
        AuthenticationError::RejectedUnlessLenient(rejection) => {
            json_error(&rejection, LENIENT_HINT)
        }
    }
}

fn json_error(rejection: &Rejection, hint: &str) -> Error {
    let name = rejection.protocol_codes().json;
    let code = ErrorCode::ALL.iter().find(|code| code.as_str() == name).copied();
    Error::new(code.unwrap_or(ErrorCode::InvalidSignatureException), format!("{rejection}{hint}"))
}

/// Identifies the caller, by the rules of this kind of node.
fn identify_caller(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    service: &str,
    other_regions: &[&str],
) -> Result<Caller, AuthenticationError> {
    let Some(development) = &region.settings.development else {
        return verify_credentials(request, region, view, service, other_regions);
    };
    let called = region.name();
    let home = development.shared_iam.as_ref().and_then(|iam| iam.home());
    let home_view = home.as_ref().map(|home| home.view());
    let (region, view) = home.as_deref().zip(home_view.as_deref()).unwrap_or((region, view));
    let signed = match &request.credentials {
        Credentials::Signature(signed) => Some(signed.as_request()),
        _ => None,
    };
    let claimed = signed.as_ref().and_then(|signed| sigv4::parse(signed).ok());
    if let Some(account) = development.lenient_account {
        let unverified = match (&request.credentials, &claimed) {
            (_, Some(claimed)) => Some((claimed.access_key_id, claimed.session_token)),
            (Credentials::AccessKey { id, .. } | Credentials::LastingToken { id, .. }, _) => {
                Some((id.as_str(), None))
            }
            (Credentials::TimedToken(token), _) => Some((token.access_key_id.as_str(), None)),
            (Credentials::SessionToken { token, .. }, _) => Some(("", Some(token.as_str()))),
            (Credentials::Signature(_) | Credentials::Invalid(_), _) => Some(("", None)),
            (
                Credentials::OidcToken { .. }
                | Credentials::Certificate(_)
                | Credentials::EnrolledCertificate(_),
                _,
            ) => None,
        };
        if let Some(unverified) = unverified {
            return Ok(believe_caller(request, region, view, unverified, account)?);
        }
    }
    // The home Region checks the tokens and signatures for all Regions of its node.
    if let Credentials::TimedToken(token) = &request.credentials {
        let credential = timed_token::verify(token, called, request.arrived_at, region, view)?;
        return Ok(access_key_caller(view, credential)?);
    }
    let served = claimed.map(|claimed| claimed.region);
    let served =
        served.filter(|name| development.shared_iam.as_ref().is_some_and(|iam| iam.serves(name)));
    let other_regions: Vec<&str> = other_regions.iter().copied().chain(served).collect();
    verify_credentials(request, region, view, service, &other_regions).map_err(
        |error| match error {
            AuthenticationError::Rejected(rejection) if rejection.is_usual_in_test_suites() => {
                AuthenticationError::RejectedUnlessLenient(rejection)
            }
            other => other,
        },
    )
}

/// Returns the owner of a session token or an access key, without any proof. Unknown credentials
/// stand for the root of `account`. Only lenient development nodes do this.
fn believe_caller(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    (access_key_id, token): (&str, Option<&str>),
    account: AccountId,
) -> Result<Caller, Rejection> {
    if let Some((session, _)) = token.and_then(|token| decrypt_session(region, token).ok()) {
        return token_caller(request, view, &session);
    }
    if view.access_key_by_text(access_key_id).is_some() {
        return access_key_caller(view, active_access_key(view, access_key_id)?);
    }
    Ok(Caller::without_session(active_principal(view, account, None)?, None))
}

/// Identifies the caller with the authentication method that the request uses.
fn verify_credentials(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    service: &str,
    other_regions: &[&str],
) -> Result<Caller, AuthenticationError> {
    match &request.credentials {
        Credentials::Signature(signed) => {
            let signer = SignerLookup { region, view, time: request.arrived_at };
            verify_signature(signed, &signer, service, other_regions)
        }
        Credentials::AccessKey { id, secret } => verify_access_key(view, id, |key| {
            Ok(constant_time_eq(&region.decrypt_access_key_secret(key)?, secret.as_bytes()))
        }),
        Credentials::LastingToken { id, proof } => {
            verify_access_key(view, id, |key| lasting_token::is_valid(proof, key, region))
        }
        Credentials::TimedToken(token) => {
            let now = request.arrived_at;
            let credential = timed_token::verify(token, region.name(), now, region, view)?;
            Ok(access_key_caller(view, credential)?)
        }
        Credentials::SessionToken { token, proof } => {
            verify_session_token(request, region, view, token, proof.as_deref().map(String::as_str))
        }
        Credentials::OidcToken { token, role_arn } => {
            verify_oidc_token(request, region, view, token, role_arn.as_deref())
        }
        Credentials::Certificate(certified) => verify_certificate(request, region, view, certified),
        Credentials::EnrolledCertificate(enrolled) => {
            let session =
                certificate_session::start_enrolled_session(request, region, view, enrolled)?;
            let caller = session_caller(request.arrived_at, view, session)?;
            Ok(Caller { access_key_id: None, certificate: request.certificate.clone(), ..caller })
        }
        Credentials::Invalid(error) => Err(error.clone()),
    }
}

/// Authenticates a request to IAM or STS. Also accepts a signature for one of `GLOBAL_REGIONS`.
pub fn authenticate_global_service(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    service: &str,
) -> Result<Caller, AuthenticationError> {
    identify_caller(request, region, view, service, &GLOBAL_REGIONS)
}

fn verify_signature(
    received: &sigv4::ReceivedRequest,
    signer: &SignerLookup<'_>,
    service: &str,
    other_regions: &[&str],
) -> Result<Caller, AuthenticationError> {
    let signed = received.as_request();
    let authorization = sigv4::parse(&signed)?;
    let other = other_regions.iter().copied().find(|name| *name == authorization.region);
    let (regions, services) = ([other.unwrap_or(signer.region.name().as_str())], [service]);
    let expect = ExpectedScope::new(&regions, &services);
    authorization.check(signer.time, &expect)?;
    signer.identify(&authorization, |key| {
        sigv4::verify_received(received, &authorization, key, signer.time, &expect)
    })
}

/// Returns the signature of a request and its signing time.
pub fn signature_and_time(request: &RequestContext) -> Result<(String, UnixMillis), Rejection> {
    let Credentials::Signature(signed) = &request.credentials else {
        return Err(Rejection::MissingAuthentication);
    };
    let signed = signed.as_request();
    let authorization = sigv4::parse(&signed)?;
    Ok((authorization.signature.to_owned(), signed_at(&authorization)))
}

fn signed_at(authorization: &Authorization<'_>) -> UnixMillis {
    let seconds = u64::try_from(authorization.date.unix_secs).unwrap_or_default();
    UnixMillis(seconds.saturating_mul(1000))
}

/// Verifies a user's request that `service` passed on to STS. Returns the signer and signing time.
pub fn authenticate_forwarded(
    forwarded: &ForwardedRequest<'_>,
    service: &ServiceName,
    region: &RegionServer,
    view: &View,
    time: UnixMillis,
) -> Result<(Caller, UnixMillis), AuthenticationError> {
    let authorization = sigv4::parse(&forwarded.request)?;
    let (regions, services) = ([region.name().as_str()], [service.signing_name()]);
    let path = if service.signing_name() == S3_SIGNING_NAME {
        PathRule::Verbatim
    } else {
        PathRule::Normalized
    };
    let expect = ExpectedScope { path_rule: path, ..ExpectedScope::new(&regions, &services) };
    authorization.check(time, &expect)?;
    let caller = SignerLookup { region, view, time }.identify(&authorization, |key| {
        let ForwardedRequest { request, payload_hash } = forwarded;
        sigv4::verify_forwarded(request, &authorization, key, *payload_hash, &expect)
    })?;
    Ok((caller, signed_at(&authorization)))
}

/// The signed parts of a user's request to another service, such as S3.
pub struct ForwardedRequest<'a> {
    /// The request without its body.
    pub request: sigv4::Request<'a>,
    /// The hash of the body, as the service reports it.
    pub payload_hash: Option<&'a str>,
}

/// The state needed to identify the signer of a request.
struct SignerLookup<'a> {
    region: &'a RegionServer,
    view: &'a View,
    time: UnixMillis,
}

impl SignerLookup<'_> {
    /// Looks up the signing key, checks the signature with `verify`, and returns the key's owner.
    fn identify(
        &self,
        authorization: &Authorization<'_>,
        verify: impl FnOnce(&SigningKey) -> Result<(), Rejection>,
    ) -> Result<Caller, AuthenticationError> {
        let Authorization { scope_date, region, service, .. } = authorization;
        if let Some(token) = authorization.session_token {
            let (prepared, secrets) = decrypt_session(self.region, token)?;
            if !prepared.session.has_access_key_id(authorization.access_key_id) {
                return Err(Rejection::InvalidToken.into());
            }
            verify(&secrets.signing_key([scope_date, region, service]))?;
            return Ok(prepared_caller(self.time, self.view, &prepared)?);
        }
        let credential = active_access_key(self.view, authorization.access_key_id)?;
        let secret = || self.region.decrypt_access_key_secret(credential);
        let key =
            self.region.signing_keys.get(credential, [scope_date, region, service], secret)?;
        verify(&key)?;
        Ok(access_key_caller(self.view, credential)?)
    }
}

fn verify_access_key(
    view: &View,
    id: &str,
    knows_secret: impl FnOnce(&AccessKey) -> Result<bool, Error>,
) -> Result<Caller, AuthenticationError> {
    let credential = active_access_key(view, id)?;
    if knows_secret(credential)? {
        Ok(access_key_caller(view, credential)?)
    } else {
        Err(Rejection::InvalidToken.into())
    }
}

/// Authenticates a session token. `proof` shows that the caller knows the session's secret key.
fn verify_session_token(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    token: &str,
    proof: Option<&str>,
) -> Result<Caller, AuthenticationError> {
    let (session, secrets) = decrypt_session(region, token).map_err(|denied| match denied {
        AuthenticationError::Rejected(_) => AuthenticationError::unrecognised_client(
            "The token is not a session token of this Region, or it is incomplete.",
        ),
        failed => failed,
    })?;
    match proof {
        Some(proof) if !token_proof::is_valid(proof, secrets.secret_access_key()) => {
            Err(AuthenticationError::unrecognised_client(
                "The proof does not match the secret access key of the session token.",
            ))
        }
        None if region.settings.security.require_token_proof => {
            Err(AuthenticationError::unrecognised_client(
                "The session token needs the proof of its secret access key. `keystead credentials token` prints a \
             token with its proof.",
            ))
        }
        _ => token_caller(request, view, &session).map_err(|rejection| match rejection {
            Rejection::InvalidToken => {
                AuthenticationError::unrecognised_client("The session of the token has been ended.")
            }
            rejection => rejection.into(),
        }),
    }
}

/// Authenticates an OIDC token together with the role to assume.
fn verify_oidc_token(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    token: &str,
    role_arn: Option<&str>,
) -> Result<Caller, AuthenticationError> {
    let role = role_arn.and_then(|arn| arn.parse::<IamArn>().ok());
    let role = role.filter(|arn| arn.role_name().is_some()).ok_or_else(|| {
        AuthenticationError::unrecognised_client(format!(
            "The token of an OIDC provider needs the ARN of a role in the metadata '{ROLE_ARN_METADATA}'."
        ))
    })?;
    let context = WebIdentityContext { region, view, request };
    let session = context.start_session(token, &role).map_err(|fault| match fault.code() {
        FaultCode::ExpiredTokenException => AuthenticationError::from(Rejection::ExpiredToken),
        FaultCode::IDPCommunicationError => {
            Error::new(ErrorCode::DependencyTimeoutException, fault.message().to_owned()).into()
        }
        _ => AuthenticationError::unrecognised_client(fault.message()),
    })?;
    let caller = session_caller(request.arrived_at, view, session)?;
    // No credentials are issued for this session, so there is no access key to report.
    Ok(Caller { access_key_id: None, ..caller })
}

/// Authenticates the client certificate, unless it was revoked.
fn verify_certificate(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    certified: &CertIdentity,
) -> Result<Caller, AuthenticationError> {
    let certificate = request.certificate.clone().ok_or(Rejection::InvalidToken)?;
    let caller = certified_caller(request, region, view, certified)?;
    let user: Option<UserId> = caller.principal.user_id().and_then(|id| id.parse().ok());
    if view.is_certificate_revoked(Some(caller.principal.account()), user.as_ref(), &certificate) {
        return Err(AuthenticationError::unrecognised_client(
            "The certificate was revoked. A new one needs a new key. If all credentials of its \
             user were revoked, it must also be valid only from a later time.",
        ));
    }
    Ok(Caller { certificate: Some(certificate), ..caller })
}

/// A principal that the certificate names must still exist. For a role, the trust policy must still
/// allow the session.
fn certified_caller(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    certified: &CertIdentity,
) -> Result<Caller, AuthenticationError> {
    let role = match certified.clone() {
        CertIdentity::Principal(named) => return root_or_user_caller(view, &named),
        CertIdentity::Role(named) => named,
        CertIdentity::Workload { id, session } => {
            let role = workloads::find_role(&region.settings.workloads, &id).cloned();
            let role = role.ok_or(Rejection::InvalidToken)?;
            CertifiedRole { role, session, uri: id.to_string() }
        }
    };
    let session = certificate_session::start_session(request, region, view, &role);
    let caller = session_caller(request.arrived_at, view, session.ok_or(Rejection::InvalidToken)?)?;
    // No credentials are issued for this session, so there is no access key to report.
    Ok(Caller { access_key_id: None, ..caller })
}

fn root_or_user_caller(view: &View, named: &RootOrUserArn) -> Result<Caller, AuthenticationError> {
    let user = view.user_id_by_arn(named);
    if matches!(named, RootOrUserArn::User(_)) && user.is_none() {
        return Err(Rejection::InvalidToken.into());
    }
    let principal = active_principal(view, named.account(), user.as_ref())?;
    Ok(Caller::without_session(principal, None))
}

/// Decrypts a session token of this Region. Returns the session and its secrets.
fn decrypt_session(
    region: &RegionServer,
    token: &str,
) -> Result<(Arc<PreparedSession>, Arc<DecryptedToken>), AuthenticationError> {
    Ok(sessions::decrypt_cached(region, token)?.ok_or(Rejection::InvalidToken)?)
}

/// Like [`prepared_caller`], for a bearer token. A renewal adds time only in Vault's API.
fn token_caller(
    request: &RequestContext,
    view: &View,
    prepared: &PreparedSession,
) -> Result<Caller, Rejection> {
    if matches!(request.protocol, Some(TRANSIT_PROTOCOL | KV_PROTOCOL)) {
        let renewed = Arc::clone(&prepared.session).for_transit(view);
        if renewed.expires_at != prepared.session.expires_at {
            return session_caller(request.arrived_at, view, renewed);
        }
    }
    prepared_caller(request.arrived_at, view, prepared)
}

/// Like [`prepared_caller`], for a session that serves only one request.
fn session_caller(
    time: UnixMillis,
    view: &View,
    session: impl Into<Arc<Session>>,
) -> Result<Caller, Rejection> {
    prepared_caller(time, view, &PreparedSession::new(session))
}

/// Returns the caller if the session is still valid. Uses the later of the node's clock and the
/// replicated clock, so that a slow clock cannot admit an expired session.
fn prepared_caller(
    time: UnixMillis,
    view: &View,
    prepared: &PreparedSession,
) -> Result<Caller, Rejection> {
    let SessionNames { principal, access_key_id, audit_context } =
        prepared.names_if_valid(view, time.max(view.clock()))?;
    Ok(Caller {
        principal,
        access_key_id: Some(access_key_id),
        session: Some(Arc::clone(&prepared.session)),
        session_context: Some(audit_context),
        certificate: None,
    })
}

fn active_access_key<'a>(view: &'a View, id: &str) -> Result<&'a AccessKey, Rejection> {
    match view.access_key_by_text(id) {
        Some(credential) if credential.active => Ok(credential),
        _ => Err(Rejection::InvalidToken),
    }
}

fn access_key_caller(view: &View, credential: &AccessKey) -> Result<Caller, Rejection> {
    let principal = active_principal(view, credential.account, credential.user.as_ref())?;
    Ok(Caller::without_session(principal, Some(credential.id.clone())))
}

/// Returns the user, root or service principal. Fails if its account is suspended.
fn active_principal(
    view: &View,
    account: AccountId,
    user: Option<&UserId>,
) -> Result<Principal, Rejection> {
    let known = view.account(account).filter(|account| !account.suspended);
    let known = known.ok_or(Rejection::InvalidToken)?;
    let Some(id) = user else { return Ok(known.principal()) };
    let user = view.user(id).ok_or(Rejection::InvalidToken)?;
    let name = user.arn().path_and_name().into();
    Ok(Principal::User { account, name, id: id.to_string().into() })
}
