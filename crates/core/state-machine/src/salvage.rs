//! Finds the keys and the key material that another history of the cluster has, and this one lacks.
//!
//! The other history is one side of a fork, a member from before a recovery, or just an old backup.
//! `apply` uses [`Obstacle`] and [`missing_materials`], so their results are part of cluster version 11.

mod advice;
mod repetition;
mod revocation_commands;
mod revocations;
mod sparing;
mod stored_keys;

use std::fmt;
use std::sync::Arc;

use keystead_types::{KeyId, KeyState, UnixMillis};

use crate::TRANSIT_VERSION;
use crate::limits::DELETION_RECORD_RETENTION_MS;
use crate::model::{Key, Material};
use crate::proto::{self, Reason};
use crate::records;
use crate::stored_keys::StoredKeys;
use crate::view::View;
pub use advice::{note_on_source, repeating_command, spare_options};
pub use repetition::{Cause, Repetition};
pub use revocation_commands::REPETITIONS_PER_COMMAND;
pub use revocations::{KeptCredential, RepetitionPlan};
pub use sparing::MAX_SPARED;
pub use stored_keys::{ConflictKind, StoredKeyConflict};

/// A key of the other history that this one lacks, or of which it lacks key material or stored keys.
#[derive(Debug, Clone)]
pub struct Loss {
    pub key: Arc<Key>,
    pub is_whole_key: bool,
    pub missing_materials: usize,
    pub missing_stored_keys: usize,
    /// The ids of those missing stored keys that a salvage leaves out, because others have their place.
    pub conflicting_stored_keys: Vec<String>,
    /// Whether somebody may have wanted the key or its material gone.
    pub may_be_deleted: bool,
    pub obstacle: Option<Obstacle>,
}

impl Loss {
    /// Names the greatest thing that is missing.
    pub fn what_is_missing(&self) -> &'static str {
        match self {
            Self { is_whole_key: true, .. } => "key",
            Self { missing_materials: 0, .. } => "stored keys",
            _ => "material",
        }
    }

    /// Whether a salvage adds this without being told the key's id.
    pub fn is_added_by_default(&self) -> bool {
        self.obstacle.is_none() && !self.may_be_deleted
    }
}

/// Why a key or its material cannot be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    NoAccount,
    NoKeyStore,
    /// The protocol between Regions decides which material related keys have.
    RelatedKeys,
    /// The key has other material, and its ciphertexts or signatures do not name their material.
    OtherMaterial,
    /// Only conflicting stored keys are missing.
    OtherStoredKeys,
}

impl Obstacle {
    pub(crate) fn find(view: &View, theirs: &Key) -> Option<Self> {
        let ours = view.key(&theirs.id).map(|key| &**key);
        let has_relatives = |key: &Key| {
            key.as_replica().is_some() || key.as_primary().is_some_and(|it| !it.replicas.is_empty())
        };
        let kind = |key: &Key| (key.account, key.spec, key.usage, key.origin);
        let lacks_store = theirs
            .backing_key
            .as_ref()
            .is_some_and(|it| view.key_stores().get(&it.store_id).is_none());
        let conflicts = |ours: &Key| {
            let is_unknown = |one: &Material| ours.materials.iter().all(|own| own.id != one.id);
            let adds = !ours.materials.is_empty() && theirs.materials.iter().any(is_unknown);
            // Signatures and MACs name their version by its number, so only later ones can be added.
            let only_lacks_later_versions = view.cluster_version() >= TRANSIT_VERSION
                && ours.can_get_transit_versions()
                && ours.materials.iter().zip(&theirs.materials).all(|(own, one)| own.id == one.id);
            kind(ours) != kind(theirs) || (adds && !ours.can_rotate() && !only_lacks_later_versions)
        };
        if view.account(theirs.account).is_none() {
            Some(Self::NoAccount)
        } else if ours.into_iter().chain([theirs]).any(has_relatives) {
            Some(Self::RelatedKeys)
        } else if ours.is_none() && lacks_store {
            Some(Self::NoKeyStore)
        } else {
            ours.is_some_and(conflicts).then_some(Self::OtherMaterial)
        }
    }

