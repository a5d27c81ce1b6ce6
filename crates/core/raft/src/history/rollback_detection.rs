//! Detects that a node's disk was rolled back, by a machine snapshot or a restored volume.
//!
//! Raft relies on every node remembering which entries it acknowledged. So the members record each
//! other's acknowledged indexes, and a starting node checks its log against those records:
//!
//! 1. Each second, the leader sends these indexes to all members, which store them on disk.
//! 2. A starting node accepts no entries and grants no votes. It asks the others for its own index.
//! 3. If a member reports an index beyond the node's log, the node records that, and never starts
//!    again on this disk.
//! 4. Otherwise the node takes part once the leader or a majority (itself included) has reported.
//!
//! This detects a rollback only if a responding member knows that the lost entries were
//! acknowledged. A member learns that from the leader within a second or two. More recent entries
//! are known only to the leader, or are in a former leader's log. So a starting node also denies
//! its vote to a candidate whose log is shorter than a log that a member reported. This lasts until
//! that member has had time to be elected. The node also does not vote in any term that a member
//! reported, or in an earlier term, because it may have forgotten a vote that it cast there.
//!
//! A majority that is rolled back together may pass this check. `crate::history::history_comparison` finds it
//! when another member appears.
//!
//! A node also detects by itself that its disk lost the last entries while the process was down
//! (`crate::log::ack_watermark`). That local check may miss the loss after a power failure.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use futures::future::{self, BoxFuture};
use keystead_background::{every, idle};
use keystead_types::NodeId;
use openraft::async_runtime::WatchReceiver;
use tokio::time::sleep;

use crate::history::disk_verdict::{DiskVerdict, RolledBack};
use crate::history::evidence::{Clearance, acknowledged_index, find_rollback};
use crate::membership::member::Member;
use crate::node::Node;
use crate::node_core::Core;
use crate::requests::AckReport;
use crate::traits::{ConnectionPurpose, NoAnswer};
use crate::types::{LogId, StoredMembership, Vote, VoteRequest};

const BROADCAST_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long a starting node holds back in elections, so that a member with a longer log can win.
const LONGER_LOG_HEAD_START: Duration = Duration::from_secs(3);
/// How long a seed may take to respond, including the time to connect.
const SEED_TIMEOUT: Duration = Duration::from_secs(2);

impl Node {
    /// Detects a rolled-back disk: asks the `seeds` (configured addresses) which log index this
    /// node had acknowledged. The stored membership is not enough, as it may lack newer members.
    ///
    /// # Errors
    /// The disk was rolled back, and the node has stopped permanently.
    pub fn check_disk_rollback_with_seeds<'a>(
        &'a self,
        seeds: &'a [String],
    ) -> BoxFuture<'a, Result<(), NoAnswer>> {
        Box::pin(async move {
            let others = seeds.iter().filter(|seed| **seed != self.core.own_member.address);
            let asked = others.map(|seed| {
                let peer = self.transport.peer(None, seed, ConnectionPurpose::Forwarding);
                async move { peer.ack_report(SEED_TIMEOUT).await.ok() }
            });
            let reports = future::join_all(asked).await.into_iter().flatten();
            self.core
                .check_rollback(reports.map(|known| known.acked_index).max().unwrap_or_default())
        })
    }
}

impl Core {
    /// Reports the highest index that the member `of` has acknowledged, as far as this node knows.
    pub(crate) async fn ack_report(&self, of: NodeId) -> Result<AckReport, NoAnswer> {
        let term = self.term().await?;
        let live = if self.is_leader() { self.live_acked_index_of(of) } else { 0 };
        let acknowledged = live.max(self.acked_indexes.index_of(of));
        let membership = self.effective_membership().await?;
        Ok(AckReport {
            acked_index: acknowledged,
            term,
            last_log_id: self.log.last_log_id(),
            membership,
        })
    }

    /// On the leader, returns the highest committed index that the member `id` has on its disk.
    fn live_acked_index_of(&self, id: NodeId) -> u64 {
        let watch = self.raft.metrics();
        let metrics = watch.borrow_watched();
        let progress = metrics.replication.as_ref().and_then(|all| all.get(&id.0)?.as_ref());
        let flushed = progress.map_or(0, |log_id| log_id.index);
        acknowledged_index(flushed, self.view_publisher.applied_index().unwrap_or_default())
    }

