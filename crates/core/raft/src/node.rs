//! One member of a Region's cluster.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{TaskHandle, spawn_for_request};
use keystead_crypto::keyring::RootKey;
use keystead_crypto::seal::WrappedRootKey;
use keystead_state_machine::{Command, Outcome, View};
use keystead_types::{ClusterId, NodeId, UnixMillis};
use openraft::Raft;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::advice::{advise_if_damaged, is_damage};
use crate::background;
use crate::blocking::run_maybe_blocking;
use crate::codec::Codec;
use crate::election::election_grace::ElectionGrace;
use crate::election::leader_contact::{FailedCalls, LeaderCheck};
use crate::erase::{self, EraseError};
use crate::healer::Healer;
use crate::health::Health;
use crate::history::disk_verdict::{DiskVerdict, RolledBack};
use crate::history::divergence::Divergence;
use crate::history::fork_claims::ForkClaims;
use crate::history::rollback_state::{AckTable, RollbackGuard};
use crate::inbox::Inbox;
use crate::latencies::Latencies;
use crate::log::LogStore;
use crate::machine::{Machine, MachineDropSignal};
use crate::membership::copies::CopyVerdicts;
use crate::membership::member::Member;
use crate::network::{NetworkFactory, WatchedMembership};
use crate::node_core::Core;
use crate::options::{NodeOptions, ReadConsistency};
use crate::peer_cache::PeerCache;
use crate::proposal_queue::ProposalQueue;
use crate::reads::leadership::SettledLeadership;
use crate::reads::rounds::RoundQueue;
use crate::requests::{MemberInfo, MembershipStatus, ProposeError, Unavailable};
use crate::runtime::supervise_tasks_of;
use crate::time::TimeProposer;
use crate::traits::{Clock, ConnectionPurpose, Store, Transport};
use crate::types::TypeConfig;

const REACHABILITY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a cluster's only voter may take to apply its log when it starts.
const LOG_REPLAY_TIMEOUT: Duration = Duration::from_secs(300);
/// How long the first election may take.
const INITIALISE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a shutdown waits for entries that are being applied.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("the stored log or state cannot be read")]
    Storage(#[from] io::Error),
    #[error("the state belongs to cluster {found}, the data directory to {expected}")]
    StateOfOtherCluster { found: ClusterId, expected: ClusterId },
    /// An earlier run has found that.
    #[error("{0}")]
    RolledBack(RolledBack),
    #[error("the timings cannot be used: {0}")]
    InvalidTimings(String),
    /// Raft did not start or did not recover.
    #[error("consensus cannot start: {0}")]
    Raft(String),
}

impl StartError {
    /// Whether stored data is damaged or missing. A rollback is no damage.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Storage(error) if is_damage(error))
    }
}

#[derive(Debug, thiserror::Error)]
pub enum InitialiseError {
    #[error("the node is a member of a cluster already")]
    AlreadyInitialised,
    #[error("the new cluster has no leader")]
    NoLeader(#[from] Unavailable),
    /// Raft rejected the initialisation or has stopped.
    #[error("the cluster cannot be initialised: {0}")]
    Raft(String),
}

pub struct Node {
    pub(crate) core: Arc<Core>,
    pub(crate) transport: Arc<dyn Transport>,
    read_consistency: ReadConsistency,
    /// Dropping these cancels the tasks, which would otherwise keep `Core` alive.
    tasks: Vec<TaskHandle>,
    state_machine_stop_signal: Mutex<Option<MachineDropSignal>>,
}

impl Node {
    /// Loads the log and the state from the store, and starts taking part in the cluster.
    ///
    /// A sole voter has applied its whole log when this returns. Any other node catches up from its
    /// peers afterwards; [`Node::barrier`] waits for that.
    pub fn start(options: NodeOptions) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let NodeOptions { metadata: format, store, keyring, clock, transport, .. } = options;
            let rollback_guard = restore_verdict(&*store)?;
            let health = Health::new();
            let codec = Codec::new(keyring, format.cluster_id);
            let config = options.timings.to_raft_config(format.cluster_id);
            let config = config.map_err(|error| StartError::InvalidTimings(error.to_string()))?;
            let snapshots = Arc::new(options.snapshots);

