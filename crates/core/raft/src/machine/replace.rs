//! Repairs a running node whose state has diverged, by rebuilding it from another member's state.
//!
//! ```text
//! fetch their snapshot ─► replay our log up to our applied index ─► write our snapshot and rows
//! ```
//!
//! The log, the vote and the applied index do not change, so Raft is not affected.

use std::io::{self, BufWriter};
use std::sync::Arc;

use keystead_state_machine::View;
use openraft::EntryPayload;
use tokio::sync::RwLock;

use super::install::Installation;
use super::unwritten::UnwrittenRows;
use super::{SnapshotStore, ViewPublisher, apply_command, rows, snapshot};
use crate::blocking::run_maybe_blocking;
use crate::codec::Codec;
use crate::health::Health;
use crate::log;
use crate::traits::{PeerSnapshot, Store};

/// A handle for exporting or replacing the state of a running state machine.
#[derive(Clone)]
pub(crate) struct StateReplacer {
    pub(super) store: Arc<dyn Store>,
    pub(super) codec: Codec,
    pub(super) health: Health,
    pub(super) snapshots: Arc<SnapshotStore>,
    pub(super) view_publisher: Arc<ViewPublisher>,
    pub(super) unwritten: Arc<UnwrittenRows>,
    pub(super) replace_lock: Arc<RwLock<()>>,
}

impl StateReplacer {
    /// Replaces the state with a snapshot plus the later log entries. This node must have applied
    /// the snapshot's last entry. Returns the log index at which the state was replaced.
    ///
    /// # Errors
    /// Nothing changes if the snapshot is damaged, the log has a gap, or the disk has no room for
    /// the new snapshot. A disk failure while the rows are replaced stops the node.
    pub(crate) async fn replace(&self, source: PeerSnapshot) -> io::Result<u64> {
        let (blocks, codec) = (self.store.is_blocking(), self.codec.clone());
        let read = move || snapshot::read(&source.snapshot, &source.meta, &codec);
        let view = run_maybe_blocking(blocks, read).await?;
        let exclusive = Arc::clone(&self.replace_lock).write_owned().await;
        let replacer = self.clone();
        run_maybe_blocking(blocks, move || {
            let _exclusive = exclusive;
            replacer.replay_log_and_install(view)
        })
        .await
    }

    /// Writes a new snapshot of the current state to an unnamed file. The stored snapshot cannot be
    /// used, even if it has the same log index: the state may have diverged after it was written.
    pub(crate) async fn export(&self) -> io::Result<PeerSnapshot> {
        let exclusive = self.replace_lock.write().await;
        self.write_rows()?;
        let (view, meta) =
            (self.view_publisher.view(), rows::read_position(&*self.store)?.snapshot_meta());
        drop(exclusive);
        let (codec, incoming) = (self.codec.clone(), self.snapshots.new_incoming_snapshot()?);
        run_maybe_blocking(self.snapshots.is_blocking(), move || {
            let header = snapshot::Header::new(codec.cluster_id(), meta, &view);
            let mut output = BufWriter::new(incoming);
            snapshot::write_to(&mut output, &header, &view, &codec)?;
            let written = output.into_inner().map_err(io::IntoInnerError::into_error)?;
            Ok(PeerSnapshot { meta: header.meta, snapshot: written.into_data()? })
        })
        .await
    }

    /// Brings the stored rows and their position up to the View.
    pub(crate) fn write_rows(&self) -> io::Result<()> {
        self.unwritten.write()
    }

    fn replay_log_and_install(self, mut view: View) -> io::Result<u64> {
        self.write_rows()?;
        let Self { store, codec, health, snapshots, view_publisher: publisher, .. } = self;
        let position = rows::read_position(&*store)?;
        let applied = position.last_log_id.map_or(0, |log_id| log_id.index);
        log::for_each_entry(&*store, view.applied_index() + 1..=applied, |entry| {
            match &entry.payload {
                EntryPayload::Normal(proposal) => {
                    apply_command(&mut view, &codec, entry.log_id.index, proposal)?;
                }
                _ => view = view.with_applied_index(entry.log_id.index),
            }
            Ok(())
        })?;
        if view.applied_index() != applied {
            return Err(io::Error::other("this node's log no longer reaches back to the snapshot"));
        }
        let meta = position.snapshot_meta();
        snapshot::write(&snapshots, meta.clone(), &view, &codec)?;
        let installation = Installation { store, codec, health: health.clone(), snapshots, meta };
        health.run_critical("replacing the state", || installation.replace_rows(&view))?;
        publisher.replace(view, position.last_log_id);
        Ok(applied)
    }
}
