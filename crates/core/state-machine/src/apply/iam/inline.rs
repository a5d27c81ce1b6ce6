//! Commands for the inline policies of users, groups and roles.

use keystead_types::{KeyId, PolicyName};

use super::entity::PolicyHolder;
use super::{OpResult, done, parse};
use crate::cluster_versions::KEY_USE_VERSION;
use crate::limits::{KEY_USE_POLICIES_PER_GROUP, KEY_USE_POLICY_PREFIX, MAX_KEY_USE_POLICY_CHARS};
use crate::model::policy_size;
use crate::proto::{self, Reason};
use crate::transition::Transition;

pub(crate) fn put(next: &mut Transition<'_>, at: u64, op: &proto::PutInlinePolicy) -> OpResult {
    let name: PolicyName = parse(&op.name)?;
    if op.document.is_empty() {
        return Err(Reason::Malformed.into());
    }
    let mut holder = PolicyHolder::find(next, at, op.entity.as_ref())?;
    let limit = holder.max_inline_policy_chars();
    let has_room_for_keys =
        matches!(holder, PolicyHolder::Group(_)) && next.view.cluster_version() >= KEY_USE_VERSION;
    let room_for_keys = if has_room_for_keys { KEY_USE_POLICIES_PER_GROUP } else { 0 };
    let permissions = holder.permissions_mut();
    permissions.inline.remove(&name);
    let others = permissions.inline.iter().map(|(name, policy)| (name, policy.text.as_str()));
    if counted_size(others.chain([(&name, op.document.as_str())]), room_for_keys) > limit {
        return Err(Reason::InlinePoliciesTooLong.into());
    }
    permissions.inline.insert(name, next.intern_policy_text(&op.document));
    holder.put_and_mark_stale(next);
    Ok(done())
}

/// Returns the total size of the policies, without the first `room_for_keys` that are for one key.
fn counted_size<'a>(
    policies: impl Iterator<Item = (&'a PolicyName, &'a str)>,
    mut room_for_keys: usize,
) -> usize {
    let mut total = 0;
    for (name, text) in policies {
        let size = policy_size(text);
        let key = name.as_str().strip_prefix(KEY_USE_POLICY_PREFIX);
        let is_for_one_key = key.is_some_and(|id| id.parse::<KeyId>().is_ok());
        if is_for_one_key && size <= MAX_KEY_USE_POLICY_CHARS && room_for_keys > 0 {
            room_for_keys -= 1;
        } else {
            total += size;
        }
    }
    total
}

pub(crate) fn delete(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::DeleteInlinePolicy,
) -> OpResult {
    let name: PolicyName = parse(&op.name)?;
    let mut holder = PolicyHolder::find(next, at, op.entity.as_ref())?;
    if holder.permissions_mut().inline.remove(&name).is_none() {
        return Err(Reason::InlinePolicyNotFound.into());
    }
    holder.put_and_mark_stale(next);
    Ok(done())
}
