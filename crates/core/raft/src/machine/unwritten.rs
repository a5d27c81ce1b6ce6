//! Gathers changed rows, and writes them together with the position that they lead to.
//!
//! The synced log has each change, so its rows can wait: a row that changes again is then encrypted
//! and written only once. The commit index reaches the store before an entry is applied. After a
//! crash, Raft applies the log up to that index before the node starts.

use std::io;
use std::sync::Arc;

use keystead_state_machine::RowChange;
use parking_lot::{Mutex, MutexGuard};

use super::AppliedPosition;
use super::rows::{self, PendingRowChanges};
use crate::codec::Codec;
use crate::failpoint::{self, crash_point};
use crate::health::Health;
use crate::traits::{Batch, Store};

/// Bounds the pause for one write: reads and the log wait for it.
const MAX_BYTES: usize = 512 << 10;

pub(super) struct UnwrittenRows {
    store: Arc<dyn Store>,
    codec: Codec,
    health: Health,
    gathered: Mutex<Option<Gathered>>,
}

#[derive(Default)]
struct Gathered {
    changes: PendingRowChanges,
    position: AppliedPosition,
    cluster_version: u32,
}

impl UnwrittenRows {
    pub(super) fn new(store: Arc<dyn Store>, codec: Codec, health: Health) -> Self {
        Self { store, codec, health, gathered: Mutex::default() }
    }

    /// Adds the rows of entries that end at `position`. `metadata` is what else these entries change.
    pub(super) fn add(
        &self,
        changes: Vec<RowChange>,
        position: &AppliedPosition,
        cluster_version: u32,
        metadata: Batch,
    ) -> io::Result<()> {
        let mut guard = self.lock();
        let gathered = guard.get_or_insert_default();
        gathered.changes.extend(changes);
        gathered.cluster_version = cluster_version;
        gathered.position.clone_from(position);
        // A start reads the metadata before it applies the log, so that cannot wait.
        if metadata.is_empty() && gathered.changes.size_in_bytes() < MAX_BYTES {
            return self.health.check();
        }
        self.write_with(&mut guard, metadata)
    }

    /// Brings the stored state up to the applied position. A failure stops the node.
    pub(super) fn write(&self) -> io::Result<()> {
        self.write_with(&mut self.lock(), Batch::default())
    }

    fn write_with(&self, gathered: &mut Option<Gathered>, mut batch: Batch) -> io::Result<()> {
        self.health.run_critical("writing the state", || {
            let Some(Gathered { changes, position, cluster_version }) = gathered.take() else {
                return Ok(());
            };
            changes.write_to(&mut batch, &*self.store, &self.codec, cluster_version)?;
            rows::write_position(&mut batch, &position);
            crash_point(failpoint::APPLY_BEFORE_WRITE);
            self.store.write(batch)?;
            crash_point(failpoint::APPLY_AFTER_WRITE);
            Ok(())
        })
    }

    fn lock(&self) -> MutexGuard<'_, Option<Gathered>> {
        self.gathered.lock()
    }
}
