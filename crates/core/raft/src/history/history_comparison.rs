//! Members compare their histories (`crate::history::landmarks`), and all stop serving if there are two.
//!
//! Each side of a fork may have acknowledged changes that the other lacks, and no majority can say
//! which one is right: the majority may be the disks that were rolled back. So a node that finds a
//! fork, or hears of one, leaves consensus for good and keeps its state. An operator decides.
//!
//! A node believes only answers from the addresses of its members. A copy of the cluster has the
//! same certificates and soon another history, and its requests must not stop the original.
//! `crate::history::fork_claims` has the one exception.

use std::sync::Arc;
use std::time::Duration;

use futures::future;
use keystead_background::every;
use keystead_types::NodeId;
use openraft::ServerState;
use tokio::time::{sleep, timeout};

use crate::history::disk_verdict::DiskVerdict;
use crate::history::evidence::{is_at_least, leads_without_acknowledged, leads_without_applied};
use crate::history::fork::Fork;
use crate::history::landmark::Landmark;
use crate::history::service_record::START_PERIOD;
use crate::membership::member::Member;
use crate::node_core::Core;
use crate::requests::{HistoryReport, ServiceReport};
use crate::traits::{ConnectionPurpose, NoAnswer, Peer};
use crate::types::{AppendRequest, SnapshotMeta, Vote};

const COMPARISON_INTERVAL: Duration = Duration::from_secs(1);
/// The least time between two comparisons, however often one is asked for.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// How often the sender of a snapshot is asked. Releases before 0.4.0 never answer.
const ATTEMPTS_BEFORE_SNAPSHOT: usize = 3;

impl Core {
    pub(crate) async fn history_report(&self) -> Result<HistoryReport, NoAnswer> {
        let mut landmarks = self.history.latest();
        // After a start, only the log has the id of the last command.
        if let Some(last) = landmarks.last_mut().filter(|last| last.proposal.is_none()) {
            *last = self.log.landmark_at(last.log_id.index).await.unwrap_or(*last);
        }
        let leadership = self.raft.with_raft_state(|state| {
            let last_index = state.log_ids.last().map_or(0, |last| last.index);
            (state.server_state == ServerState::Leader).then_some((*state.vote_ref(), last_index))
        });
        let leadership = leadership.await.map_err(|error| NoAnswer(error.to_string()))?;
        Ok(HistoryReport {
            landmarks,
            leadership,
            has_forked: self.has_forked(),
            archive_fork: self.rollback_guard.fork().filter(|fork| fork.is_archive).cloned(),
            cannot_call_leader: self.cannot_call_leader(),
            service: self
                .service_duration()
                .map_or(ServiceReport::NotServing, ServiceReport::ServingFor),
        })
    }

    pub(crate) async fn compare_histories_forever(self: Arc<Self>) {
        if let Some(fork) = self.rollback_guard.fork() {
            self.report_fork(fork).await;
        }
        sleep(MIN_INTERVAL).await;
        every(MIN_INTERVAL, || async {
            // The timeout is the usual case.
            let _ = timeout(COMPARISON_INTERVAL, self.fork_suspected.notified()).await;
            let answers = self.compare_histories().await;
            self.latencies.retain_members(|id| answers.iter().any(|(member, _)| *member == id));
            let those = |holds: fn(&Option<HistoryReport>) -> bool| -> Vec<NodeId> {
                answers.iter().filter(|(_, report)| holds(report)).map(|(id, _)| *id).collect()
            };
            let silent = those(Option::is_none);
            if let Some(caller) = self.fork_claims.end_round(&those(Option::is_some), &silent) {
                self.leave_consensus(Fork::shown_by(format!("node {caller}"))).await;
            }
            self.note_silent_members(&silent);
            let has_majority = self.has_majority_without(&silent);
            self.healer.note_round(&silent, has_majority, self.clock.monotonic());
            let complaining = those(|one| one.as_ref().is_some_and(|one| one.cannot_call_leader));
            self.hand_over_if_unreachable(&complaining).await;
            self.compare_with_replacements(&silent).await;
        })
        .await;
    }

    /// Asks whichever nodes have the addresses of these members. If a snapshot is older than the
    /// replacement of a member, the two sides of a fork know other node ids at the same address.
    async fn compare_with_replacements(&self, silent: &[NodeId]) {
        let membership = self.membership();
        let members = membership.nodes().filter(|(id, _)| silent.contains(&NodeId(**id)));
        let asked = members.map(|(id, member)| async move {
            self.compare_through(NodeId(*id), &*self.peers.any_node_at(&member.address)).await
        });
        future::join_all(asked).await;
    }

    /// Compares this node's history with that of each member that answers, and returns the answers.
    pub(crate) async fn compare_histories(&self) -> Vec<(NodeId, Option<HistoryReport>)> {
        let Ok(membership) = self.effective_membership().await else { return Vec::new() };
        let others = membership.nodes().filter(|(id, _)| **id != self.node_id.0);
        let asked = others.map(|(id, member)| async move {
            (NodeId(*id), self.compare_with(NodeId(*id), member).await)
        });
        future::join_all(asked).await
    }

    /// Returns the member's answer, if there is one.
    pub(crate) async fn compare_with(&self, id: NodeId, member: &Member) -> Option<HistoryReport> {
        let acknowledged = self.acked_indexes.index_of(id);
        let peer = self.peers.get(id, member, ConnectionPurpose::Forwarding);
        let report = self.compare_through(id, &*peer).await?;
        if leads_without_acknowledged(report.leadership, acknowledged) {
            self.leave_consensus(Fork::shown_by(self.member_names([id].into_iter()))).await;
        }
        Some(report)
    }

