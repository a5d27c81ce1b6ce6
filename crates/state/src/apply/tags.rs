//! Commands for key tags. Policy conditions can test tags, so any change may remove a permission.

use super::{OpResult, customer_key_unless_stale, done, refuse_pending_deletion};
use crate::proto::{self, Reason};
use crate::quotas::Quotas;
use crate::transition::Transition;

pub(super) fn tag(
    next: &mut Transition<'_>,
    at: u64,
    quotas: Quotas,
    op: &proto::TagKey,
) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    refuse_pending_deletion(&key)?;
    let before = key.tags.len();
    key.tags.extend(op.tags.clone());
    // If the quota was lowered, a key may already exceed it. Its tags can still get new values.
    if key.tags.len() > quotas.tags_per_key.max(before) {
        return Err(Reason::TagLimit.into());
    }
    key.rights_removed_at = next.index();
    next.put_key(key);
    Ok(done())
}

pub(super) fn untag(next: &mut Transition<'_>, at: u64, op: &proto::UntagKey) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    refuse_pending_deletion(&key)?;
    for name in &op.tag_keys {
        key.tags.remove(name);
    }
    key.rights_removed_at = next.index();
    next.put_key(key);
    Ok(done())
}
