//! The status that a node reports about itself and the other members.

use std::time::Duration;

use keystead_types::{Incarnation, NodeId};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;

use crate::healing::HUNG_DISK_AFTER;
use crate::history::divergence::Comparison;
use crate::history::fork::Fork;
use crate::membership::member::Member;
use crate::node::Node;
use crate::peer::ClusterIdentity;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Learner,
    Follower,
    Candidate,
    Leader,
    Stopping,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub node_id: NodeId,
    pub cluster_identity: ClusterIdentity,
    pub role: Role,
    pub term: u64,
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    pub last_log_index: Option<u64>,
    pub applied_index: Option<u64>,
    /// The last log index of the current snapshot, and the digest of its plaintext records.
    /// Snapshots at the same index have the same digest on every member.
    pub snapshot: Option<(u64, [u8; 32])>,
    pub purged_index: Option<u64>,
    /// Why the node failed, if it has.
    pub failure: Option<String>,
    /// Whether mutations are rejected because the disk is full.
    pub disk_full: bool,
    /// The log index at which the node found that its state differs from the majority's.
    pub diverged_at: Option<u64>,
    /// Set once the node knows that members have different histories.
    pub fork: Option<Fork>,
    /// The other incarnations of this cluster whose nodes this node has met lately.
    pub other_incarnations: Vec<Incarnation>,
    pub last_state_comparison: Option<Comparison>,
    /// All members, this node among them.
    pub members: Vec<MemberStatus>,
}

/// The status of a member, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    pub id: NodeId,
    pub member: Member,
    pub is_voter: bool,
    /// The index up to which the member's log matches the leader's. Known only on the leader.
    pub matched_index: Option<u64>,
    /// Whether the member responded within `LIVENESS_WINDOW`. Known only on the leader.
    pub is_reachable: Option<bool>,
}

impl Node {
    pub fn status(&self) -> Status {
        let core = &self.core;
        let members = self.members();
        // Raft reports nothing new while it waits to store its vote for the next leader.
        let is_deposed = core.is_leader()
            && self.pending_sync_time() >= HUNG_DISK_AFTER
            && core.log.vote().is_some_and(|vote| vote.leader_id.node_id != core.node_id.0);
        let watch = core.raft.metrics();
        let metrics = watch.borrow_watched();
        Status {
            node_id: core.node_id,
            cluster_identity: core.cluster_identity,
            role: match metrics.state {
                ServerState::Learner => Role::Learner,
                ServerState::Follower => Role::Follower,
                ServerState::Candidate => Role::Candidate,
                ServerState::Leader if is_deposed => Role::Follower,
                ServerState::Leader => Role::Leader,
                ServerState::Shutdown => Role::Stopping,
            },
            term: metrics.current_term,
            leader: metrics.current_leader.filter(|_| !is_deposed).map(NodeId),
            last_log_index: metrics.last_log_index,
            applied_index: core.view_publisher.applied_index(),
            snapshot: core.snapshots.current_digest(),
            purged_index: metrics.purged.map(|log_id| log_id.index),
            failure: core.health.failure().map(|reason| reason.to_string()),
            disk_full: core.disk.is_full(core.clock.monotonic()),
            diverged_at: core.divergence.mark().map(|mark| mark.index),
            fork: self.fork().cloned(),
            other_incarnations: self.transport.other_incarnations(),
            last_state_comparison: core.divergence.last_comparison.load().as_deref().cloned(),
            members,
        }
    }

    /// Returns how long the log's current sync has taken so far, or zero if there is none.
    pub fn pending_sync_time(&self) -> Duration {
        let since = self.core.latencies.syncing_since();
        since.map_or(Duration::ZERO, |since| self.core.clock.monotonic().duration_since(since))
    }

    /// Returns the evidence, if this node knows that members have different histories.
    pub fn fork(&self) -> Option<&Fork> {
        self.core.rollback_guard.fork()
    }

    /// Whether this node serves no requests until an operator acts.
    pub fn is_out_of_service(&self) -> bool {
        self.core.out_of_service().is_some()
    }

    /// Returns all members. Unlike `status`, this never waits for a disk.
    pub fn members(&self) -> Vec<MemberStatus> {
        let membership = self.core.membership();
        let leads = self.core.is_leader();
        let status = |(id, member): (&u64, &Member)| MemberStatus {
            id: NodeId(*id),
            member: member.clone(),
            is_voter: membership.voter_ids().any(|voter| voter == *id),
            matched_index: leads.then(|| self.core.matched_index(NodeId(*id))).flatten(),
            is_reachable: leads.then(|| self.core.is_alive(*id)),
        };
        membership.membership().nodes().map(status).collect()
    }
}
