//! The commands that create, renew and revoke tokens of the transit API.

use prost::Message;

use super::{OpResult, Refusal, done};
use crate::cluster_versions::TOKEN_STATUS_VERSION;
use crate::limits::{TOKEN_DEPTH, TOKEN_RECORD_BYTES};
use crate::proto::command::Operation;
use crate::proto::{self, Command, Reason, TokenRecord};
use crate::tokens::parse;
use crate::transition::Transition;

/// A command adds at most one token, so dead ones do not pile up.
const REMOVED_PER_COMMAND: usize = 16;
/// An idle cluster has only one such command in a minute.
const REMOVED_PER_TICK: usize = 5000;

pub(super) fn remove_dead(next: &mut Transition<'_>, operation: &Operation) {
    let is_tick = matches!(operation, Operation::Tick(_));
    for _ in 0..if is_tick { REMOVED_PER_TICK } else { REMOVED_PER_COMMAND } {
        let Some(token) = next.view.tokens.next_to_remove(next.view.clock).cloned() else { return };
        next.remove_token(&token.accessor);
    }
}

/// Returns `Stale` if the token of the command's author has ended since it was authenticated.
pub(super) fn check_author(next: &Transition<'_>, command: &Command) -> Result<(), Refusal> {
    let accessor = &command.token_accessor;
    let is_valid =
        accessor.is_empty() || next.view.tokens.live(accessor, next.view.clock).is_some();
    if is_valid { Ok(()) } else { Err(Refusal::Stale) }
}

pub(super) fn create(
    next: &mut Transition<'_>,
    command: &Command,
    op: &proto::CreateToken,
) -> OpResult {
    let (token, tokens) = (op.token.as_ref().ok_or(Reason::Malformed)?, &next.view.tokens);
    if parse(&token.accessor).is_none()
        || tokens.get(&token.accessor).is_some()
        || token.expires_ms > token.latest_expiry_ms
        || token.encoded_len() > TOKEN_RECORD_BYTES
    {
        return Err(Reason::Malformed.into());
    }
    if !token.parent.is_empty() {
        let parent = tokens.live(&token.parent, next.view.clock).ok_or(Reason::TokenNotFound)?;
        if tokens.with_ancestors(parent).count() >= TOKEN_DEPTH {
            return Err(Reason::TokenDepth.into());
        }
    }
    if !tokens.has_room_for(token) {
        return Err(Reason::TokenLimit.into());
    }
    let mut token = token.clone();
    if next.view.cluster_version() >= TOKEN_STATUS_VERSION {
        let access_key = next.view.access_key_by_text(&command.access_key_id);
        token.access_key_version = access_key.map_or(0, |key| key.version);
        token.policy_ids.clone_from(&command.session_policy_ids);
    }
    next.put_token(token);
    Ok(done())
}

pub(super) fn renew(next: &mut Transition<'_>, op: &proto::RenewToken) -> OpResult {
    let token =
        next.view.tokens.live(&op.accessor, next.view.clock).ok_or(Reason::TokenNotFound)?;
    if !token.is_renewable || op.expires_ms > token.latest_expiry_ms {
        return Err(Reason::Malformed.into());
    }
    next.put_token(TokenRecord {
        expires_ms: op.expires_ms,
        renewed_seconds: op.seconds,
        ..TokenRecord::clone(token)
    });
    Ok(done())
}

pub(super) fn revoke(next: &mut Transition<'_>, op: &proto::RevokeToken) -> OpResult {
    next.remove_token(&op.accessor);
    Ok(done())
}
