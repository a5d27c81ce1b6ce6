//! The commands that declare and remove mounts of the transit API.

use keystead_types::{AccountId, KeyState};

use super::{OpResult, Refusal, done};
use crate::limits::MOUNTS_PER_ACCOUNT;
use crate::proto::{self, Reason};
use crate::transition::Transition;

pub(super) fn put(next: &mut Transition<'_>, op: &proto::PutMount) -> OpResult {
    let mount = op.mount.as_ref().ok_or(Reason::Malformed)?;
    let account = AccountId::from_number(mount.account).ok_or(Reason::Malformed)?;
    next.view.account(account).ok_or(Reason::AccountNotFound)?;
    if next.view.mount(account, &mount.name) != op.previous.as_ref() {
        return Err(Refusal::Stale);
    }
    if op.previous.is_none() && next.view.mounts_of(account).count() >= MOUNTS_PER_ACCOUNT {
        return Err(Reason::MountLimit.into());
    }
    next.put_mount(mount.clone());
    Ok(done())
}

/// Vault would destroy the keys of the mount. Here each needs a deletion of its own.
pub(super) fn remove(next: &mut Transition<'_>, op: &proto::RemoveMount) -> OpResult {
    let account = AccountId::from_number(op.account).ok_or(Reason::Malformed)?;
    let kv_key = next.view.mount(account, &op.name).and_then(|one| one.kv_key.as_ref()?.key_id());
    let has_keys = match kv_key {
        // Otherwise a database could be led to keep its keys under another's KMS key.
        Some(id) => next.key(&id).is_some_and(|key| key.state != KeyState::PendingDeletion),
        None => next.view.has_aliases_below(account, &op.name),
    };
    if has_keys {
        return Err(Reason::MountHasKeys.into());
    }
    next.remove_mount(op.account, &op.name);
    Ok(done())
}
