//! Commands for key tags. Policy conditions can test tags, so any change may remove a permission.

use std::collections::BTreeSet;

use super::{
    OpResult, Refusal, customer_key_unless_stale, done, parse_key_id, refuse_pending_deletion,
};
use crate::model::Key;
use crate::proto::{self, Reason};
use crate::quotas::Quotas;
use crate::transition::Transition;

pub(super) fn tag(
    next: &mut Transition<'_>,
    at: u64,
    quotas: Quotas,
    op: &proto::TagKey,
) -> OpResult {
    let mut key = key_to_change(next, at, op.key.as_ref(), op.ignores_tags)?;
    let before = key.tags.len();
    let added = op.tags.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    key.tags = key.tags.iter().chain(added).collect();
    // If the quota was lowered, a key may already exceed it. Its tags can still get new values.
    if key.tags.len() > quotas.tags_per_key.max(before) {
        return Err(Reason::TagLimit.into());
    }
    next.put_key(key);
    Ok(done())
}

pub(super) fn untag(next: &mut Transition<'_>, at: u64, op: &proto::UntagKey) -> OpResult {
    let mut key = key_to_change(next, at, op.key.as_ref(), op.ignores_tags)?;
    let removed = BTreeSet::from_iter(op.tag_keys.iter().map(String::as_str));
    key.tags = key.tags.iter().filter(|(name, _)| !removed.contains(name)).collect();
    next.put_key(key);
    Ok(done())
}

/// Returns the key, marked so that earlier authorisations are stale.
fn key_to_change(
    next: &Transition<'_>,
    at: u64,
    reference: Option<&proto::KeyRef>,
    ignores_tags: bool,
) -> Result<Key, Refusal> {
    let stored = next.view.key(&parse_key_id(reference)?);
    let is_still_authorised = ignores_tags && stored.is_some_and(|key| key.rights_removed_at <= at);
    let index = next.index();
    let key =
        customer_key_unless_stale(next, if is_still_authorised { index } else { at }, reference)?;
    refuse_pending_deletion(&key)?;
    Ok(match ignores_tags {
        true => Key { tags_changed_at: index, ..key },
        false => Key { rights_removed_at: index, ..key },
    })
}