            let (machine, ended) = Machine::open(
                Arc::clone(&store),
                codec.clone(),
                health.clone(),
                Arc::clone(&snapshots),
            )
            .await
            .map_err(advise_if_damaged)?;
            let (publisher, removed_members) = (machine.publisher(), machine.removed_members());
            check_cluster_id(&publisher.view(), format.cluster_id)?;
            let latencies = Arc::new(Latencies::default());
            let election_grace =
                Arc::new(ElectionGrace::new(options.timings.clone(), Arc::clone(&latencies)));
            let log = open_log(&store, &health, &clock, Arc::clone(&election_grace)).await;
            let log = log.map_err(advise_if_damaged)?;
            snapshots.discard_if_before(log.purged_index().unwrap_or_default())?;

            let (replacer, history) = (machine.replacer(), machine.history());
            let divergence =
                Arc::new(Divergence::load(Arc::clone(&store)).map_err(advise_if_damaged)?);
            let membership = WatchedMembership::default();
            let peers = Arc::new(PeerCache::new(Arc::clone(&transport)));
            let is_leader_paused = Arc::default();
            let failed_snapshot_sends = watch::Sender::default();
            let network = NetworkFactory {
                transport: Arc::clone(&transport),
                peers: Arc::clone(&peers),
                divergence: Arc::clone(&divergence),
                membership: Arc::clone(&membership),
                election_grace: Arc::clone(&election_grace),
                is_leader_paused: Arc::clone(&is_leader_paused),
                failed_snapshot_sends: failed_snapshot_sends.clone(),
            };
            let starting =
                Raft::new(format.node_id.0, Arc::new(config), network, log.clone(), machine);
            let started = supervise_tasks_of(starting, health.clone()).await;
            let raft = started.map_err(|error| StartError::Raft(error.to_string()))?;
            membership.get_or_init(|| raft.server_metrics());
            // Elections stay off until other members confirm that this disk was not rolled back.
            raft.runtime_config().elect(false);
            replay_log_if_sole_voter(&raft, format.node_id).await?;

