//! Role sessions for client certificates. No credentials are issued: each request starts a new
//! session, so each request is checked against the current trust policy.

use std::collections::BTreeMap;

use keystead_api::messages;
use keystead_net::client_certificate::CertifiedRole;
use keystead_policy::{Action, Caller, Verdict, action, condition};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::KeyRef;
use keystead_state_machine::{Role, View};
use keystead_types::{UnixMillis, lower_hex};
use serde_json::{Value, json};

use crate::authorisation_query::Requester;
use crate::condition_values::ConditionValues;
use crate::conditions::{ConditionInputs, RequestSource};
use crate::context::RequestContext;
use crate::credentials::{AuthenticationError, Credentials, EnrolledCertificate};
use crate::resource::{RequestedName, ResolvedTarget, Resource};
use crate::sessions::{
    CERTIFICATE_SESSION_ID, CERTIFICATE_URI_TAG, Session, SessionHolder, SessionKind,
    SessionOrigin, SessionTag,
};

/// The service principal that a trust policy names to allow certificates, as in AWS.
pub const SERVICE_PRINCIPAL: &str = "rolesanywhere.amazonaws.com";

const ASSUME_ROLE_ACTION: Action = action!("sts:AssumeRole");

const URI_CONDITION_KEY: &str = "aws:PrincipalTag/x509SAN/URI";

/// What trust policies see as the URI of an enrolled certificate. The URI of any other certificate is
/// an ARN or a SPIFFE id.
const KMIP_CLIENT_URI: &str = "urn:keystead:kmip-client";

/// The lifetime that a session reports. In fact it lasts for one request, as no token is issued.
const SESSION_SECONDS: u64 = 3600;

/// Starts a session of the role that a certificate names. Returns `None` if the role does not exist
/// or its trust policy does not allow the certificate.
pub fn start_session(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    named: &CertifiedRole,
) -> Option<Session> {
    let role = named.role.role_name().and_then(|name| view.role_named(named.role.account, name));
    let role = role.filter(|role| role.arn() == named.role)?;
    let mut condition_values = ConditionValues::default();
    condition_values.add(condition!(URI_CONDITION_KEY), named.uri.as_str());
    let resource = Resource {
        action: ASSUME_ROLE_ACTION,
        condition_values,
        authorising_grant: None,
        days_without_key_usage: None,
        requested_name: RequestedName::Role(named.role.to_string()),
        owner: Some(role.account),
        resolved_target: ResolvedTarget::Role(role.clone()),
    };
    let condition_context = ConditionInputs {
        view,
        region: region.name(),
        principal: None,
        session: None,
        source: RequestSource::Request(request),
    };
    let requester = Requester::external(Caller::service(SERVICE_PRINCIPAL), condition_context);
    let allowed = requester
        .with_query(&resource, |auth_query| matches!(auth_query.decide(), Verdict::Allow { .. }));
    allowed.unwrap_or(false).then(|| new_session(request, view, role, named))
}

/// Starts a session of the role for which the certificate of a KMIP client is enrolled. The session's
/// name is the start of the fingerprint.
pub(crate) fn start_enrolled_session(
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
    enrolled: &EnrolledCertificate,
) -> Result<Session, AuthenticationError> {
    // The audit record has no other trace of who the caller was.
    let refused = |cause: &str| {
        let fingerprint = lower_hex(&enrolled.fingerprint);
        AuthenticationError::unrecognised_client(format!("{cause}: SHA-256 {fingerprint}"))
    };
    let client = view.kmip_client(enrolled.account, enrolled.fingerprint);
    let client =
        client.filter(|client| client.key.as_ref().and_then(KeyRef::key_id) == Some(enrolled.key));
    let role = client.and_then(|client| view.role(&client.role_id.parse().ok()?));
    let role = role.ok_or_else(|| refused("The certificate is no longer enrolled"))?;
    let session =
        lower_hex(&enrolled.fingerprint[..8]).parse().map_err(|_| messages::internal())?;
    let named = CertifiedRole { role: role.arn(), session, uri: KMIP_CLIENT_URI.to_owned() };
    start_session(request, region, view, &named)
        .ok_or_else(|| refused("The trust policy of the certificate's role does not allow it"))
}

/// Returns the trust policy of a role that only the certificates enrolled for it can assume.
pub fn kmip_trust_policy() -> Value {
    let statement = json!({
        "Effect": "Allow",
        "Principal": { "Service": SERVICE_PRINCIPAL },
        "Action": ASSUME_ROLE_ACTION.name(),
        "Condition": { "StringEquals": { URI_CONDITION_KEY: KMIP_CLIENT_URI } },
    });
    json!({ "Version": "2012-10-17", "Statement": [statement] })
}

/// Returns the time by which the credentials that a request obtains must end, if the caller's rights come
/// from a certificate. `session` is the caller's own session.
pub fn latest_end(
    request: &RequestContext,
    region: &RegionServer,
    session: Option<&Session>,
) -> Option<UnixMillis> {
    if matches!(request.credentials, Credentials::Certificate(_)) {
        return request.certificate_expires_at;
    }
    // A development node has no certificates, but its made-up credentials have no source either.
    if region.settings.development.is_some() {
        return None;
    }
    // A token does not record the expiry of its certificate, but its own expiry is not later.
    let session = session?;
    let is_from_certificate =
        session.source_access_key.is_none() && session.oidc_provider.is_none();
    is_from_certificate.then_some(session.expires_at)
}

fn new_session(
    request: &RequestContext,
    view: &View,
    role: &Role,
    named: &CertifiedRole,
) -> Session {
    let now = request.now(view);
    let uri = SessionTag { value: named.uri.clone(), transitive: false };
    Session {
        id: CERTIFICATE_SESSION_ID,
        account: role.account,
        holder: SessionHolder::Role { id: role.id, session: named.session.clone() },
        source_access_key: None,
        origin: SessionOrigin::default(),
        issued_at: now,
        // Use at least the role's revocation time, so that the new session is not seen as revoked.
        replicated_issue_time: view.session_clock().max(role.sessions_valid_after),
        expires_at: now.plus(SESSION_SECONDS * 1000),
        chained: false,
        source_identity: String::new(),
        oidc_provider: None,
        via_service: None,
        kind: SessionKind::Plain,
        subject: String::new(),
        person_name: String::new(),
        claims: None,
        inline_policy: String::new(),
        managed_policies: Vec::new(),
        tags: BTreeMap::from([(CERTIFICATE_URI_TAG.to_owned(), uri)]),
    }
}
