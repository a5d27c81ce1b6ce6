//! Helpers that all commands share: result types, key lookups and key state checks.

use keystead_types::{KeyId, KeyManager, KeyState};

use crate::model::Key;
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, Reason};
use crate::transition::Transition;

/// The reason why a command is not executed.
pub(super) enum Refusal {
    Stale,
    Rejected(Reason),
}

impl Refusal {
    pub(super) fn into_result(self) -> OutcomeResult {
        match self {
            Self::Stale => OutcomeResult::Stale(proto::Stale {}),
            Self::Rejected(reason) => {
                OutcomeResult::Rejected(proto::Rejected { reason: reason.into() })
            }
        }
    }
}

impl From<Reason> for Refusal {
    fn from(reason: Reason) -> Self {
        Self::Rejected(reason)
    }
}

pub(super) type OpResult = Result<OutcomeResult, Refusal>;

/// Returns the key, or `Stale` if a permission on it was removed after log index `authorised_at`.
pub(super) fn key_unless_stale(
    next: &Transition<'_>,
    authorised_at: u64,
    key: Option<&proto::KeyRef>,
) -> Result<Key, Refusal> {
    let key = next.key(&parse_key_id(key)?).ok_or(Reason::KeyNotFound)?;
    if key.rights_removed_at.max(key.tags_changed_at) > authorised_at {
        return Err(Refusal::Stale);
    }
    Ok(Key::clone(&key))
}

/// Like [`key_unless_stale`], but also rejects AWS managed keys, which callers may not change. This
/// is a second check: their key policy should already have denied the request.
pub(super) fn customer_key_unless_stale(
    next: &Transition<'_>,
    authorised_at: u64,
    key: Option<&proto::KeyRef>,
) -> Result<Key, Refusal> {
    let key = key_unless_stale(next, authorised_at, key)?;
    match key.manager {
        KeyManager::Customer => Ok(key),
        KeyManager::Aws => Err(Reason::KeyAwsManaged.into()),
    }
}

pub(super) fn parse_key_id(key: Option<&proto::KeyRef>) -> Result<KeyId, Reason> {
    let key = key.ok_or(Reason::Malformed)?;
    let bytes = key.id.as_slice().try_into().map_err(|_| Reason::Malformed)?;
    Ok(KeyId::new(bytes, key.multi_region))
}

pub(super) fn done() -> OutcomeResult {
    OutcomeResult::Done(proto::Done {})
}

pub(super) fn refuse_pending_deletion(key: &Key) -> Result<(), Reason> {
    match key.state {
        KeyState::PendingDeletion | KeyState::PendingReplicaDeletion => {
            Err(Reason::KeyPendingDeletion)
        }
        _ => Ok(()),
    }
}

/// Rejects a multi-Region key if this Region was rolled back to an older state and still awaits a
/// full sync from a peer. The primary may have moved to another Region in the meantime.
pub(super) fn refuse_until_full_sync(next: &Transition<'_>, key: &Key) -> Result<(), Reason> {
    let unknown = key.multi_region.is_some() && next.view.awaits_full_sync();
    if unknown { Err(Reason::RelativesUnknown) } else { Ok(()) }
}

pub(super) fn refuse_unusable(key: &Key) -> Result<(), Reason> {
    refuse_pending_deletion(key)?;
    match key.state {
        KeyState::Disabled => Err(Reason::KeyDisabled),
        KeyState::PendingImport => Err(Reason::KeyPendingImport),
        KeyState::Creating => Err(Reason::KeyCreating),
        KeyState::Updating => Err(Reason::KeyUpdating),
        _ => Ok(()),
    }
}
