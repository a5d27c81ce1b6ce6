//! The state machine: applies committed entries, publishes the View, makes and installs snapshots.
//!
//! ```text
//! entries ─► state::apply ─┬─► publish the View ─► answer
//!                          └─► changed rows wait ─► one batch with the log id and the membership
//! ```

mod bundles;
mod digests;
mod install;
mod load;
pub mod offline;
mod publisher;
mod replace;
mod rows;
mod snapshot;
mod unwritten;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use keystead_state_machine::{Applied, Command, RowChange, StateDigest, View};
use openraft::EntryPayload;
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use prost::Message;
use tokio::sync::{OwnedRwLockReadGuard, RwLock, oneshot};
use tokio::time::timeout;

use crate::blocking::run_maybe_blocking;
use crate::codec::Codec;
use crate::health::Health;
use crate::history::landmark::Landmark;
use crate::history::landmarks::History;
use crate::membership::removed_members::RemovedMembers;
use crate::node_metadata;
use crate::snapshot_data::SnapshotData;
use crate::traits::{Batch, Store};
use crate::types::{
    Entry, EntryOutcome, LogId, Proposal, Snapshot, SnapshotMeta, StoredMembership, TypeConfig,
};
use unwritten::UnwrittenRows;

pub(crate) use publisher::ViewPublisher;
pub(crate) use replace::StateReplacer;
pub use snapshot::SnapshotStore;
pub(crate) use snapshot::verify_digest;

const MAX_BATCH_ENTRIES: usize = 4096;
/// How many bytes of changed rows go into one batch, roughly.
const MAX_BATCH_BYTES: usize = 4 << 20;
/// A repair waits for a running snapshot, and `apply` waits for the repair. So a snapshot gives way
/// to requests only for this long.
const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(1);

pub(crate) struct Machine {
    store: Arc<dyn Store>,
    codec: Codec,
    health: Health,
    snapshots: Arc<SnapshotStore>,
    publisher: Arc<ViewPublisher>,
    position: AppliedPosition,
    unwritten: Arc<UnwrittenRows>,
    removed_members: Arc<RemovedMembers>,
    history: Arc<History>,
    /// Read-locked while the state is changed or snapshotted. A [`StateReplacer`] write-locks it.
    replace_lock: Arc<RwLock<()>>,
    // Nothing is ever sent: the receiver only detects that the machine was dropped.
    _alive: oneshot::Sender<()>,
}

/// Signals that the machine was dropped. Openraft runs it on a task that may outlive `Raft`.
pub(crate) struct MachineDropSignal(oneshot::Receiver<()>);

impl MachineDropSignal {
    /// Waits until the machine is dropped, but not longer than `limit`.
    pub(crate) async fn wait(self, limit: Duration) {
        if timeout(limit, self.0).await.is_err() {
            tracing::warn!("the state machine is still busy");
        }
    }
}

#[derive(Debug, Clone, Default)]
struct AppliedPosition {
    last_log_id: Option<LogId>,
    membership: StoredMembership,
}

impl AppliedPosition {
    fn snapshot_meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.last_log_id, last_membership: self.membership.clone() }
    }
}

impl Machine {
    /// Loads the state that the store holds, and publishes it.
    ///
    /// If the node stopped while installing a snapshot, the store has neither the old nor the new
    /// state. The state is then wiped, and openraft installs the snapshot again.
    ///
    /// # Errors
    /// A row is damaged or was encrypted with another root key.
    pub(crate) async fn open(
        store: Arc<dyn Store>,
        codec: Codec,
        health: Health,
        snapshots: Arc<SnapshotStore>,
    ) -> io::Result<(Self, MachineDropSignal)> {
        let (blocks, load_store, load_codec) =
            (store.is_blocking(), Arc::clone(&store), codec.clone());
        let kept = Arc::clone(&snapshots);
        let (position, view) = run_maybe_blocking(blocks, move || {
            install::verify_if_needed(&*load_store, &kept)?;
            install::wipe_if_interrupted(&*load_store, &kept)?;
            load::load(&*load_store, &load_codec)
        })
        .await?;
        let publisher = Arc::new(ViewPublisher::new(view, position.last_log_id));
        let removed_members = Arc::new(RemovedMembers::load(&*store)?);
        let history = Arc::new(History::load(&*store, position.last_log_id)?);
        let unwritten = UnwrittenRows::new(Arc::clone(&store), codec.clone(), health.clone());
        let (alive, ended) = oneshot::channel();
        let machine = Self {
            store,
            codec,
            health,
            snapshots,
            publisher,
            position,
            unwritten: Arc::new(unwritten),
            removed_members,
            history,
            replace_lock: Arc::default(),
            _alive: alive,
        };
        Ok((machine, MachineDropSignal(ended)))
    }

