//! The route `auth/token/create`. A child has the rights of its parent, so it needs no permission.

use std::collections::BTreeMap;

use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::{Event, Parameters};
use keystead_auth::caller::Caller;
use keystead_auth::role_session::{SessionBuilder, source_access_key};
use keystead_auth::sessions::{self, Session, SessionHolder, SessionKind};
use keystead_crypto::bearer_token;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::limits::{TOKENS_PER_ACCOUNT, TOKENS_PER_REGION};
use keystead_state_machine::proto::{CreateToken, Reason, TokenRecord};
use keystead_types::UnixMillis;
use serde_json::json;

use super::description;
use crate::call::{Call, Output, Services};
use crate::change::{self, Planned};
use crate::fault::Fault;
use crate::parameters;

const KEPT_FOR_LOGINS: usize = 50_000;
const MAX_NAME_BYTES: usize = 128;
const MAX_METADATA_BYTES: usize = 512;
const MAX_METADATA_PAIRS: usize = 16;
pub(super) const CAPPED: &str =
    "The TTL is above what remains of the token's longest lifetime, so it is capped";

pub(crate) struct NewToken {
    ttl: Option<u64>,
    explicit_max_ttl: Option<u64>,
    is_renewable: bool,
    display_name: Option<String>,
    metadata: BTreeMap<String, String>,
}

impl NewToken {
    pub(super) fn read(given: parameters::CreateToken) -> Result<Self, Fault> {
        given.policies.refuse("a child has the rights of its parent; for other rights, create a user and run `keystead credentials token --lasting`")?;
        given.no_default_policy.ignore("no token has Vault's default policy");
        given.num_uses.refuse("the uses of a token are not counted")?;
        given.no_parent.refuse("a token always expires or is revoked with its parent")?;
        given.id.refuse("Keystead chooses the token")?;
        given.role_name.refuse("Keystead has no roles for tokens")?;
        given.entity_alias.refuse("a child has the identity of its parent")?;
        if given.period.seconds()? > Some(0) {
            return Err(Fault::invalid(
                "period is not supported: `keystead credentials token --lasting` gives a token that does not expire",
            ));
        }
        if !matches!(given.r#type.word()?.as_deref(), None | Some("service")) {
            return Err(Fault::invalid("type must be service"));
        }
        let display_name = given.display_name.word()?;
        if display_name.as_ref().is_some_and(|name| name.len() > MAX_NAME_BYTES) {
            return Err(Fault::invalid(format!("display_name has over {MAX_NAME_BYTES} bytes")));
        }
        let metadata = given.meta.value()?.map_or(Ok(BTreeMap::new()), serde_json::from_value);
        let metadata = metadata.ok().filter(is_small).ok_or_else(|| {
            Fault::invalid(format!(
                "meta must be an object of at most {MAX_METADATA_PAIRS} strings, with at most \
                 {MAX_METADATA_BYTES} bytes"
            ))
        })?;
        let if_set = |seconds: Option<u64>| seconds.filter(|seconds| *seconds > 0);
        Ok(Self {
            ttl: if_set(given.ttl.seconds()?).or(if_set(given.lease.seconds()?)),
            explicit_max_ttl: if_set(given.explicit_max_ttl.seconds()?),
            is_renewable: given.renewable.flag()?.unwrap_or(true),
            display_name,
            metadata,
        })
    }

    pub(super) async fn create(&self, call: &Call<'_>) -> Result<Output, Fault> {
        let (region, context) = (call.services.region, call.context_for_record()?);
        let plan = |caller: &Caller, view: &View, event: &mut Event| {
            let now = context.now(view);
            let session = child_session(region, (caller, view), now)?;
            let token = self.record(call, (caller, &session), now);
            store((call.services, view), (&session, token), now, event)
        };
        change::run(call.services, &context, "CreateToken", &plan).await
    }

