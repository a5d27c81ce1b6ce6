//! The replicated part of the audit trail.

use std::sync::Arc;

use keystead_types::NodeId;
use rpds::RedBlackTreeMapSync;

use crate::digest::RowHash;
use crate::large_map::LargeMap;
use crate::proto::{
    AnchorRecord, AuditKey, AuditRecord, ChangeRecord, DeliveryRecord, GapAcknowledgement,
    IncarnationStart, TrailRecord,
};
use crate::usage::UsageCounts;

/// Begins the origin of a trail that stands for whichever members served after a backup was made.
pub const RESTORE_ORIGIN: &str = "restore/";

#[derive(Debug, Clone, Default)]
pub struct Audit {
    pub(crate) record: Option<Arc<AuditRecord>>,
    pub(crate) changes: LargeMap<u64, Arc<WaitingChange>>,
    pub(crate) change_bytes: usize,
    pub(crate) anchors: RedBlackTreeMapSync<String, Arc<AnchorRecord>>,
    pub(crate) trails: RedBlackTreeMapSync<String, Arc<TrailRecord>>,
    pub(crate) deliveries: RedBlackTreeMapSync<String, Arc<DeliveryRecord>>,
    pub(crate) usage: UsageCounts,
}

/// The record of a change, with the size and hash of its row, so that its removal encodes nothing.
#[derive(Debug, Clone)]
pub(crate) struct WaitingChange {
    pub(crate) record: ChangeRecord,
    pub(crate) bytes: usize,
    pub(crate) hash: RowHash,
}

impl Audit {
    pub fn checkpoint_key(&self) -> Option<&AuditKey> {
        self.record.as_ref()?.checkpoint_key.as_ref()
    }

    pub fn digest_key(&self) -> Option<&AuditKey> {
        self.record.as_ref()?.digest_key.as_ref()
    }

    /// Returns every key that has signed checkpoints, the newest first.
    pub fn checkpoint_keys(&self) -> impl Iterator<Item = &AuditKey> {
        let retired = self.record.iter().flat_map(|one| one.retired_checkpoint_keys.iter().rev());
        self.checkpoint_key().into_iter().chain(retired)
    }

    /// Returns every key that has signed digests, the newest first.
    pub fn digest_keys(&self) -> impl Iterator<Item = &AuditKey> {
        let retired = self.record.iter().flat_map(|one| one.retired_digest_keys.iter().rev());
        self.digest_key().into_iter().chain(retired)
    }

    /// Returns the records of changes that wait and have a greater number, in order.
    pub fn changes_after(&self, number: u64) -> impl Iterator<Item = &ChangeRecord> {
        self.changes.range(number.saturating_add(1)..).map(|(_, change)| &change.record)
    }

    /// Returns the number of the latest change, or 0 if there was none.
    pub fn last_change(&self) -> u64 {
        self.changes.last_key().copied().unwrap_or(self.released_through())
    }

    pub fn released_through(&self) -> u64 {
        self.record.as_ref().map_or(0, |record| record.released_through)
    }

    /// Returns the encoded size of the records that wait.
    pub fn waiting_bytes(&self) -> usize {
        self.change_bytes
    }

    /// Returns the number of the last change that a node has reported to have on disk.
    pub fn stored_through(&self, node: NodeId) -> u64 {
        self.record.as_ref().and_then(|record| record.stored_through.get(&node.0)).map_or(0, |n| *n)
    }

    pub fn anchors(&self) -> impl Iterator<Item = &AnchorRecord> {
        self.anchors.values().map(Arc::as_ref)
    }

    pub fn trails(&self) -> impl Iterator<Item = &TrailRecord> {
        self.trails.values().map(Arc::as_ref)
    }

    pub fn trail(&self, origin: &str) -> Option<&TrailRecord> {
        self.trails.get(origin).map(Arc::as_ref)
    }

    /// Returns since when members report their trails, or 0 unless the cluster was upgraded to that.
    pub fn trails_since(&self) -> u64 {
        self.record.as_ref().map_or(0, |record| record.trails_since)
    }

    /// Returns when the last trail ended that is no longer listed, or 0.
    pub fn trails_forgotten_until(&self) -> u64 {
        self.record.as_ref().map_or(0, |record| record.trails_forgotten_until)
    }

    pub fn incarnations(&self) -> &[IncarnationStart] {
        self.record.as_ref().map_or(&[], |record| &record.incarnations)
    }

    /// Returns the operators' acknowledgements of gaps, oldest first.
    pub fn acknowledged_gaps(&self) -> &[GapAcknowledgement] {
        self.record.as_ref().map_or(&[], |record| &record.acknowledged_gaps)
    }

    pub fn delivery(&self, origin: &str) -> Option<&DeliveryRecord> {
        self.deliveries.get(origin).map(Arc::as_ref)
    }

    pub fn usage(&self) -> &UsageCounts {
        &self.usage
    }
}