    pub(crate) fn publisher(&self) -> Arc<ViewPublisher> {
        Arc::clone(&self.publisher)
    }

    /// Returns a handle that can replace the state while the machine runs.
    pub(crate) fn replacer(&self) -> StateReplacer {
        StateReplacer {
            store: Arc::clone(&self.store),
            codec: self.codec.clone(),
            health: self.health.clone(),
            snapshots: Arc::clone(&self.snapshots),
            view_publisher: self.publisher(),
            unwritten: Arc::clone(&self.unwritten),
            replace_lock: Arc::clone(&self.replace_lock),
        }
    }

    pub(crate) fn removed_members(&self) -> Arc<RemovedMembers> {
        Arc::clone(&self.removed_members)
    }

    pub(crate) fn history(&self) -> Arc<History> {
        Arc::clone(&self.history)
    }

    /// Writes the rows if they cannot wait, publishes the View, and responds to the proposers.
    fn finish_batch(&mut self, pending: PendingBatch) -> io::Result<()> {
        if pending.replies.is_empty() {
            return Ok(());
        }
        let mut batch = Batch::default();
        self.history.record(&mut batch, &pending.entries);
        for former in &pending.replaced_memberships {
            self.removed_members.record_removals(&mut batch, former, &pending.position.membership);
        }
        if pending.view.wrapped_root_keys() != self.publisher.view().wrapped_root_keys() {
            node_metadata::put_wrapped_roots(&mut batch, pending.view.wrapped_root_keys());
        }
        let cluster_version = pending.view.cluster_version();
        self.unwritten.add(pending.changes, &pending.position, cluster_version, batch)?;
        if !pending.replaced_memberships.is_empty() {
            self.unwritten.write()?;
        }
        self.position = pending.position;
        self.publisher.publish(pending.view, self.position.last_log_id, &pending.digests);
        for (responder, reply) in pending.replies {
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    fn new_batch(&self) -> PendingBatch {
        PendingBatch {
            view: (*self.publisher.view()).clone(),
            position: self.position.clone(),
            changes: Vec::new(),
            changed_bytes: 0,
            replies: Vec::new(),
            digests: Vec::new(),
            entries: Vec::new(),
            replaced_memberships: Vec::new(),
        }
    }
}

/// Entries that have been applied in memory only.
struct PendingBatch {
    view: View,
    position: AppliedPosition,
    changes: Vec<RowChange>,
    changed_bytes: usize,
    replies: Vec<(Option<ApplyResponder<TypeConfig>>, EntryOutcome)>,
    digests: Vec<(u64, StateDigest)>,
    entries: Vec<Landmark>,
    /// The memberships that entries of this batch replaced.
    replaced_memberships: Vec<StoredMembership>,
}

impl PendingBatch {
    /// # Errors
    /// The entry cannot be decoded or applied. Skipping it would make this node diverge, so the
    /// node stops. Also fails if the entry activates a root key that this node does not have.
    fn apply(
        &mut self,
        codec: &Codec,
        entry: Entry,
        responder: Option<ApplyResponder<TypeConfig>>,
    ) -> io::Result<()> {
        let (index, landmark) = (entry.log_id.index, Landmark::of_entry(&entry));
        let reply = match entry.payload {
            EntryPayload::Normal(proposal) => {
                let applied = apply_command(&mut self.view, codec, index, &proposal)?;
                for RowChange { key, value } in &applied.changes {
                    self.changed_bytes += key.len() + value.as_ref().map_or(0, Vec::len);
                }
                self.changes.extend(applied.changes);
                EntryOutcome(Some(applied.outcome))
            }
            EntryPayload::Blank => self.advance_to(index),
            EntryPayload::Membership(membership) => {
                let new = StoredMembership::new(Some(entry.log_id), membership);
                self.replaced_memberships
                    .push(std::mem::replace(&mut self.position.membership, new));
                self.advance_to(index)
            }
        };
        self.position.last_log_id = Some(entry.log_id);
        self.replies.push((responder, reply));
        self.entries.push(landmark);
        self.digests.push((index, self.view.digest()));
        // If this fails, the entry is still written: the next start needs its wrapped root keys.
        Ok(codec.switch_root_key(self.view.wrapped_root_keys())?)
    }

    /// Advances the View past an entry that has no command. After an election, read barriers wait
    /// for the View to reach the new leader's blank entry.
    fn advance_to(&mut self, index: u64) -> EntryOutcome {
        self.view = self.view.with_applied_index(index);
        EntryOutcome(None)
    }

    fn is_full(&self) -> bool {
        self.replies.len() >= MAX_BATCH_ENTRIES || self.changed_bytes >= MAX_BATCH_BYTES
    }
}

fn apply_command(
    view: &mut View,
    codec: &Codec,
    index: u64,
    proposal: &Proposal,
) -> io::Result<Applied> {
    let unknown = |why: String| {
        io::Error::new(io::ErrorKind::InvalidData, format!("log entry {index}: {why}"))
    };
    let mut apply = |command: &Command| {
        keystead_state_machine::apply(view, index, command)
            .map_err(|error| unknown(error.to_string()))
    };
    if let Some(command) = codec.own_commands.take(proposal) {
        return apply(&command);
    }
    let plain = codec.decrypt_command(&proposal.id, &proposal.sealed)?;
    apply(&Command::decode(Bytes::from(plain)).map_err(|error| unknown(error.to_string()))?)
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        self.health.check()?;
        Ok((self.position.last_log_id, self.position.membership.clone()))
    }

    async fn apply<Entries>(&mut self, mut entries: Entries) -> io::Result<()>
    where
        Entries: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + Send,
    {
        let _in_use = Arc::clone(&self.replace_lock).read_owned().await;
        let mut pending = self.new_batch();
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            if let Err(error) = pending.apply(&self.codec, entry, responder) {
                // Write the entries that were applied so far, and respond to their proposers.
                self.finish_batch(pending)?;
                self.unwritten.write()?;
                return Err(self.health.fail("applying the log", error));
            }
            if pending.is_full() {
                self.finish_batch(pending)?;
                pending = self.new_batch();
            }
        }
        self.finish_batch(pending)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let replace_lock = Some(Arc::clone(&self.replace_lock).read_owned().await);
        // The log is purged only up to a snapshot, so never beyond the stored rows. A failure
        // stops the node, which then purges nothing.
        let _ = self.unwritten.write();
        // View and position are taken together, so that the metadata matches the contents.
        SnapshotBuilder {
            replace_lock,
            view: self.publisher.view(),
            position: self.position.clone(),
            codec: self.codec.clone(),
            snapshots: Arc::clone(&self.snapshots),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> io::Result<()> {
        self.health.check()?;
        let _in_use = Arc::clone(&self.replace_lock).read_owned().await;
        // Rows that still waited would later overwrite the snapshot's.
        self.unwritten.write()?;
        let installation = install::Installation {
            store: Arc::clone(&self.store),
            codec: self.codec.clone(),
            health: self.health.clone(),
            snapshots: Arc::clone(&self.snapshots),
            meta: meta.clone(),
        };
        let blocks = self.store.is_blocking();
        let view = run_maybe_blocking(blocks, move || installation.run(&snapshot)).await?;
        metrics::counter!("keystead_raft_snapshots_installed_total").increment(1);
        let mut batch = Batch::default();
        self.removed_members.record_removals(
            &mut batch,
            &self.position.membership,
            &meta.last_membership,
        );
        self.history.record(&mut batch, meta.last_log_id.map(Landmark::of_log_id).as_slice());
        self.health.run_critical("writing who has left", || self.store.write(batch))?;
        self.position = AppliedPosition {
            last_log_id: meta.last_log_id,
            membership: meta.last_membership.clone(),
        };
        self.publisher.replace(view, self.position.last_log_id);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot<SnapshotData>>> {
        self.health.check()?;
        Ok(self.snapshots.current())
    }
}

/// Builds a snapshot of the state as it was when the builder was created.
pub(crate) struct SnapshotBuilder {
    /// Blocks repairs, so that a snapshot of the old state cannot overwrite the repaired one.
    replace_lock: Option<OwnedRwLockReadGuard<()>>,
    view: Arc<View>,
    position: AppliedPosition,
    codec: Codec,
    snapshots: Arc<SnapshotStore>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot<SnapshotData>> {
        let (view, codec) = (Arc::clone(&self.view), self.codec.clone());
        let snapshots = Arc::clone(&self.snapshots);
        let (meta, _in_use) = (self.position.snapshot_meta(), self.replace_lock.take());
        let blocks = snapshots.is_blocking();
        let write = move || {
            keystead_background::hurry_after(SNAPSHOT_PATIENCE);
            snapshot::write(&snapshots, meta, &view, &codec)
                .or_else(|error| snapshots.keep_if_damaged(error))
        };
        run_maybe_blocking(blocks, || keystead_background::in_slices(write)).await
    }
}