    fn record(
        &self,
        call: &Call<'_>,
        (caller, session): (&Caller, &Session),
        now: UnixMillis,
    ) -> TokenRecord {
        let limit = call.services.mounts.max_token_seconds;
        let mut latest = now.plus(self.explicit_max_ttl.map_or(limit, |own| own.min(limit)) * 1000);
        let parent = caller.session.as_deref().and_then(Session::stored_accessor);
        if let (Some(unstored), None) = (&caller.session, &parent) {
            latest = latest.min(unstored.expires_at);
        }
        let expires = now.plus(self.ttl.unwrap_or(limit) * 1000);
        if self.ttl.is_some() && expires > latest {
            call.warning.get_or_init(|| CAPPED);
        }
        let (expires, base) = (expires.min(latest), record_of(caller, session, now));
        let issuer = caller.access_key_id.as_ref().filter(|_| parent.is_none());
        TokenRecord {
            issuer: issuer.map(ToString::to_string).unwrap_or_default(),
            parent: parent.unwrap_or_default(),
            expires_ms: expires.0,
            latest_expiry_ms: latest.0,
            ttl_seconds: expires.0.saturating_sub(now.0).div_ceil(1000),
            explicit_max_ttl_seconds: self.explicit_max_ttl.unwrap_or_default(),
            is_renewable: self.is_renewable,
            display_name: match &self.display_name {
                Some(name) => format!("token-{name}"),
                None => base.display_name.clone(),
            },
            metadata: self.metadata.clone(),
            ..base
        }
    }
}

fn is_small(metadata: &BTreeMap<String, String>) -> bool {
    let bytes: usize = metadata.iter().map(|(name, value)| name.len() + value.len()).sum();
    metadata.len() <= MAX_METADATA_PAIRS && bytes <= MAX_METADATA_BYTES
}

/// The child keeps all that can end or limit its parent's session. Outside the transit API, it has
/// expired from the start.
fn child_session(
    region: &RegionServer,
    (caller, view): (&Caller, &View),
    now: UnixMillis,
) -> Result<Session, Error> {
    let account = caller.principal.account();
    if let Some(parent) = &caller.session {
        let kind =
            if parent.kind == SessionKind::Plain { SessionKind::Stored } else { parent.kind };
        let id = sessions::new_session_id(region, account)?;
        return Ok(Session { id, kind, expires_at: UnixMillis(0), ..Session::clone(parent) });
    }
    let user = caller.principal.user_id().map(|id| view.user(&id.parse().ok()?));
    let (holder, valid_after) = match (user, view.account(account)) {
        (Some(Some(user)), _) => (SessionHolder::User(user.id), user.sessions_valid_after),
        (None, Some(account)) => (SessionHolder::Root, account.sessions_valid_after),
        _ => return Err(messages::internal()),
    };
    let (source_access_key, latest_end) = (source_access_key(caller, view), Some(UnixMillis(0)));
    let origin = caller.new_session_origin(view);
    let builder =
        SessionBuilder { region, view, now, latest_end, account, source_access_key, origin };
    let session = builder.build(holder, valid_after, 0).map_err(|_| messages::internal())?;
    Ok(Session { kind: SessionKind::StoredForAccessKey, ..session })
}

/// Returns the part of a record that follows from the session.
pub(super) fn record_of(caller: &Caller, session: &Session, now: UnixMillis) -> TokenRecord {
    TokenRecord {
        accessor: session.access_key_id().to_string(),
        account: session.account.number(),
        holder: caller.principal.entity_id().unwrap_or_default().to_owned(),
        created_ms: now.0,
        display_name: caller.principal.to_string(),
        ..TokenRecord::default()
    }
}

/// Plans to store the record, and to answer with the token of the session.
pub(super) fn store(
    (Services { region, mounts, .. }, view): (Services<'_>, &View),
    (session, token): (&Session, TokenRecord),
    now: UnixMillis,
    event: &mut Event,
) -> Result<Planned, Error> {
    // Anybody can create children, so some room is kept for logins, and for the account of the mounts.
    let (tokens, is_foreign) = (view.tokens(), session.account != mounts.account);
    let of_others = tokens.count() - tokens.count_in(mounts.account.number());
    if (is_foreign && of_others >= TOKENS_PER_REGION - TOKENS_PER_ACCOUNT)
        || (token.login.is_none()
            && tokens.count_in(token.account) >= TOKENS_PER_ACCOUNT - KEPT_FOR_LOGINS)
    {
        return Err(Error::new(ErrorCode::LimitExceededException, Reason::TokenLimit.to_string()));
    }
    let issued = sessions::issue_credentials(region.keyring(), session)?;
    let credentials = json!({
        "accessKeyId": token.accessor,
        "expiration": UnixMillis(token.expires_ms).to_string(),
    });
    event.set_response(Parameters::new().message("credentials", Some(&credentials)));
    let text = bearer_token::of_session(&issued.token, &issued.secret);
    let output = description::auth(&text, &token, now);
    Ok((Some(CreateToken { token: Some(token) }.into()), output))
}
