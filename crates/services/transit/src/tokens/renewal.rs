//! The routes that renew a token.

use keystead_audit::{Event, Parameters};
use keystead_auth::caller::Caller;
use keystead_state_machine::View;
use keystead_state_machine::proto::{RenewToken, TokenRecord};
use keystead_types::UnixMillis;

use super::creation::CAPPED;
use super::description::{NOT_STORED, auth, of_unstored};
use super::target::{Found, Target};
use super::{login, name_token};
use crate::call::{Call, Output};
use crate::change::{self, denied, invalid};
use crate::fault::Fault;

const NOT_RENEWABLE: &str = "lease is not renewable";

/// As in Vault, the token then lasts for `seconds` from now, which can be less than before.
pub(super) async fn renew(
    call: &Call<'_>,
    (target, own): (&Target, &str),
    seconds: Option<u64>,
) -> Result<Output, Fault> {
    let (context, text) = (call.context_for_record()?, target.text(own));
    let plan = |caller: &Caller, view: &View, event: &mut Event| {
        let now = context.now(view);
        let (token, expires) = match target.find(call, (caller, view), now)? {
            Found::Stored(token) => (token.clone(), new_expiry(call, (view, now), token, seconds)),
            Found::Unstored if text == own => (of_unstored(caller), None),
            Found::Unstored => return Err(invalid(NOT_STORED)),
            Found::Ended(_) => return Err(denied("bad token")),
        };
        event.set_parameters(name_token(&token.accessor));
        if !token.is_renewable {
            return Err(invalid(NOT_RENEWABLE));
        }
        let Some(UnixMillis(expires_ms)) = expires.filter(|new| new.0 != token.expires_ms) else {
            return Ok((None, auth(text, &token, now)));
        };
        let expiration = UnixMillis(expires_ms).to_string();
        event.set_response(Parameters::new().text_if_any("expiration", &expiration));
        let seconds = expires_ms.saturating_sub(now.0).div_ceil(1000);
        let renewal = RenewToken { accessor: token.accessor.clone(), expires_ms, seconds };
        Ok((Some(renewal.into()), auth(text, &TokenRecord { expires_ms, ..token }, now)))
    };
    change::run(call.services, &context, "RenewToken", &plan).await
}

fn new_expiry(
    call: &Call<'_>,
    (view, now): (&View, UnixMillis),
    token: &TokenRecord,
    seconds: Option<u64>,
) -> Option<UnixMillis> {
    let longest = login::longest_renewal(call, view, token);
    let longest = longest.inspect_err(|cause| _ = call.warning.set(cause)).ok()?;
    let choices = [seconds.unwrap_or_default(), token.renewed_seconds, token.ttl_seconds];
    let asked = choices.into_iter().find(|seconds| *seconds > 0)?;
    // The setting may have become lower since the token was created.
    let by_setting =
        UnixMillis(token.created_ms).plus(call.services.mounts.max_token_seconds * 1000);
    let latest = UnixMillis(token.latest_expiry_ms).min(by_setting);
    let expires = now.plus(asked.min(longest) * 1000).min(latest);
    if expires < now.plus(asked * 1000) {
        call.warning.get_or_init(|| CAPPED);
    }
    // Such a token keeps the time that it has.
    Some(expires).filter(|expires| *expires > now)
}
