//! The replicated part of the audit trail.

use std::sync::Arc;

use keystead_types::NodeId;
use rpds::RedBlackTreeMapSync;

use crate::proto::{AnchorRecord, AuditKey, AuditRecord, ChangeRecord};

#[derive(Debug, Clone, Default)]
pub struct Audit {
    pub(crate) record: Option<Arc<AuditRecord>>,
    pub(crate) changes: RedBlackTreeMapSync<u64, Arc<ChangeRecord>>,
    pub(crate) change_bytes: usize,
    pub(crate) anchors: RedBlackTreeMapSync<String, Arc<AnchorRecord>>,
}

impl Audit {
    pub fn checkpoint_key(&self) -> Option<&AuditKey> {
        self.record.as_ref()?.checkpoint_key.as_ref()
    }

    pub fn digest_key(&self) -> Option<&AuditKey> {
        self.record.as_ref()?.digest_key.as_ref()
    }

    /// Returns the records of changes that wait and have a greater number, in order.
    pub fn changes_after(&self, number: u64) -> impl Iterator<Item = &ChangeRecord> {
        self.changes.range(number.saturating_add(1)..).map(|(_, change)| &**change)
    }

    /// Returns the number of the latest change, or 0 if there was none.
    pub fn last_change(&self) -> u64 {
        self.changes.last().map_or(self.released_through(), |(number, _)| *number)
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
}
