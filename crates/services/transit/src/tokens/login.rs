//! Turns the session of a login into a token that can be renewed and revoked.

use std::sync::Arc;

use keystead_api::messages;
use keystead_audit::Event;
use keystead_auth::caller::Caller;
use keystead_auth::sessions::{Session, SessionKind};
use keystead_auth::token_proof;
use keystead_crypto::digest::sha256;
use keystead_net::client_certificate::CertIdentity;
use keystead_net::workloads;
use keystead_state_machine::proto::{TokenLogin, TokenRecord};
use keystead_state_machine::{Role, TRANSIT_VERSION, View};
use serde_json::json;

use super::creation::{record_of, store};
use super::description;
use crate::call::{Call, Output};
use crate::change;
use crate::fault::Fault;

const TIME_KEYS: [&str; 2] = ["aws:CurrentTime", "aws:EpochTime"];
const MAX_PATH_BYTES: usize = 128;
const NOT_STORED: &str = "The token could not be stored, so a renewal adds no time, and it cannot be \
                          revoked alone. The audit record CreateToken has the cause";

pub(crate) struct Login<'a> {
    pub path: &'a str,
    pub used_certificate: bool,
    /// The first lease, unless it ends with the session. Outside Vault's API, it adds no time.
    pub lease_seconds: Option<u64>,
    /// A View from before the call of STS. A change of the trust policy during that call then
    /// counts as a later one.
    pub view: &'a View,
    /// The session that STS has issued, with its proof.
    pub bearer_token: &'a str,
}

/// A login does not fail for want of a record: its session still works until it expires.
pub(crate) async fn issue(call: &Call<'_>, login: Login<'_>) -> Result<Output, Fault> {
    if login.view.cluster_version() >= TRANSIT_VERSION {
        match Box::pin(store_token(call, &login)).await {
            Ok(output) => return Ok(output),
            Err(_) => call.warning.get_or_init(|| NOT_STORED),
        };
    }
    let session = token_proof::open(call.services.region, login.bearer_token);
    let session = session.ok_or_else(messages::internal)?;
    let token = TokenRecord {
        accessor: session.access_key_id().to_string(),
        expires_ms: session.expires_at.0,
        is_renewable: true,
        ..TokenRecord::default()
    };
    Ok(description::auth(login.bearer_token, &token, call.now(login.view)))
}

async fn store_token(call: &Call<'_>, login: &Login<'_>) -> Result<Output, Fault> {
    let (services, mut context) = (call.services, call.context_for_record()?);
    context.credentials = super::credentials(login.bearer_token);
    // This secret has not left the node, and the call of STS has counted the login's own.
    context.came_in_clear = false;
    let plan = |caller: &Caller, view: &View, event: &mut Event| {
        let plain = caller.session.as_deref().cloned().ok_or_else(messages::internal)?;
        let (session, now) = (Session { kind: SessionKind::Stored, ..plain }, context.now(view));
        let mut latest = now.plus(services.mounts.max_token_seconds * 1000);
        if let Some(end) = context.certificate_expires_at.filter(|_| login.used_certificate) {
            latest = latest.min(end);
        }
        let lease_end = login.lease_seconds.map(|seconds| session.issued_at.plus(seconds * 1000));
        let expires = lease_end.unwrap_or(session.expires_at).min(latest);
        let base = record_of(caller, &session, now);
        let provider_id =
            session.oidc_provider.as_ref().map(|one| one.id.to_string()).unwrap_or_default();
        let grounds = TokenLogin {
            path: login.path[..login.path.floor_char_boundary(MAX_PATH_BYTES)].to_owned(),
            trust_digest: trust_digest(login.view, &base, &provider_id),
            provider_id,
            certificate_digest: certificate_digest(call)
                .filter(|_| login.used_certificate)
                .unwrap_or_default(),
        };
        let issuer = session.source_access_key.as_ref().map(|key| key.id.to_string());
        let token = TokenRecord {
            issuer: issuer.unwrap_or_default(),
            expires_ms: expires.0,
            latest_expiry_ms: latest.0,
            ttl_seconds: expires.seconds().saturating_sub(session.issued_at.seconds()),
            is_renewable: true,
            login: Some(grounds),
            ..base
        };
        store((services, view), (&session, token), now, event)
    };
    change::run(services, &context, "CreateToken", &plan).await
}

/// Returns the most seconds that one renewal may give, or why it may give none. So a change of what
/// allowed the login takes effect as soon as it would without renewals.
pub(super) fn longest_renewal(
    call: &Call<'_>,
    view: &View,
    token: &TokenRecord,
) -> Result<u64, &'static str> {
    let Some(login) = &token.login else { return Ok(u64::MAX) };
    if login.trust_digest != trust_digest(view, token, &login.provider_id) {
        return Err("The renewal adds no time, because the trust policy, the role's tags or the \
                    provider's client ids have changed. Log in again");
    }
    let is_time = |key: String| TIME_KEYS.iter().any(|time| key.eq_ignore_ascii_case(time));
    if role_of(view, token).is_some_and(|it| it.trust_policy.document.context_keys().any(is_time)) {
        return Err(
            "The renewal adds no time, because the trust policy tests the time. Log in again",
        );
    }
    if login.certificate_digest.is_empty() {
        return Ok(role_of(view, token).map_or(u64::MAX, |role| role.max_session_seconds.into()));
    }
    match certificate_digest(call).as_ref() == Some(&login.certificate_digest) {
        true => Ok(token.ttl_seconds),
        false => Err("The renewal adds no time, because it lacks the certificate of the login"),
    }
}

fn role_of<'v>(view: &'v View, token: &TokenRecord) -> Option<&'v Arc<Role>> {
    view.role(&token.holder.parse().ok()?)
}

fn trust_digest(view: &View, token: &TokenRecord, provider_id: &str) -> Vec<u8> {
    let Some(role) = role_of(view, token) else { return Vec::new() };
    let provider = provider_id.parse().ok().and_then(|id| view.oidc_provider(&id));
    let tested = json!([role.trust_policy.id, role.tags, provider.map(|one| &one.client_ids)]);
    sha256(tested.to_string().as_bytes()).to_vec()
}

/// A certificate that replaces the one of the login has the same digest.
fn certificate_digest(call: &Call<'_>) -> Option<Vec<u8>> {
    let identity = match call.services.certificate? {
        CertIdentity::Principal(principal) => principal.to_string(),
        CertIdentity::Role(named) => named.uri.clone(),
        CertIdentity::Workload { id, .. } => {
            format!("{id} {}", workloads::find_role(&call.services.region.settings.workloads, id)?)
        }
    };
    Some(sha256(identity.as_bytes()).to_vec())
}
