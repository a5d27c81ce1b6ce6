//! Tracks deletions of key material (expiry is one too), and which of them each node has erased.
//!
//! The state drops key material at once, but a node's log, snapshot and table files keep the
//! wrapped bytes until the node rewrites those files. That rewrite is the erasure. Each node
//! reports its erasures, so any node can tell when the last copy was erased.

use std::ops::Bound;

use keystead_types::{AccountId, KeyId, NodeId, UnixMillis};
use rpds::{HashTrieMapSync, RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::model::{Key, Material};
use crate::proto;

/// Records that a key was deleted, that its imported key material was deleted or expired, or that one
/// of its stored keys was erased.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MaterialDeletion {
    pub key: KeyId,
    pub account: AccountId,
    /// The log index of the most recent deletion of this key's material.
    pub index: u64,
    /// The time of that log entry.
    pub at: UnixMillis,
    /// Whether the key has lost only stored keys, and none of its own material.
    pub is_of_stored_keys: bool,
}

/// A node's report that it has erased all key material deleted up to `through_index`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ErasureReport {
    pub(crate) node: NodeId,
    pub(crate) through_index: u64,
    pub(crate) at: UnixMillis,
}

/// The deletions of key material within the last year, and the nodes' erasure reports.
#[derive(Debug, Clone, Default)]
pub struct Erasures {
    deletions: HashTrieMapSync<KeyId, MaterialDeletion>,
    by_index: RedBlackTreeSetSync<(u64, KeyId)>,
    reports: RedBlackTreeMapSync<(NodeId, u64), UnixMillis>,
}

impl Erasures {
    pub fn last_deletion(&self, key: &KeyId) -> Option<&MaterialDeletion> {
        self.deletions.get(key)
    }

    /// Returns the deletions after a log index, earliest first.
    pub fn deletions_after(&self, index: u64) -> impl Iterator<Item = &MaterialDeletion> {
        let start = index.saturating_add(1);
        let range = (Bound::Included((start, KeyId::new([0; 16], false))), Bound::Unbounded);
        self.by_index.range(range).filter_map(|(_, key)| self.deletions.get(key))
    }

    /// Returns the log index of the most recent deletion for any key, or 0 if there is none.
    pub fn last_deletion_index(&self) -> u64 {
        self.by_index.last().map_or(0, |(index, _)| *index)
    }

    /// Returns the log index up to which a node has reported erasure, or 0 if it has no report.
    pub fn erased_through(&self, node: NodeId) -> u64 {
        let all = (node, 0)..=(node, u64::MAX);
        self.reports.range(all).next_back().map_or(0, |((_, through), _)| *through)
    }

    /// Returns when a node first reported erasing the key material that was deleted at `index`.
    pub fn erased_at(&self, node: NodeId, index: u64) -> Option<UnixMillis> {
        let since = (node, index)..=(node, u64::MAX);
        self.reports.range(since).next().map(|(_, at)| *at)
    }

    pub(crate) fn deletions(&self) -> impl Iterator<Item = &MaterialDeletion> {
        self.deletions.values()
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = ErasureReport> {
        self.reports.iter().map(|((node, through), at)| ErasureReport {
            node: *node,
            through_index: *through,
            at: *at,
        })
    }

    /// Returns the stored report with the same node and log index as `erased`.
    pub(crate) fn stored_report(&self, erased: ErasureReport) -> Option<ErasureReport> {
        self.reports
            .get(&(erased.node, erased.through_index))
            .map(|at| ErasureReport { at: *at, ..erased })
    }

    pub(crate) fn row_count(&self) -> usize {
        self.deletions.size() + self.reports.size()
    }

    pub(crate) fn put_deletion(&mut self, lost: MaterialDeletion) {
        self.remove_deletion(&lost.key);
        self.by_index.insert_mut((lost.index, lost.key));
        self.deletions.insert_mut(lost.key, lost);
    }

    pub(crate) fn remove_deletion(&mut self, key: &KeyId) {
        if let Some(lost) = self.deletions.get(key).copied() {
            self.by_index.remove_mut(&(lost.index, lost.key));
            self.deletions.remove_mut(key);
        }
    }

    pub(crate) fn put_erasure_report(&mut self, erased: ErasureReport) {
        self.reports.insert_mut((erased.node, erased.through_index), erased.at);
    }

    pub(crate) fn remove_erasure_report(&mut self, erased: ErasureReport) {
        self.reports.remove_mut(&(erased.node, erased.through_index));
    }
}

/// Whether replacing the key `old` with `new` removes key material. `None` deletes the key.
pub(crate) fn removes_material(old: &Key, new: Option<&Key>) -> bool {
    let new = new.map_or(&[][..], |key| &key.materials);
    let stays = |(place, gone): (usize, &Material)| {
        // Most key material keeps its place, so a key with many versions needs no search.
        new.get(place).into_iter().chain(new).any(|one| one.id == gone.id && one.is_present())
    };
    old.materials.iter().enumerate().any(|placed| placed.1.is_present() && !stays(placed))
}

impl MaterialDeletion {
    pub(crate) fn to_record(self) -> proto::LostMaterialRecord {
        proto::LostMaterialRecord {
            key_id: self.key.bytes().to_vec(),
            key_multi_region: self.key.is_multi_region(),
            account: self.account.number(),
            index: self.index,
            at_ms: self.at.0,
            is_of_stored_keys: self.is_of_stored_keys,
        }
    }

    pub(crate) fn from_record(record: &proto::LostMaterialRecord) -> Option<Self> {
        let key = record.key_id.as_slice().try_into().ok()?;
        Some(Self {
            key: KeyId::new(key, record.key_multi_region),
            account: AccountId::from_number(record.account)?,
            index: record.index,
            at: UnixMillis(record.at_ms),
            is_of_stored_keys: record.is_of_stored_keys,
        })
    }
}

impl ErasureReport {
    pub(crate) fn to_record(self) -> proto::ErasedRecord {
        proto::ErasedRecord { node_id: self.node.0, through: self.through_index, at_ms: self.at.0 }
    }

    pub(crate) fn from_record(record: &proto::ErasedRecord) -> Self {
        let (node, at) = (NodeId(record.node_id), UnixMillis(record.at_ms));
        Self { node, through_index: record.through, at }
    }
}