    async fn compare_through(&self, id: NodeId, peer: &dyn Peer) -> Option<HistoryReport> {
        // In this order, and before the question: a leader from `vote` on has the entry `applied`.
        let (applied, vote) = (self.history.last(), self.log.vote());
        let asked_at = self.clock.monotonic();
        let report = peer.history(self.has_forked(), self.call_timeout).await.ok()?;
        self.latencies.record_call(id, self.clock.monotonic().saturating_duration_since(asked_at));
        if let ServiceReport::ServingFor(duration) = report.service {
            self.service_record().note_service_of_member(duration, self.clock.boottime());
        }
        if let Some(fork) = &report.archive_fork {
            self.follow_archive_verdict(fork).await;
        }
        let knows_other_history = report.has_forked && report.archive_fork.is_none();
        if knows_other_history
            || leads_without_applied(report.leadership, applied, vote)
            || self.contradicts(&report.landmarks).await
            || self.leads_without(report.landmarks.last()).await
        {
            let witness = self.member_names([id].into_iter());
            self.leave_consensus(Fork::shown_by(witness)).await;
        }
        Some(report)
    }

    /// Stops for the same cause as a member that an archive has stopped, unless the cluster has been
    /// serving. The member may have been cut off when it asked about that.
    async fn follow_archive_verdict(&self, fork: &Fork) {
        if !self.has_forked() && !self.has_been_serving_for(START_PERIOD).await {
            self.leave_consensus(fork.clone()).await;
        }
    }

    /// Whether a majority still follows this node, although it lacks an entry that a member has
    /// applied. A member that began with a snapshot has no earlier landmarks that could show that.
    async fn leads_without(&self, applied: Option<&Landmark>) -> bool {
        let lacks = || applied.is_some_and(|entry| entry.log_id.index > self.last_index());
        self.is_leader()
            && lacks()
            && self.read_index(self.clock.monotonic() + self.call_timeout).await.is_ok()
            && lacks()
    }

    pub(crate) async fn contradicts(&self, landmarks: &[Landmark]) -> bool {
        if self.history.contradicts(landmarks.iter().copied()) {
            return true;
        }
        // A machine that resumes with its memory forks without an election. Only the log shows that.
        let applied = self.history.last().map(|last| last.log_id.index);
        let Some(theirs) = landmarks.last().filter(|last| Some(last.log_id.index) <= applied)
        else {
            return false;
        };
        self.log.landmark_at(theirs.log_id.index).await.is_some_and(|own| own.contradicts(theirs))
    }

    /// Refuses entries that would replace applied ones, and everything while this node takes no part.
    pub(crate) fn admit_entries(&self, request: &AppendRequest) -> Result<(), NoAnswer> {
        let entries = request.entries.iter().map(Landmark::of_entry);
        let previous = request.prev_log_id.map(Landmark::of_log_id);
        self.admit(&request.vote, previous.into_iter().chain(entries))
    }

    /// Refuses a snapshot of another history: it would replace keys that only this node may have.
    pub(crate) async fn admit_snapshot(
        &self,
        vote: &Vote,
        meta: &SnapshotMeta,
    ) -> Result<(), NoAnswer> {
        let leader = NodeId(vote.leader_id.node_id);
        let own = self.membership();
        let known = [&*own, &meta.last_membership].map(|one| one.membership().get_node(&leader.0));
        if let Some(member) = known[0].or(known[1]).filter(|_| self.history.last().is_some()) {
            for _ in 0..ATTEMPTS_BEFORE_SNAPSHOT {
                if self.compare_with(leader, member).await.is_some() {
                    break;
                }
            }
        }
        self.admit(vote, meta.last_log_id.map(Landmark::of_log_id))
    }

    fn admit(
        &self,
        leader: &Vote,
        entries: impl IntoIterator<Item = Landmark>,
    ) -> Result<(), NoAnswer> {
        self.rollback_guard.ensure_verified()?;
        if let Some(failure) = self.health.failure() {
            return Err(NoAnswer(failure.to_string()));
        }
        // A deposed leader may have entries that were never committed. Raft refuses that leader.
        if self.history.contradicts(entries) && is_at_least(leader, self.log.vote()) {
            self.fork_suspected.notify_one();
            return Err(NoAnswer(
                "this node has applied other entries at these indexes".to_owned(),
            ));
        }
        Ok(())
    }

    pub(crate) fn has_forked(&self) -> bool {
        self.rollback_guard.fork().is_some()
    }

    pub(crate) async fn leave_consensus(&self, fork: Fork) {
        if !self.rollback_guard.mark_forked(fork.clone()) {
            return;
        }
        self.raft.runtime_config().elect(false);
        if let Err(error) = DiskVerdict::Forked(fork.clone()).write(&*self.store) {
            self.health.fail("recording that the history has forked", error);
        }
        self.fork_suspected.notify_one();
        self.report_fork(&fork).await;
    }

    /// Also writes the state to a backup file, unless that is there.
    async fn report_fork(&self, fork: &Fork) {
        self.raft.runtime_config().heartbeat(false);
        tracing::error!(reason = %fork, "this node serves no requests");
        if let Err(error) = self.save_diverged_state().await {
            tracing::warn!(%error, "cannot keep a backup of this node's state");
        }
    }
}
