//! The command that sets the oldest versions of a key that may be used.

use super::{OpResult, customer_key_unless_stale, done, refuse_pending_deletion};
use crate::proto::{self, Reason};
use crate::transition::Transition;

pub(super) fn set(next: &mut Transition<'_>, at: u64, op: &proto::SetMinimumVersions) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    refuse_pending_deletion(&key)?;
    let is_known = |id: &[u8]| {
        id.is_empty() || key.versions_so_far().any(|(_, material)| material.id.bytes() == id)
    };
    if !is_known(&op.oldest_decrypting) || !is_known(&op.oldest_encrypting) {
        return Err(Reason::MaterialNotFound.into());
    }
    key.change_transit_settings(|settings| {
        settings.oldest_decrypting.clone_from(&op.oldest_decrypting);
        settings.oldest_encrypting.clone_from(&op.oldest_encrypting);
    });
    // Raising and lowering need different permissions, so a concurrent change must be judged again.
    key.rights_removed_at = next.index();
    next.put_key(key);
    Ok(done())
}