    /// Reads the membership from Raft's state, because the metrics may lag behind the disk.
    pub(crate) async fn effective_membership(&self) -> Result<StoredMembership, NoAnswer> {
        let found = self
            .raft
            .with_raft_state(|state| StoredMembership::clone(state.membership_state.effective()));
        found.await.map_err(|error| NoAnswer(error.to_string()))
    }

    /// Returns this node's current Raft term.
    async fn term(&self) -> Result<u64, NoAnswer> {
        let term = self.raft.with_raft_state(|state| state.vote_ref().leader_id.term).await;
        term.map_err(|error| NoAnswer(error.to_string()))
    }

    /// Stores the acknowledged indexes that a leader sent, and checks this node for a rollback.
    /// If there is none, a starting node may take part, even if all members that it knows are gone.
    pub(crate) async fn record_acks(
        &self,
        acknowledged: &BTreeMap<u64, u64>,
        term: u64,
    ) -> Result<(), NoAnswer> {
        self.rollback_guard.ensure_not_forked()?;
        let own = acknowledged.get(&self.node_id.0).copied().unwrap_or_default();
        if own > self.last_index() {
            return self.check_claim_of_rollback(acknowledged, own).await;
        }
        self.acked_indexes.record(acknowledged).map_err(|error| NoAnswer(error.to_string()))?;
        // A leader sends this only after a majority has confirmed it.
        self.service_record().note_quorum(self.clock.boottime());
        if !self.rollback_guard.is_verified() && self.rollback_guard.has_compared() {
            self.start_participating(term, None).await?;
        }
        Ok(())
    }

    /// A leader says that this node has lost entries. It may be the leader of a copy of the cluster,
    /// so this node asks its members. It cannot if its disk is older than some of them.
    async fn check_claim_of_rollback(
        &self,
        acknowledged: &BTreeMap<u64, u64>,
        own: u64,
    ) -> Result<(), NoAnswer> {
        let membership = self.effective_membership().await?;
        if acknowledged.keys().any(|id| membership.membership().get_node(id).is_none()) {
            return self.check_rollback(own);
        }
        self.check_with_members(&membership).await?;
        Err(NoAnswer("no member confirms that this node has lost entries".to_owned()))
    }

    /// Returns the index at which the log or the state ends, whichever is later.
    pub(crate) fn last_index(&self) -> u64 {
        let logged = self.log.last_log_id().map_or(0, |log_id| log_id.index);
        logged.max(self.view_publisher.applied_index().unwrap_or_default())
    }

    /// Stops this node for good if its log and its state both end before the index `acknowledged`.
    fn check_rollback(&self, acknowledged: u64) -> Result<(), NoAnswer> {
        // A node that knows of a fork keeps running, so that other members can learn of it.
        let verdict = find_rollback(acknowledged, self.last_index()).filter(|_| !self.has_forked());
        let Some(verdict) = verdict else { return Ok(()) };
        if let Err(error) = DiskVerdict::RolledBack(verdict).write(&*self.store) {
            tracing::error!(%error, "cannot record the rollback: do not start this node again");
        }
        self.health.fail(RolledBack::WHAT, io::Error::other(verdict.details()));
        Err(NoAnswer(verdict.details()))
    }

    /// Lets this node take part in consensus, and raises its term to at least `term`. If its log
    /// ends before `longest`, the node waits up to `LONGER_LOG_HEAD_START` before it campaigns.
    async fn start_participating(&self, term: u64, longest: Option<LogId>) -> Result<(), NoAnswer> {
        let seen = VoteRequest::new(Vote::new(term, 0), self.log.last_log_id());
        self.raft.vote(seen).await.map_err(|error| NoAnswer(error.to_string()))?;
        let until = self.clock.monotonic()
            + LONGER_LOG_HEAD_START
            + self.election_grace.extra_election_time();
        self.rollback_guard.mark_verified(term, longest.map(|longest| (longest, until)));
        while self
            .rollback_guard
            .must_yield_to_longer_log(self.log.last_log_id(), self.clock.monotonic())
        {
            sleep(RETRY_DELAY).await;
        }
        self.raft.runtime_config().elect(!self.has_forked());
        Ok(())
    }

    /// While this node leads, regularly sends all members the index that each has acknowledged.
    pub(crate) async fn broadcast_acks(&self) {
        sleep(BROADCAST_INTERVAL).await;
        every(BROADCAST_INTERVAL, || self.broadcast_acks_once()).await;
    }

