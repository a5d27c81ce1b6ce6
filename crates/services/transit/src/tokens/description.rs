//! Describes a token in the two forms of Vault: for a lookup, and for a login or a renewal.

use keystead_auth::caller::Caller;
use keystead_state_machine::proto::TokenRecord;
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use super::target::{Found, Target};
use crate::call::{Call, Output};
use crate::change::denied;
use crate::fault::Fault;

pub(super) const NOT_STORED: &str = "this token is not from a login or from auth/token/create, so only its own requests can ask for it";

pub(super) async fn look_up(call: &Call<'_>, target: &Target, own: &str) -> Result<Output, Fault> {
    let caller = call.identify().await?;
    let view = call.services.region.view();
    let now = call.now(&view);
    let token = match target.find(call, (&caller, &view), now)? {
        Found::Stored(token) => token.clone(),
        Found::Unstored if target.text(own) == own => of_unstored(&caller),
        Found::Unstored => return Err(Fault::invalid(NOT_STORED)),
        Found::Ended(_) => return Err(denied("bad token").into()),
    };
    let time = |millis: u64| (millis > 0).then(|| UnixMillis(millis).to_string());
    let data = json!({
        "id": target.text(own),
        "accessor": token.accessor,
        "creation_time": UnixMillis(token.created_ms).seconds(),
        "creation_ttl": token.ttl_seconds,
        "display_name": token.display_name,
        "entity_id": "",
        "expire_time": time(token.expires_ms),
        "explicit_max_ttl": token.explicit_max_ttl_seconds,
        "issue_time": UnixMillis(token.created_ms).to_string(),
        "meta": metadata(&token),
        "num_uses": 0,
        "orphan": is_orphan(&token),
        "path": token.login.as_ref().map_or("auth/token/create", |login| &login.path),
        "policies": [],
        "renewable": token.is_renewable,
        "ttl": seconds_left(&token, now),
        "type": "service",
    });
    Ok(data.into())
}

/// Returns what a record of the caller's token would say.
///
/// A session of STS is like a token of Vault at its longest lifetime: a renewal succeeds, and adds no
/// time. Clients then log in again in time. Spring Vault never does so for a token that is not renewable.
pub(super) fn of_unstored(caller: &Caller) -> TokenRecord {
    let times = caller.session.as_ref().map(|session| (session.issued_at, session.expires_at));
    let (created, expires) = times.unwrap_or_default();
    TokenRecord {
        accessor: caller.access_key_id.as_ref().map(ToString::to_string).unwrap_or_default(),
        display_name: caller.principal.to_string(),
        created_ms: created.0,
        expires_ms: expires.0,
        ttl_seconds: expires.seconds().saturating_sub(created.seconds()),
        is_renewable: times.is_some(),
        ..TokenRecord::default()
    }
}

/// Returns the member `auth` of a reply.
pub(super) fn auth(text: &str, token: &TokenRecord, now: UnixMillis) -> Output {
    Output::Auth(json!({
        "client_token": text,
        "accessor": token.accessor,
        "policies": [],
        "token_policies": [],
        "metadata": token.metadata,
        "lease_duration": seconds_left(token, now),
        "renewable": token.is_renewable,
        "entity_id": "",
        "token_type": "service",
        "orphan": is_orphan(token),
        "mfa_requirement": null,
        "num_uses": 0,
    }))
}

fn metadata(token: &TokenRecord) -> Value {
    json!(Some(&token.metadata).filter(|pairs| !pairs.is_empty()))
}

fn is_orphan(token: &TokenRecord) -> bool {
    token.login.is_some() || (token.parent.is_empty() && token.issuer.is_empty())
}

/// 0 means that the token does not expire.
fn seconds_left(token: &TokenRecord, now: UnixMillis) -> u64 {
    match token.expires_ms {
        0 => 0,
        expires => (expires.saturating_sub(now.0).saturating_add(500) / 1000).max(1),
    }
}