            let (proposals, waiting_proposals) = ProposalQueue::new();
            let core = Arc::new(Core {
                node_id: format.node_id,
                cluster_identity: format.cluster_identity(),
                own_member: options.member,
                max_cluster_version: options.max_cluster_version,
                tenure_seed: OnceLock::new(),
                ca_rotation_step: AtomicU64::new(0),
                server_metrics: raft.server_metrics(),
                raft,
                codec,
                snapshots,
                view_publisher: publisher,
                removed_members,
                divergence,
                state_replacer: replacer,
                diverged_states: options.diverged_states,
                read_holds: Arc::default(),
                service_record: Mutex::default(),
                started_at: clock.boottime(),
                vote_at_start: log.vote(),
                health,
                healer: Healer::default(),
                clock,
                entropy: options.entropy,
                disk: options.disk_guard,
                peers,
                latencies,
                election_grace,
                is_leader_paused,
                call_timeout: options.timings.call_timeout(),
                time: TimeProposer::default(),
                view_rounds: Arc::new(RoundQueue::new()),
                read_index_rounds: Arc::new(RoundQueue::new()),
                settled_leadership: SettledLeadership::default(),
                proposals,
                propose_timeout: options.propose_timeout,
                membership_change_lock: tokio::sync::Mutex::default(),
                stopping: AtomicBool::new(false),
                was_reached: AtomicBool::new(false),
                acked_indexes: AckTable::load(Arc::clone(&store))?,
                rollback_guard,
                history,
                fork_suspected: Notify::new(),
                failed_calls: FailedCalls::default(),
                fork_claims: ForkClaims::default(),
                copies: CopyVerdicts::default(),
                leader_check: LeaderCheck::default(),
                store,
                log,
                root_key_receiver: Mutex::default(),
                member_service: OnceLock::new(),
                health_service: OnceLock::new(),
            });
            let tasks = background::spawn(
                &core,
                waiting_proposals,
                failed_snapshot_sends.subscribe(),
                &options.timings,
            );
            let read_consistency = options.read_consistency;
            let state_machine_stop_signal = Mutex::new(Some(ended));
            Ok(Self { core, transport, read_consistency, tasks, state_machine_stop_signal })
        })
    }

    /// Makes this node the only member of a new cluster. Call this once per cluster, on one node
    /// that has never been a member of any cluster.
    pub fn initialise(&self) -> BoxFuture<'_, Result<(), InitialiseError>> {
        Box::pin(async move {
            let members = BTreeMap::from([(self.core.node_id.0, self.core.own_member.clone())]);
            match self.core.raft.initialize(members).await {
                Ok(()) => {}
                Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                    return Err(InitialiseError::AlreadyInitialised);
                }
                Err(error) => return Err(InitialiseError::Raft(error.to_string())),
            }
            self.barrier(self.core.clock.monotonic() + INITIALISE_TIMEOUT).await?;
            Ok(())
        })
    }

    /// Proposes a command through the current leader and waits until this node has applied it.
    /// Returns the outcome and the log index. From then on, [`Node::view`] includes the command.
    /// The leader sets the command's time.
    ///
    /// # Errors
    /// See [`ProposeError`]. After some errors the command may still take effect.
    pub fn propose(&self, command: Command) -> BoxFuture<'_, Result<(Outcome, u64), ProposeError>> {
        Box::pin(self.core.propose(Box::new(command)))
    }

    /// Returns a View that includes every mutation acknowledged on any node before this call. With
    /// [`ReadConsistency::Bounded`], the View may be out of date by up to the configured duration.
    pub async fn barrier(&self, deadline: Instant) -> Result<Arc<View>, Unavailable> {
        if let ReadConsistency::Bounded(bound) = self.read_consistency
            && self.core.read_holds.is_empty()
            && self.core.out_of_service().is_none()
            && let Some(age) = self.core.view_rounds.confirmation_age(&*self.core.clock)
        {
            if age > bound / 2 {
                self.spawn_barrier(deadline);
            }
            if age <= bound && !self.core.is_stopping() {
                return Ok(self.view());
            }
        }
        self.strict_barrier(deadline).await
    }

    /// Like [`Node::barrier`], but never returns an outdated View, even if reads are `Bounded`.
    pub async fn strict_barrier(&self, deadline: Instant) -> Result<Arc<View>, Unavailable> {
        if !self.core.read_holds.is_empty() {
            Box::pin(self.wait_for_witness(deadline)).await?;
        }
        self.barrier_despite_holds(deadline).await
    }

    async fn wait_for_witness(&self, deadline: Instant) -> Result<(), Unavailable> {
        // Report a missing quorum as that.
        self.barrier_despite_holds(deadline).await?;
        let released = timeout_at(deadline, self.core.read_holds.wait_until_empty()).await;
        released.map_err(|_| Unavailable::AwaitsWitness)
    }

    /// Like [`Node::strict_barrier`], for the caller of [`Node::hold_reads`].
    pub async fn barrier_despite_holds(&self, deadline: Instant) -> Result<Arc<View>, Unavailable> {
        if let Some(reason) = self.core.out_of_service() {
            return Err(reason);
        }
        if let Some(view) = self.core.view_of_sole_member() {
            return Ok(view);
        }
        self.core.view_rounds.wait_for_round(deadline).await
    }

    /// Runs a read barrier in the background, so that later bounded reads need not wait.
    fn spawn_barrier(&self, deadline: Instant) {
        let view_rounds = Arc::clone(&self.core.view_rounds);
        spawn_for_request(async move {
            // A failure is harmless: a request that finds no recent View runs its own barrier.
            let _ = view_rounds.wait_for_round(deadline).await;
        });
    }

    /// Returns the local View. It may lack mutations that another node has acknowledged.
    pub fn view(&self) -> Arc<View> {
        self.core.view_publisher.view()
    }

    #[cfg(any(test, feature = "testkit"))]
    pub async fn panic_in_consensus(&self) {
        let _ = self.core.raft.with_raft_state(|_| panic!("for a test")).await;
    }

    /// Returns the snapshot store as it would be after a power failure.
    #[cfg(any(test, feature = "testkit"))]
    pub fn snapshots_after_crash(&self) -> crate::SnapshotStore {
        self.core.snapshots.after_crash()
    }

    pub fn peer_request_handler(&self) -> Inbox {
        Inbox::new(Arc::clone(&self.core))
    }

    /// Returns whether this node is a voter, a learner or no member, by its latest membership.
    pub fn membership_status(&self) -> MembershipStatus {
        self.core.membership_status(self.core.node_id)
    }

    /// Whether this node leads, or a leader has reached it since its start. A node that only reaches
    /// the leader can serve reads while nothing changes, but it does not count for the majority.
    pub fn was_reached_by_leader(&self) -> bool {
        self.core.was_reached.load(Ordering::Relaxed) || self.core.is_leader()
    }

    /// Whether this node believes that it is the leader. Always false if it is out of service.
    pub fn is_leader(&self) -> bool {
        self.core.is_leader() && self.core.out_of_service().is_none()
    }

    /// Returns the time by this node's own clock.
    pub fn local_time(&self) -> UnixMillis {
        self.core.clock.unix_millis()
    }

    /// Returns the latest time that a majority of the voters' clocks has reached. For the leader.
    pub fn majority_time(&self) -> UnixMillis {
        self.core.majority_time()
    }

    pub fn max_cluster_version(&self) -> u32 {
        self.core.max_cluster_version
    }

    /// Returns the highest cluster version that all members support, including learners. Returns
    /// `None` if this node does not lead, or if a member does not respond.
    pub fn common_cluster_version(&self) -> BoxFuture<'_, Option<u32>> {
        Box::pin(self.core.common_cluster_version())
    }

    /// Asks each member for its [`MemberInfo`]. A member that does not respond gets `None`.
    pub fn member_infos(&self) -> BoxFuture<'_, Vec<(Member, Option<MemberInfo>)>> {
        Box::pin(self.core.member_infos())
    }

    /// Records the step of the CA rotation that this node's TLS certificates have reached.
    pub fn set_ca_rotation_step(&self, step: u64) {
        self.core.ca_rotation_step.store(step, Ordering::Relaxed);
    }

    /// The member that leads, as far as this node knows.
    pub fn leader(&self) -> Option<(NodeId, Member)> {
        self.core.leader()
    }

    pub fn leader_name(&self) -> Option<String> {
        self.core.read_leader(|_, member| member.name.clone())
    }

    /// Whether this node has never been a member of a cluster.
    pub fn has_never_joined(&self) -> bool {
        let watch = self.core.raft.metrics();
        let metrics = watch.borrow_watched();
        metrics.last_log_index.is_none() && metrics.last_applied.is_none()
    }

    /// Triggers a snapshot, however short the log is. Entries in the snapshot are then purged.
    ///
    /// # Errors
    /// The node is stopping or has failed.
    pub fn trigger_snapshot(&self) -> BoxFuture<'_, Result<(), Unavailable>> {
        Box::pin(async move {
            self.core.raft.trigger().snapshot().await.map_err(|_| Unavailable::Stopped)
        })
    }

    /// Erases from this node's disk the data that was deleted up to a log index. Builds a snapshot
    /// that covers the index, purges the log, and rewrites the store. Data that was deleted later
    /// may remain. The call is safe to repeat.
    pub fn erase_through(&self, through: u64) -> BoxFuture<'_, Result<(), EraseError>> {
        Box::pin(erase::erase_through(&self.core, &self.core.log, &self.core.store, through))
    }

    /// Returns the address at which other members reach this node.
    pub fn address(&self) -> &str {
        &self.core.own_member.address
    }

    pub fn id(&self) -> NodeId {
        self.core.node_id
    }

    /// Waits until consensus or the disk has failed permanently, and returns the reason. The
    /// process must then exit. After [`Node::shutdown`], this waits forever.
    pub fn wait_for_failure(&self) -> impl Future<Output = String> + Send + use<> {
        let health = self.core.health.clone();
        let (metrics, mut server_metrics) =
            (self.core.raft.metrics(), self.core.raft.server_metrics());
        let core = Arc::downgrade(&self.core);
        async move {
            let consensus = async {
                // These change rarely, unlike `metrics`, and their channel closes when Raft ends.
                while server_metrics.changed().await.is_ok() {}
                let state = metrics.borrow_watched().running_state.clone();
                match state {
                    Err(openraft::errors::Fatal::Stopped) => std::future::pending().await,
                    Err(fatal) => fatal.to_string(),
                    // Raft reported no error: it was shut down, or it panicked.
                    Ok(()) if core.upgrade().is_none_or(|core| core.is_stopping()) => {
                        std::future::pending().await
                    }
                    Ok(()) => "consensus ended unexpectedly".to_owned(),
                }
            };
            tokio::select! {
                biased;
                reason = health.wait_for_failure() => reason.to_string(),
                reason = consensus => reason,
            }
        }
    }

    /// Sends the next root key and its wrapped copies to every other member. Each member also wraps
    /// the key with the seals that it has open. Returns those copies, and the unreached members.
    pub fn send_next_root_key<'a>(
        &'a self,
        root: &'a RootKey,
        sealed: &'a [WrappedRootKey],
    ) -> BoxFuture<'a, (Vec<WrappedRootKey>, Vec<NodeId>)> {
        Box::pin(self.core.send_next_root_key(root, sealed))
    }

    /// Whether the member with this id responds at the moment.
    pub fn is_reachable(&self, id: NodeId) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let membership = self.core.membership();
            let Some(member) = membership.membership().get_node(&id.0) else { return false };
            let peer = self.core.peers.get(id, member, ConnectionPurpose::Forwarding);
            peer.member_info(REACHABILITY_TIMEOUT).await.is_ok()
        })
    }

    /// Transfers the leadership, if this node leads and another voter can take over.
    pub fn transfer_leadership(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.core.try_transfer_leadership())
    }

    /// Stops consensus, writes everything to disk and closes the store.
    pub fn shutdown(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            if self.core.stopping.swap(true, Ordering::Relaxed) {
                return Ok(());
            }
            self.core.view_rounds.close();
            self.core.read_index_rounds.close();
            self.tasks.iter().for_each(TaskHandle::cancel);
            let stopped = self.core.raft.shutdown().await;
            stopped.map_err(|error| io::Error::other(error.to_string()))?;
            let ended = self.state_machine_stop_signal.lock().take();
            if let Some(ended) = ended {
                ended.wait(SHUTDOWN_TIMEOUT).await;
            }
            let landmarks = self.core.encode_landmarks_of_log().await;
            let (log, store) = (self.core.log.clone(), Arc::clone(&self.core.store));
            let (health, state) = (self.core.health.clone(), self.core.state_replacer.clone());
            run_maybe_blocking(store.is_blocking(), move || {
                log.stop(&landmarks);
                state.write_rows()?;
                health.run_critical("closing the store", || store.close())
            })
            .await
        })
    }
}

