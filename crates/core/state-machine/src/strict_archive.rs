//! The key material that serves no request yet, because no place of the archive is known to have it.

use std::sync::Arc;

use keystead_types::{KeyId, MaterialId, NodeId, UnixMillis};
use rpds::RedBlackTreeMapSync;

use crate::model::{Key, Material, MaterialState};
use crate::proto::{StrictArchiveRecord, UnarchivedMaterialRecord};

#[derive(Debug, Clone, Default)]
pub struct StrictArchive {
    pub(crate) record: Option<Arc<StrictArchiveRecord>>,
    pub(crate) unarchived: RedBlackTreeMapSync<(KeyId, MaterialId), UnarchivedMaterial>,
    /// The stored keys that wait, by log index, KMS key and id, each with the time of its creation.
    pub(crate) stored_keys: RedBlackTreeMapSync<(u64, KeyId, String), UnixMillis>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnarchivedMaterial {
    pub key: KeyId,
    pub material: MaterialId,
    /// The log entry that a place must have.
    pub index: u64,
    pub since: UnixMillis,
}

impl StrictArchive {
    pub fn is_on(&self) -> bool {
        self.record.is_some()
    }

    /// Returns the members that have the strict setting. One is enough.
    pub fn members(&self) -> impl Iterator<Item = NodeId> {
        self.record.iter().flat_map(|record| record.members.iter().copied().map(NodeId))
    }

    pub fn unarchived(&self) -> impl Iterator<Item = &UnarchivedMaterial> {
        self.unarchived.values()
    }

    /// Returns the log index and the time of all key material and all stored keys that wait.
    pub fn waiting(&self) -> impl Iterator<Item = (u64, UnixMillis)> {
        let stored_keys = self.stored_keys.iter().map(|((index, ..), since)| (*index, *since));
        self.unarchived().map(|one| (one.index, one.since)).chain(stored_keys)
    }

    /// Whether key material or a stored key from the log up to this index waits for the archive.
    pub fn waits_for(&self, index: u64) -> bool {
        let first_stored_key = self.stored_keys.keys().next();
        first_stored_key.is_some_and(|(first, ..)| *first <= index)
            || self.unarchived().any(|one| one.index <= index)
    }

    pub fn withholds(&self, key: &Key, material: &Material) -> bool {
        self.unarchived.contains_key(&(key.id, material.id))
    }

    /// Returns the current material of a key or, while that waits, the newest earlier one that does
    /// not.
    pub fn material_for_encryption<'k>(&self, key: &'k Key) -> Option<&'k Material> {
        let is_earlier =
            |one: &&Material| one.state == MaterialState::NonCurrent && one.is_present();
        let earlier = key.own_materials().rev().filter(is_earlier);
        key.current_material().into_iter().chain(earlier).find(|one| !self.withholds(key, one))
    }
}

impl UnarchivedMaterial {
    pub(crate) fn to_record(self) -> UnarchivedMaterialRecord {
        UnarchivedMaterialRecord {
            key: Some(self.key.into()),
            material_id: self.material.bytes().to_vec(),
            index: self.index,
            time_ms: self.since.0,
        }
    }

    pub(crate) fn from_record(record: UnarchivedMaterialRecord) -> Option<Self> {
        Some(Self {
            key: record.key?.key_id()?,
            material: MaterialId::new(record.material_id.try_into().ok()?),
            index: record.index,
            since: UnixMillis(record.time_ms),
        })
    }
}
