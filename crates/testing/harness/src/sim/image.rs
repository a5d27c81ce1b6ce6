//! A snapshot of a host's disk, and what the commands for stopped nodes do with a disk.

use std::sync::Arc;

use anyhow::Result;
use fastrand::Rng;
use keystead_crypto::keyring::Keyring;
use keystead_lifecycle::recovery::{Beginning, NewIdentity, RecoverySource};
use keystead_raft::offline::{self, StoredState};
use keystead_raft::traits::Store;
use keystead_raft::{Member, NodeMetadata, SimStore, SnapshotStore};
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

    /// Returns the disk of a new incarnation that knows nothing but this state.
    pub(super) fn recovered(&self, member: Member, now: UnixMillis, rng: &mut Rng) -> Result<Self> {
        let StoredState { view, last_log_term, .. } = self.read()?;
        let state = RecoverySource::from_member(view, last_log_term, &self.keyring);
        let mut new = self.of_new_node(rng);
        new.begin_incarnation(state, Beginning::default(), member, now, rng)?;
        Ok(new)
    }

    /// Makes this disk of a new node that of the only member of a new incarnation.
    pub(super) fn begin_incarnation(
        &mut self,
        mut state: RecoverySource,
        beginning: Beginning,
        member: Member,
        now: UnixMillis,
        rng: &mut Rng,
    ) -> Result<()> {
        let node = self.metadata.node_id;
        let identity = NewIdentity { incarnation: Incarnation(rng.u64(1..)), node, now };
        state.begin_incarnation(identity, &[], beginning)?;
        self.metadata = state.write_to(&self.store, node, member)?;
        Ok(())
    }
}