/// Applies what an earlier run has found out about this disk.
fn restore_verdict(store: &dyn Store) -> Result<RollbackGuard, StartError> {
    let guard = RollbackGuard::default();
    match DiskVerdict::read(store)? {
        Some(DiskVerdict::RolledBack(verdict)) => return Err(StartError::RolledBack(verdict)),
        Some(DiskVerdict::Forked(fork)) => _ = guard.mark_forked(fork),
        None => {}
    }
    Ok(guard)
}

async fn open_log(
    store: &Arc<dyn Store>,
    health: &Health,
    clock: &Arc<dyn Clock>,
    election_grace: Arc<ElectionGrace>,
) -> io::Result<LogStore> {
    let (blocks, store, health, clock) =
        (store.is_blocking(), Arc::clone(store), health.clone(), Arc::clone(clock));
    run_maybe_blocking(blocks, move || LogStore::open(store, health, clock, election_grace)).await
}

fn check_cluster_id(view: &View, expected: ClusterId) -> Result<(), StartError> {
    match view.cluster_id() {
        Some(found) if found != expected => {
            Err(StartError::StateOfOtherCluster { found, expected })
        }
        _ => Ok(()),
    }
}

/// If this node is the only voter, elects it at once and waits until it has applied its whole log.
/// That is safe, because there is no other leader whose lease would have to expire first.
async fn replay_log_if_sole_voter(
    raft: &Raft<TypeConfig, Machine>,
    node_id: NodeId,
) -> Result<(), StartError> {
    let failed = |error: &dyn std::fmt::Display| StartError::Raft(error.to_string());
    let voters = raft
        .with_raft_state(|state| state.membership_state.effective().voter_ids().collect::<Vec<_>>())
        .await
        .map_err(|error| failed(&error))?;
    if voters != [node_id.0] {
        return Ok(());
    }
    raft.trigger().elect(false).await.map_err(|error| failed(&error))?;
    let recovered = raft.wait_for_recovery(Some(LOG_REPLAY_TIMEOUT)).await;
    recovered.map(|_| ()).map_err(|error| failed(&error))
}
