//! A simulated host: a disk, a clock, an address, and the node that runs on the host.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use fastrand::Rng;
use futures::FutureExt;
use futures::future::Shared;
use keystead_raft::traits::{Clock, Store};
use keystead_raft::{
    Member, Node, NodeMetadata, NodeOptions, Role, SimStore, SnapshotStore, StartError,
};
use keystead_types::{Incarnation, NodeId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::clock::HostClock;
use super::commands::{PROPOSE_TIMEOUT, SimulatedRegion, timings};
use super::derive_seed;
use super::disk::Disk;
use super::image::DiskImage;
use super::network::{BootId, HostId, Network};
use super::transport::{SimTransport, host_address};

pub(super) struct Host {
    pub(super) id: HostId,
    pub(super) clock: HostClock,
    cluster: Arc<SimulatedRegion>,
    network: Arc<Network>,
    next_boot_id: Arc<AtomicU64>,
    state: Mutex<State>,
}

struct State {
    rng: Rng,
    node_id: NodeId,
    incarnation: Incarnation,
    disk: Arc<Disk>,
    snapshots: Option<SnapshotStore>,
    running: Option<(RunningNode, oneshot::Sender<()>)>,
    // A task is starting the node, so no other task may start it.
    starting: bool,
    // The disk's next sync was set to fail.
    has_sync_fault: bool,
    // The disk has lost synced writes, and no node has started on it since.
    disk_damaged: bool,
}

/// A node between one start and the next crash.
#[derive(Clone)]
pub(super) struct RunningNode {
    pub(super) node: Arc<Node>,
    pub(super) boot_id: BootId,
    // Resolves when the host drops the sender, which it does when the node crashes.
    crashed: Shared<oneshot::Receiver<()>>,
}

impl RunningNode {
    /// Awaits `call`. Returns `None` if the node crashes first.
    pub(super) async fn unless_crashed<T>(&self, call: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            _ = self.crashed.clone() => None,
            answer = call => Some(answer),
        }
    }

    pub(super) fn is_leader(&self) -> bool {
        self.node.status().role == Role::Leader
    }
}

impl Host {
    pub(super) fn new(
        id: HostId,
        seed: u64,
        sim_start: Instant,
        cluster: Arc<SimulatedRegion>,
        network: Arc<Network>,
        next_boot_id: Arc<AtomicU64>,
    ) -> Self {
        let mut rng = Rng::with_seed(derive_seed(seed, &[u64::MAX, id as u64]));
        let (node_id, disk) = (NodeId(rng.u64(1..)), empty_disk(&mut rng));
        let (snapshots, running, starting) = (None, None, false);
        let (has_sync_fault, damaged) = (false, false);
        let state = State {
            rng,
            node_id,
            incarnation: Incarnation::FIRST,
            disk,
            snapshots,
            running,
            starting,
            has_sync_fault,
            disk_damaged: damaged,
        };
        let (clock, state) = (HostClock::new(sim_start), Mutex::new(state));
        Self { id, clock, cluster, network, next_boot_id, state }
    }

    pub(super) fn member(&self) -> Member {
        Member { name: format!("kms-{}", self.id), address: host_address(self.id) }
    }

    pub(super) fn node_id(&self) -> NodeId {
        self.lock().node_id
    }

    pub(super) fn incarnation(&self) -> Incarnation {
        self.lock().incarnation
    }

    /// Makes all that was written durable, as a node does that stops in order.
    pub(super) fn sync_disk(&self) {
        // It fails only after an injected fault.
        let _ = self.lock().disk.sync();
    }

    /// Slows each sync down, until the next crash.
    pub(super) fn set_extra_sync_ms(&self, milliseconds: u64) {
        self.lock().disk.set_extra_sync_ms(milliseconds);
    }

    pub(super) fn disk(&self) -> Arc<Disk> {
        Arc::clone(&self.lock().disk)
    }

    pub(super) fn running_node(&self) -> Option<RunningNode> {
        self.lock().running.as_ref().map(|(running, _)| running.clone())
    }

    /// Starts the node from the disk's contents, unless it is already running or starting.
    ///
    /// # Errors
    /// The node cannot start. That is a bug unless the disk was damaged.
    pub(super) async fn start(&self) -> Result<Option<RunningNode>, StartError> {
        let boot_id = self.next_boot_id.fetch_add(1, Ordering::Relaxed);
        let options = {
            let mut state = self.lock();
            if state.running.is_some() || std::mem::replace(&mut state.starting, true) {
                return Ok(None);
            }
            let snapshots = state.snapshots.as_ref().map(SnapshotStore::after_crash);
            self.node_options(&state, boot_id, snapshots.unwrap_or_else(SnapshotStore::in_memory))
        };
        self.network.begin_boot(self.id, boot_id, options.metadata.incarnation);
        let started = Node::start(options).await;
        let mut state = self.lock();
        state.starting = false;
        let node = Arc::new(started?);
        state.disk_damaged = false;
        if let Some(options) = self.cluster.healing.get() {
            node.enable_healing(options.clone());
        }
        self.network.listen(self.id, node.peer_request_handler());
        let (end, crashed) = oneshot::channel();
        let running = RunningNode { node, boot_id, crashed: crashed.shared() };
        state.running = Some((running.clone(), end));
        Ok(Some(running))
    }

