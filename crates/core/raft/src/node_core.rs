//! The state that all parts of a running node share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use keystead_crypto::region::ReceiverKeys;
use keystead_state_machine::View;
use keystead_types::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant as _, Raft, ServerState};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::codec::Codec;
use crate::disk::DiskGuard;
use crate::election::election_grace::ElectionGrace;
use crate::election::leader_contact::{FailedCalls, LeaderCheck};
use crate::healer::Healer;
use crate::health::Health;
use crate::history::divergence::Divergence;
use crate::history::fork_claims::ForkClaims;
use crate::history::landmarks::History;
use crate::history::rollback_state::{AckTable, RollbackGuard};
use crate::history::service_record::ServiceRecord;
use crate::latencies::Latencies;
use crate::log::LogStore;
use crate::machine::{Machine, SnapshotStore, StateReplacer, ViewPublisher};
use crate::membership::copies::CopyVerdicts;
use crate::membership::member::Member;
use crate::membership::removed_members::RemovedMembers;
use crate::peer::ClusterIdentity;
use crate::peer_cache::PeerCache;
use crate::proposal_queue::ProposalQueue;
use crate::reads::leadership::SettledLeadership;
use crate::reads::read_holds::ReadHolds;
use crate::reads::rounds::RoundQueue;
use crate::reads::sole_member::{has_applied, is_sole_member};
use crate::requests::Unavailable;
use crate::time::TimeProposer;
use crate::traits::{Clock, DivergedStateStore, Entropy, MemberService, Store};
use crate::types::{StoredMembership, TypeConfig, Vote};

pub(crate) struct Core {
    pub(crate) node_id: NodeId,
    pub(crate) cluster_identity: ClusterIdentity,
    pub(crate) own_member: Member,
    pub(crate) max_cluster_version: u32,
    /// A counter of the CA rotation steps that this node's TLS connections have followed.
    pub(crate) ca_rotation_step: AtomicU64,
    pub(crate) raft: Raft<TypeConfig, Machine>,
    pub(crate) server_metrics: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    pub(crate) codec: Codec,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) view_publisher: Arc<ViewPublisher>,
    pub(crate) removed_members: Arc<RemovedMembers>,
    pub(crate) divergence: Arc<Divergence>,
    pub(crate) state_replacer: StateReplacer,
    pub(crate) diverged_states: Option<Arc<dyn DivergedStateStore>>,
    pub(crate) read_holds: Arc<ReadHolds>,
    pub(crate) service_record: Mutex<ServiceRecord>,
    /// By `Clock::boottime`.
    pub(crate) started_at: Instant,
    pub(crate) vote_at_start: Option<Vote>,
    pub(crate) health: Health,
    pub(crate) healer: Healer,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) disk: DiskGuard,
    pub(crate) peers: Arc<PeerCache>,
    pub(crate) latencies: Arc<Latencies>,
    pub(crate) election_grace: Arc<ElectionGrace>,
    /// Whether this node sends no heartbeats or entries for now: see `crate::election::quorum_loss`.
    pub(crate) is_leader_paused: Arc<AtomicBool>,
    /// How long a member may take to answer a call that needs no disk.
    pub(crate) call_timeout: Duration,
    pub(crate) time: TimeProposer,
    /// Requests of this node that wait for a View.
    pub(crate) view_rounds: Arc<RoundQueue<Arc<View>>>,
    /// Requests from any member that wait for this node, as the leader, to confirm a read index.
    pub(crate) read_index_rounds: Arc<RoundQueue<u64>>,
    pub(crate) settled_leadership: SettledLeadership,
    pub(crate) proposals: ProposalQueue,
    /// A random number of this process, from which the ids of its tenures are derived.
    pub(crate) tenure_seed: OnceLock<u64>,
    pub(crate) propose_timeout: Duration,
    /// Held from the check of an operator's membership change until its end.
    pub(crate) membership_change_lock: tokio::sync::Mutex<()>,
    pub(crate) stopping: AtomicBool,
    /// Whether a leader's entries or heartbeats have arrived since the start.
    pub(crate) was_reached: AtomicBool,
    /// The log index that each member has acknowledged.
    pub(crate) acked_indexes: AckTable,
    pub(crate) rollback_guard: RollbackGuard,
    pub(crate) history: Arc<History>,
    /// Starts the next comparison of histories early.
    pub(crate) fork_suspected: Notify,
    pub(crate) fork_claims: ForkClaims,
    pub(crate) copies: CopyVerdicts,
    pub(crate) leader_check: LeaderCheck,
    pub(crate) failed_calls: FailedCalls,
    pub(crate) store: Arc<dyn Store>,
    pub(crate) log: LogStore,
    /// The one-time keys for decrypting the message that carries the next root key.
    pub(crate) root_key_receiver: Mutex<Option<ReceiverKeys>>,
    pub(crate) member_service: OnceLock<MemberService>,
    pub(crate) health_service: OnceLock<MemberService>,
}

impl Core {
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// Returns why this node serves no requests until an operator acts, if it does not.
    pub(crate) fn out_of_service(&self) -> Option<Unavailable> {
        if self.rollback_guard.fork().is_some() {
            return Some(Unavailable::Forked);
        }
        self.divergence.has_diverged().then_some(Unavailable::Diverged)
    }

