//! A snapshot of a host's disk, and what the commands for stopped nodes do with a disk.

use std::sync::Arc;

use anyhow::Result;
use fastrand::Rng;
use keystead_crypto::keyring::Keyring;
use keystead_lifecycle::recovery::apply_new_incarnation;
use keystead_raft::offline::{self, StoredState};
use keystead_raft::traits::Store;
use keystead_raft::{Member, NodeMetadata, SimStore, SnapshotStore};
use keystead_state::proto::BeginIncarnation;
use keystead_types::{Incarnation, NodeId, UnixMillis};

pub(super) struct DiskImage {
    pub(super) metadata: NodeMetadata,
    pub(super) keyring: Arc<Keyring>,
    pub(super) store: SimStore,
    pub(super) snapshots: Option<SnapshotStore>,
}

impl DiskImage {
    pub(super) fn read(&self) -> Result<StoredState> {
        let store: Arc<dyn Store> = Arc::new(self.store.after_crash(0));
        let snapshots = self.snapshots.as_ref().map(SnapshotStore::after_crash);
        let snapshots = snapshots.unwrap_or_else(SnapshotStore::in_memory);
        Ok(offline::read(&self.metadata, &store, snapshots, Arc::clone(&self.keyring))?)
    }

    /// Returns the disk of a new node that may join this incarnation.
    pub(super) fn of_new_node(&self, rng: &mut Rng) -> Self {
        Self {
            metadata: NodeMetadata { node_id: NodeId(rng.u64(1..)), ..self.metadata.clone() },
            keyring: Arc::clone(&self.keyring),
            store: SimStore::new(),
            snapshots: None,
        }
    }

    /// Returns the disk that `cluster recover` or `backup restore` makes of this state.
    pub(super) fn recovered(&self, member: Member, now: UnixMillis, rng: &mut Rng) -> Result<Self> {
        let StoredState { mut view, last_log_term, .. } = self.read()?;
        let (mut new, incarnation) = (self.of_new_node(rng), rng.u64(1..));
        new.metadata.incarnation = Incarnation(incarnation);
        let begin = BeginIncarnation { incarnation, ..Default::default() };
        apply_new_incarnation(&mut view, begin, now, None)?;
        let keyring = Arc::clone(&self.keyring);
        offline::write(&new.metadata, member, &new.store, keyring, (&view, last_log_term + 1))?;
        Ok(new)
    }
}
