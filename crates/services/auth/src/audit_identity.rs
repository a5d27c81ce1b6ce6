//! Describes the caller of a request in its audit event.

use std::sync::Arc;

use keystead_audit::identity::UserIdentity;
use keystead_audit::{AsText, Event};
use keystead_net::client_certificate::CertIdentity;
use keystead_net::workloads;
use keystead_region::region::RegionServer;
use keystead_state_machine::{TRAILS_VERSION, View};
use keystead_types::{AccessKeyId, AccountId};

use crate::caller::Caller;
use crate::context::RequestContext;
use crate::credentials::Credentials;
use crate::sessions::{self, Session};
use crate::web_identity::WebIdentity;

pub fn set_caller(event: &mut Event, caller: &Caller, view: &View) {
    let Caller { principal, access_key_id, session, session_context, certificate } = caller;
    let invoked_by = principal.service().or(caller.via_service().map(|via| &via.service));
    event.user_identity = UserIdentity {
        invoked_by: invoked_by.map(ToString::to_string),
        principal_id: Some(principal.unique_id()),
        arn: principal.service().is_none().then(|| AsText(principal.clone())),
        account_id: Some(AsText(principal.account())),
        access_key_id: access_key_id.clone().map(AsText),
        user_name: principal.user_name().map(str::to_owned),
        session_context: session_context.clone(),
        keystead_person: session_context.as_ref().and_then(|context| context.person.clone()),
        ..UserIdentity::of_type(principal.audit_identity_type())
    };
    event.recipient_account_id = Some(AsText(principal.account()));
    certificate.iter().for_each(|certificate| event.set_certificate(certificate));
    session.iter().for_each(|session| set_source(event, session, view));
    if let Some(uri) = session.as_deref().and_then(Session::certificate_uri) {
        event.additional_data_mut().keystead_certificate_uri = Some(uri.to_owned());
    }
}

/// An account does not learn the credentials of another. Release 0.3.0 would not index the access key.
fn set_source(event: &mut Event, session: &Session, view: &View) {
    if let Some(source) = &session.origin.certificate
        && source.account == session.account
    {
        event.additional_data_mut().keystead_source_certificate =
            Some(source.certificate.id.to_string());
    }
    let key = session.source_access_key.as_ref().and_then(|source| view.access_key(&source.id));
    if let Some(key) = key.filter(|key| key.account == session.account)
        && view.cluster_version() >= TRAILS_VERSION
    {
        event.additional_data_mut().keystead_source_access_key = Some(AsText(key.id.clone()));
    }
}

/// Notes the credential that a rejected request names. If the key exists, or this Region
/// issued the session, its account gets the event.
pub fn set_claimed_key(
    event: &mut Event,
    request: &RequestContext,
    region: &RegionServer,
    view: &View,
) {
    let open = |token: &str| Some(sessions::decrypt(region.keyring(), token).ok()??.0);
    let (claimed, session): (Option<AccessKeyId>, _) = match &request.credentials {
        Credentials::Signature(signed) => match keystead_sigv4::parse(&signed.as_request()) {
            Ok(signer) => (signer.access_key_id.parse().ok(), signer.session_token.and_then(open)),
            Err(_) => (None, None),
        },
        Credentials::AccessKey { id, .. } | Credentials::LastingToken { id, .. } => {
            (id.parse().ok(), None)
        }
        Credentials::TimedToken(token) => (token.access_key_id.parse().ok(), None),
        Credentials::SessionToken { token, .. } => (None, open(token)),
        Credentials::Certificate(identity) => {
            return set_claimed_certificate(event, request, certified_account(identity, region));
        }
        Credentials::EnrolledCertificate(enrolled) => {
            return set_claimed_certificate(event, request, Some(enrolled.account));
        }
        Credentials::OidcToken { .. } | Credentials::Invalid(_) => (None, None),
    };
    if let Some(session) = session {
        event.recipient_account_id = Some(AsText(session.account));
        event.user_identity.access_key_id = Some(AsText(session.access_key_id()));
        return set_source(event, &session, view);
    }
    let known = claimed.as_ref().and_then(|id| {
        view.access_key(id)
            .map(|key| key.account)
            .or_else(|| view.account_of_revoked_key(id.as_str()))
    });
    event.recipient_account_id = known.map(AsText);
    // A client may have its secret in the place of the id. Real ids are short and in upper case.
    let looks_like_id =
        |id: &AccessKeyId| id.as_str().len() == 20 && !id.as_str().contains(char::is_lowercase);
    event.user_identity.access_key_id =
        claimed.filter(|id| known.is_some() || looks_like_id(id)).map(AsText);
}

fn set_claimed_certificate(
    event: &mut Event,
    request: &RequestContext,
    account: Option<AccountId>,
) {
    event.recipient_account_id = account.map(AsText);
    request.certificate.iter().for_each(|certificate| event.set_certificate(certificate));
}

/// The handshake has checked that the certificate's CA is trusted for this account.
fn certified_account(identity: &CertIdentity, region: &RegionServer) -> Option<AccountId> {
    match identity {
        CertIdentity::Principal(named) => Some(named.account()),
        CertIdentity::Role(named) => Some(named.role.account),
        CertIdentity::Workload { id, .. } => {
            workloads::find_role(&region.settings.workloads, id).map(|role| role.account)
        }
    }
}

/// Describes a caller that an OIDC provider authenticated.
pub fn set_web_identity(event: &mut Event, identity: &WebIdentity<'_>) {
    let provider = identity.provider.arn();
    let WebIdentity { audience, claims, .. } = identity;
    event.recipient_account_id = Some(AsText(provider.account));
    event.user_identity = UserIdentity {
        principal_id: Some(format!("{provider}:{audience}:{}", claims.subject)),
        user_name: Some(claims.subject.clone()),
        identity_provider: Some(AsText(provider)),
        // Without a name, the fields above already say all that is known.
        keystead_person: Some(identity.person()).filter(|one| !one.name.is_empty()).map(Arc::new),
        ..UserIdentity::of_type("WebIdentityUser")
    };
}