    async fn broadcast_acks_once(&self) {
        if !self.is_leader() || self.is_stopping() {
            return;
        }
        // Confirm the leadership first: a partitioned leader's indexes may be outdated.
        if self.read_index(self.clock.monotonic() + BROADCAST_INTERVAL).await.is_err() {
            return;
        }
        let membership = self.membership();
        let members = || membership.membership().nodes().map(|(id, member)| (NodeId(*id), member));
        let table = members().map(|(id, _)| (id.0, self.live_acked_index_of(id)));
        let table: BTreeMap<u64, u64> = table.collect();
        if let Err(error) = self.acked_indexes.record(&table) {
            tracing::warn!(%error, "cannot save the log positions acknowledged by the members");
        }
        // Include the indexes that earlier leaders recorded.
        let known = self.acked_indexes.indexes_of(table.into_keys());
        let Ok(term) = self.term().await else { return };
        let others = members().filter(|(id, _)| *id != self.node_id).map(|(id, member)| {
            let (peer, known) =
                (self.peers.get(id, member, ConnectionPurpose::Forwarding), known.clone());
            async move { peer.record_acks(known, term, self.call_timeout).await }
        });
        // A member that misses this broadcast receives the next one.
        future::join_all(others).await;
    }

    /// Polls the other members until the rollback check passes, or this node stops or fails.
    pub(crate) async fn wait_for_rollback_check(&self) {
        let mut membership = StoredMembership::default();
        while !self.rollback_guard.is_verified()
            && !self.has_forked()
            && !self.is_stopping()
            && self.health.failure().is_none()
        {
            if let Err(error) = self.collect_ack_reports(&mut membership).await {
                tracing::debug!(%error, "this node takes no part yet");
            }
            idle(sleep(RETRY_DELAY)).await;
        }
    }

    /// Asks the members for reports, and starts participating if a majority shows no rollback.
    /// `membership` keeps the newest membership seen so far, because this node's may be outdated.
    async fn collect_ack_reports(&self, membership: &mut StoredMembership) -> Result<(), NoAnswer> {
        let own = self.effective_membership().await?;
        if own.log_id() >= membership.log_id() {
            *membership = own;
        }
        let reports = self.check_with_members(membership).await?;
        let newest =
            reports.values().map(|known| &known.membership).max_by_key(|known| *known.log_id());
        if let Some(newest) = newest.filter(|newest| newest.log_id() > membership.log_id()) {
            membership.clone_from(newest);
        }
        let Some(clearance) = Clearance::by(&reports, self.node_id, membership) else {
            return Err(NoAnswer("too few members have answered".to_owned()));
        };
        self.start_participating(clearance.term, clearance.longest_log).await
    }

    /// Asks the members for their histories, and for what this node has acknowledged.
    ///
    /// # Errors
    /// The history has forked, or this disk was rolled back.
    async fn check_with_members(
        &self,
        membership: &StoredMembership,
    ) -> Result<BTreeMap<u64, AckReport>, NoAnswer> {
        let others = membership.nodes().filter(|(id, _)| **id != self.node_id.0);
        let asked = others.map(|(id, member)| self.request_ack_report(NodeId(*id), member));
        let (reports, _) = future::join(future::join_all(asked), self.compare_histories()).await;
        let reports: BTreeMap<u64, AckReport> = reports.into_iter().flatten().collect();
        self.rollback_guard.ensure_not_forked()?;
        self.check_rollback(reports.values().map(|one| one.acked_index).max().unwrap_or_default())?;
        self.rollback_guard.mark_compared();
        Ok(reports)
    }

    /// Like `check_with_members`, for one member. Returns whether it has answered.
    pub(crate) async fn check_with_member(&self, id: NodeId, member: &Member) -> bool {
        let asked = self.request_ack_report(id, member);
        let (Some((_, report)), _) = future::join(asked, self.compare_with(id, member)).await
        else {
            sleep(RETRY_DELAY).await;
            return false;
        };
        // The verdict stops this node.
        let _ = self.check_rollback(report.acked_index);
        true
    }

    async fn request_ack_report(&self, id: NodeId, member: &Member) -> Option<(u64, AckReport)> {
        let peer = self.peers.get(id, member, ConnectionPurpose::Forwarding);
        Some((id.0, peer.ack_report(self.call_timeout).await.ok()?))
    }
}
