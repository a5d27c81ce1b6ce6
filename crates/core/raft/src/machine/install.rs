//! Installs a snapshot in place of the stored state. Safe against a crash at any step.

use std::io;
use std::sync::Arc;

use keystead_state_machine::View;

use super::snapshot::{self, SnapshotStore};
use super::{AppliedPosition, rows};
use crate::codec::Codec;
use crate::failpoint::{self, crash_point};
use crate::health::Health;
use crate::node_metadata;
use crate::snapshot_data::SnapshotData;
use crate::traits::{Batch, Column, Store};
use crate::types::SnapshotMeta;

/// A marker row in `raft_meta`. While it exists, the stored state is being replaced and is invalid.
const INSTALL_MARKER_ROW: [u8; 1] = [0x05];

const INSTALL_MARKER_VALUE: [u8; 1] = [1];

const SNAPSHOT_MISSING: &str = "the state was being replaced by a snapshot, which is gone";

pub(super) struct Installation {
    pub(super) store: Arc<dyn Store>,
    pub(super) codec: Codec,
    pub(super) health: Health,
    pub(super) snapshots: Arc<SnapshotStore>,
    pub(super) meta: SnapshotMeta,
}

impl Installation {
    /// Verifies the whole snapshot, stores it, and then replaces the state with it.
    ///
    /// # Errors
    /// A snapshot that is damaged or does not match `meta` changes nothing. A disk failure stops
    /// the node.
    pub(super) fn run(self, data: &SnapshotData) -> io::Result<View> {
        self.switch_root_key(data)?;
        let view = snapshot::read(data, &self.meta, &self.codec)?;
        self.health.run_critical("keeping a snapshot", || {
            self.snapshots.store_received(self.meta.clone(), data)
        })?;
        self.health.run_critical("installing a snapshot", || self.replace_rows(&view))?;
        Ok(view)
    }

    /// Switches to the snapshot's root key, which may have been rotated while this node was down.
    fn switch_root_key(&self, data: &SnapshotData) -> io::Result<()> {
        let sealed_roots = snapshot::read_wrapped_root_keys(data, self.codec.cluster_id())?;
        let Err(error) = self.codec.switch_root_key(&sealed_roots) else { return Ok(()) };
        // This node cannot unwrap the new root key now. Store the wrapped root keys and stop, so
        // that the next start unseals with them. Verify first, as they overwrite the stored ones.
        snapshot::verify_digest(data)?;
        let mut batch = Batch::default();
        node_metadata::put_wrapped_roots(&mut batch, &sealed_roots);
        self.store.write(batch)?;
        self.store.sync()?;
        Err(self.health.fail("installing a snapshot", error.into()))
    }

    /// Replaces the stored rows with `view`. The caller must first store `view` as the current
    /// snapshot, because a node that stops halfway installs that snapshot at its next start.
    pub(super) fn replace_rows(&self, view: &View) -> io::Result<()> {
        let mut batch = Batch::default();
        batch.put(Column::RaftMeta, INSTALL_MARKER_ROW, INSTALL_MARKER_VALUE);
        self.store.write(batch)?;
        self.store.sync()?;
        crash_point(failpoint::INSTALL_AFTER_MARK);

        let mut batch = Batch::default();
        rows::wipe(&mut batch);
        self.store.write(batch)?;
        crash_point(failpoint::INSTALL_AFTER_WIPE);

        rows::put_all(&*self.store, &self.codec, view)?;
        crash_point(failpoint::INSTALL_AFTER_ROWS);

        let position = AppliedPosition {
            last_log_id: self.meta.last_log_id,
            membership: self.meta.last_membership.clone(),
        };
        let mut batch = Batch::default();
        rows::write_position(&mut batch, &position);
        node_metadata::put_wrapped_roots(&mut batch, view.wrapped_root_keys());
        batch.delete(Column::RaftMeta, INSTALL_MARKER_ROW);
        self.store.write(batch)?;
        self.store.sync()?;
        crash_point(failpoint::INSTALL_AFTER_UNMARK);
        Ok(())
    }
}

/// Installs the current snapshot on a stopped node, if the stored state is incomplete or older than
/// the snapshot. That happens if the node stopped during an installation, or just before it.
pub(super) fn install_if_needed(
    store: &Arc<dyn Store>,
    codec: &Codec,
    health: &Health,
    snapshots: &Arc<SnapshotStore>,
) -> io::Result<()> {
    let is_interrupted = store.get(Column::RaftMeta, &INSTALL_MARKER_ROW)?.is_some();
    let Some(current) = snapshots.current() else {
        return if is_interrupted { Err(io::Error::other(SNAPSHOT_MISSING)) } else { Ok(()) };
    };
    if !is_interrupted && current.meta.last_log_id <= rows::last_applied(&**store)? {
        return Ok(());
    }
    let installation = Installation {
        store: Arc::clone(store),
        codec: codec.clone(),
        health: health.clone(),
        snapshots: Arc::clone(snapshots),
        meta: current.meta,
    };
    installation.run(&current.snapshot).map(|_| ())
}

/// Verifies the snapshot if the node will install it at its start, and ignores it if it is damaged.
pub(super) fn verify_if_needed(store: &dyn Store, snapshots: &SnapshotStore) -> io::Result<()> {
    let last_in_snapshot = snapshots.current().and_then(|current| current.meta.last_log_id);
    if store.get(Column::RaftMeta, &INSTALL_MARKER_ROW)?.is_some()
        || last_in_snapshot > rows::last_applied(store)?
    {
        snapshots.discard_if_damaged();
    }
    Ok(())
}

/// Wipes the stored state if an installation was interrupted. Startup then installs the snapshot.
pub(super) fn wipe_if_interrupted(store: &dyn Store, snapshots: &SnapshotStore) -> io::Result<()> {
    if store.get(Column::RaftMeta, &INSTALL_MARKER_ROW)?.is_none() {
        return Ok(());
    }
    if snapshots.current().is_none() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, SNAPSHOT_MISSING));
    }
    tracing::warn!("the installation of a snapshot was interrupted: the state is wiped");
    let mut batch = Batch::default();
    rows::wipe(&mut batch);
    batch.delete(Column::RaftMeta, INSTALL_MARKER_ROW);
    store.write(batch)?;
    store.sync()
}