    pub(crate) fn reason(self) -> Reason {
        match self {
            Self::NoAccount => Reason::AccountNotFound,
            Self::NoKeyStore | Self::RelatedKeys => Reason::Malformed,
            Self::OtherMaterial => Reason::MaterialMismatch,
            Self::OtherStoredKeys => Reason::StoredKeyExists,
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoAccount => "its account is missing: create it first",
            Self::NoKeyStore => "its custom key store is missing",
            Self::RelatedKeys => "it has related keys in other Regions, which have its material",
            Self::OtherMaterial => "the cluster has imported or generated other material for it",
            Self::OtherStoredKeys => {
                "the cluster has other stored keys in their place, or is too old for them: keep the source"
            }
        })
    }
}

/// Returns the material of `theirs` that may have been used, has not expired, and is not in `ours`.
pub(crate) fn missing_materials<'k>(
    ours: Option<&'k Key>,
    theirs: &'k Key,
    now: UnixMillis,
) -> impl Iterator<Item = &'k Material> {
    let own = ours.map_or(&[][..], |key| &key.materials);
    theirs.materials.iter().filter(move |one| {
        one.is_present()
            && one.is_permanent()
            && one.expires.is_none_or(|at| now < at)
            && !own.iter().any(|own| own.id == one.id && own.is_present())
    })
}

impl View {
    /// Returns what `other` has and this state lacks, by account and key id.
    pub fn losses(&self, other: &Self) -> Vec<Loss> {
        self.losses_after(&self.stored_keys, other)
    }

    /// Like [`Self::losses`], where earlier salvages will have led to the `expected` stored keys.
    pub fn losses_after(&self, expected: &StoredKeys, other: &Self) -> Vec<Loss> {
        // This state may have forgotten a deletion since then.
        let is_too_old = other.clock().plus(DELETION_RECORD_RETENTION_MS) <= self.clock();
        let loss = |key: &Arc<Key>| {
            let ours = self.key(&key.id).map(|key| &**key);
            let missing: Vec<_> = missing_materials(ours, key, self.clock()).collect();
            let conflicting = self.conflicting_stored_keys(expected, other, key.id);
            let mut stored_keys = self.stored_keys_to_salvage(other, key.id);
            stored_keys.retain(|record| !conflicting.contains(&record.id));
            let missing_stored_keys = stored_keys.len() + conflicting.len();
            let were_erased =
                stored_keys.iter().any(|record| !self.stored_keys.never_had(key.id, record));
            let deletion = self.erasures().last_deletion(&key.id);
            let lacks_only_stored_keys = ours.is_some() && missing.is_empty();
            let has_only_conflicts = lacks_only_stored_keys && stored_keys.is_empty();
            let may_be_deleted = match ours {
                _ if lacks_only_stored_keys => were_erased || is_too_old,
                _ if deletion.is_some_and(|deletion| !deletion.is_of_stored_keys) => true,
                Some(ours) => {
                    ours.materials.iter().any(|own| missing.iter().any(|one| one.id == own.id))
                }
                None => is_too_old || is_doomed(key),
            };
            (ours.is_none() || !missing.is_empty() || missing_stored_keys > 0).then(|| Loss {
                key: Arc::clone(key),
                is_whole_key: ours.is_none(),
                missing_materials: missing.len(),
                missing_stored_keys,
                conflicting_stored_keys: conflicting.into_iter().cloned().collect(),
                may_be_deleted,
                obstacle: Obstacle::find(self, key)
                    .or(has_only_conflicts.then_some(Obstacle::OtherStoredKeys)),
            })
        };
        other.all_keys(None).filter_map(loss).collect()
    }

    /// Returns the keys that are pending deletion here, and that `other` keeps.
    pub fn deletions_cancelled_in(&self, other: &Self) -> Vec<KeyId> {
        let is_kept = |id: &KeyId| other.key(id).is_some_and(|key| !is_doomed(key));
        self.all_keys(None).filter(|key| is_doomed(key)).map(|key| key.id).filter(is_kept).collect()
    }

    /// Returns the command that adds a key of `other`, whose material must be wrapped for this state.
    /// The key arrives unpublished, because somebody may have withdrawn it since.
    pub fn salvage_command(&self, other: &Self, key: &Key) -> proto::SalvageKey {
        let aliases = other.aliases_of_key(key.id).filter(|name| !name.publishes_key());
        proto::SalvageKey {
            key: Some(records::key_record(key)),
            policy: Some(records::policy_record(&key.policy)),
            aliases: aliases.map(ToString::to_string).collect(),
            compared_at: self.applied_index(),
            ..Default::default()
        }
    }
}

pub(crate) fn is_doomed(key: &Key) -> bool {
    matches!(key.state, KeyState::PendingDeletion | KeyState::PendingReplicaDeletion)
}