    /// Simulates a power failure. Returns the node that was running, if any.
    pub(super) fn crash(&self) -> Option<RunningNode> {
        self.crash_node(false)
    }

    /// Kills the node and drops some of the disk's most recently synced writes.
    pub(super) fn damage_disk(&self) -> Option<RunningNode> {
        self.crash_node(true)
    }

    fn crash_node(&self, damaged: bool) -> Option<RunningNode> {
        let mut state = self.lock();
        let (ended, _end) = state.running.take()?;
        let disk = Arc::clone(&state.disk);
        let rng = &mut state.rng;
        let survived = if damaged { disk.after_damage(rng) } else { disk.after_crash(rng) };
        state.disk_damaged |= damaged;
        state.snapshots = Some(ended.node.snapshots_after_crash());
        state.disk = Arc::new(Disk::new(survived, state.rng.fork()));
        state.has_sync_fault = false;
        self.network.end_boot(self.id);
        // The node is already cut off from the disk and the network; this only ends its tasks.
        let node = Arc::clone(&ended.node);
        tokio::spawn(async move { node.shutdown().await });
        Some(ended)
    }

    /// Crashes the node and erases the disk, so that the next node has a new id. Returns `false`,
    /// and erases nothing, while a node is starting.
    pub(super) fn lose_disk(&self) -> bool {
        self.crash();
        let mut state = self.lock();
        if state.starting {
            return false;
        }
        state.node_id = NodeId(state.rng.u64(1..));
        state.disk = empty_disk(&mut state.rng);
        state.snapshots = None;
        state.disk_damaged = false;
        true
    }

    pub(super) fn take_image(&self) -> DiskImage {
        let state = self.lock();
        let snapshots = match &state.running {
            Some((running, _)) => Some(running.node.snapshots_after_crash()),
            None => state.snapshots.as_ref().map(SnapshotStore::after_crash),
        };
        let (metadata, keyring) = (self.metadata(&state), Arc::clone(&self.cluster.keyring));
        DiskImage { metadata, keyring, store: state.disk.contents(), snapshots }
    }

    /// Replaces the disk by an image of it. Returns `false`, and does nothing, while a node is
    /// running or starting.
    pub(super) fn put_back(&self, image: &DiskImage) -> bool {
        let mut state = self.lock();
        if state.starting || state.running.is_some() {
            return false;
        }
        state.disk = Arc::new(Disk::new(image.store.after_crash(0), state.rng.fork()));
        (state.node_id, state.incarnation) = (image.metadata.node_id, image.metadata.incarnation);
        state.snapshots = image.snapshots.as_ref().map(SnapshotStore::after_crash);
        true
    }

    /// Makes the disk's next sync fail. The node is then expected to stop itself. Does nothing and
    /// returns `false` if no node is running: the failure would hit the next node, much later.
    pub(super) fn fail_next_sync(&self) -> bool {
        let mut state = self.lock();
        if state.running.is_none() {
            return false;
        }
        state.has_sync_fault = true;
        state.disk.fail_next_sync();
        true
    }

    /// Returns whether the node may have stopped because of an injected sync failure.
    pub(super) fn has_sync_fault(&self) -> bool {
        self.lock().has_sync_fault
    }

    /// Returns whether a node may refuse to start because its disk has lost synced writes.
    pub(super) fn is_disk_damaged(&self) -> bool {
        self.lock().disk_damaged
    }

    fn metadata(&self, state: &State) -> NodeMetadata {
        NodeMetadata {
            cluster_id: self.cluster.cluster_id,
            node_id: state.node_id,
            region: self.cluster.region.clone(),
            wrapped_root_keys: Vec::new(),
            incarnation: state.incarnation,
        }
    }

    fn node_options(
        &self,
        state: &State,
        boot_id: BootId,
        snapshots: SnapshotStore,
    ) -> NodeOptions {
        let store: Arc<dyn Store> = Arc::<Disk>::clone(&state.disk);
        let keyring = Arc::clone(&self.cluster.keyring);
        let alone = NodeOptions::single_node(self.metadata(state), store, snapshots, keyring);
        let clock: Arc<dyn Clock> = Arc::new(self.clock.clone());
        let transport = SimTransport {
            network: Arc::clone(&self.network),
            from: (self.id, boot_id),
            node_id: state.node_id,
        };
        NodeOptions {
            transport: Arc::new(transport),
            member: self.member(),
            clock,
            timings: timings(),
            propose_timeout: PROPOSE_TIMEOUT,
            ..alone
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

fn empty_disk(rng: &mut Rng) -> Arc<Disk> {
    Arc::new(Disk::new(SimStore::new(), rng.fork()))
}

/// Returns the reason why a node has stopped itself, if it has.
pub(super) fn stop_reason(running: &RunningNode) -> Option<String> {
    running.node.wait_for_failure().now_or_never()
}