    /// Returns the effective membership of this node.
    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        Arc::clone(&self.server_metrics.borrow_watched().membership_config)
    }

    /// Whether a majority of the voters remains if the `absent` members are down.
    pub(crate) fn has_majority_without(&self, absent: &[NodeId]) -> bool {
        let membership = self.membership();
        let is_there = |id: &&u64| !absent.contains(&NodeId(**id));
        let mut sets = membership.membership().get_joint_config().iter();
        sets.all(|voters| 2 * voters.iter().filter(is_there).count() > voters.len())
    }

    /// Returns the leader, as far as this node knows.
    pub(crate) fn leader(&self) -> Option<(NodeId, Member)> {
        self.read_leader(|id, member| (id, member.clone()))
    }

    pub(crate) fn read_leader<T>(&self, read: impl FnOnce(NodeId, &Member) -> T) -> Option<T> {
        let server_metrics = self.server_metrics.borrow_watched();
        let id = server_metrics.current_leader?;
        if id == self.node_id.0 && server_metrics.state != ServerState::Leader {
            return None;
        }
        let member = server_metrics.membership_config.membership().get_node(&id)?;
        Some(read(NodeId(id), member))
    }

    /// Whether this node leads, as far as it knows.
    pub(crate) fn is_leader(&self) -> bool {
        self.server_metrics.borrow_watched().state == ServerState::Leader
    }

    /// Whether no leader has contacted this node for `duration`.
    pub(crate) async fn is_leader_silent_for(&self, duration: Duration) -> bool {
        // Openraft updates the vote's timestamp at every heartbeat of a leader.
        let heard = self.raft.with_raft_state(|state| state.vote_last_modified()).await;
        heard.is_ok_and(|heard| heard.is_none_or(|at| at.elapsed() >= duration))
    }

    /// Returns the current View if a read needs no round, because this node leads and has no other
    /// member. It has then applied everything that was acknowledged or read. The reasons:
    ///
    /// - `Node::start` has applied everything that was acknowledged before the restart.
    /// - Another node can lead or apply entries only after this node has committed a membership with it.
    ///   This node sees that membership before the commit, and then returns `None` here.
    pub(crate) fn view_of_sole_member(&self) -> Option<Arc<View>> {
        if self.is_stopping() || self.health.failure().is_some() {
            return None;
        }
        let server_metrics = self.server_metrics.borrow_watched();
        let membership = &server_metrics.membership_config;
        if server_metrics.state != ServerState::Leader || !is_sole_member(self.node_id, membership)
        {
            return None;
        }
        Some(self.view_publisher.view())
            .filter(|view| has_applied(membership, view.applied_index()))
    }

    /// Whether this node is the leader and the only voter.
    pub(crate) fn leads_as_sole_voter(&self) -> bool {
        if self.is_stopping() || self.health.failure().is_some() {
            return false;
        }
        let server_metrics = self.server_metrics.borrow_watched();
        let alone =
            match server_metrics.membership_config.membership().get_joint_config().as_slice() {
                [voters] => voters.len() == 1 && voters.contains(&self.node_id.0),
                _ => false,
            };
        alone && server_metrics.state == ServerState::Leader
    }

    /// On the leader, returns an index that includes everything acknowledged before this call.
    pub(crate) async fn read_index(&self, deadline: Instant) -> Result<u64, Unavailable> {
        if self.rollback_guard.fork().is_some() {
            return Err(Unavailable::Forked);
        }
        match self.view_of_sole_member() {
            Some(view) => Ok(view.applied_index()),
            None => self.read_index_rounds.wait_for_round(deadline).await,
        }
    }

    /// On the leader, asks the voters for their clocks and logs the skewed ones. Returns how many
    /// milliseconds the replicated clock is ahead of this node's clock, or 0 if a clock is skewed.
    pub(crate) async fn compare_clocks(&self) -> u64 {
        let now = self.clock.boottime();
        self.time.observe(self.replicated_clock(), self.clock.test_offset_ms(), now);
        let offset = metrics::gauge!("keystead_raft_clock_offset_seconds");
        if !self.is_leader() || self.is_stopping() {
            offset.set(0);
            return 0;
        }
        // Ignore the index. The heartbeats that confirm it also collect the voters' clocks.
        let _ = self.read_index(self.clock.monotonic() + Duration::from_secs(1)).await;
        let membership = self.membership();
        let mut greatest_ms = 0;
        for voters in membership.membership().get_joint_config() {
            for (id, off) in self.time.skewed_clocks(voters, self.clock.boottime()) {
                greatest_ms = off.max(greatest_ms);
                metrics::gauge!("keystead_raft_clock_offset_ms", "node" => id.to_string())
                    .set(off as f64);
                tracing::error!(
                    node = %id, off_ms = off,
                    "the clock of a node is wrong: check its time synchronisation"
                );
            }
        }
        offset.set(Duration::from_millis(greatest_ms));
        let time = self.view_publisher.view().clock().0.saturating_sub(self.clock.test_offset_ms());
        if greatest_ms == 0 { time.saturating_sub(self.clock.unix_millis().0) } else { 0 }
    }
}
