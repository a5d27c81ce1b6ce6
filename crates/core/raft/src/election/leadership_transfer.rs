//! Transfers the leadership: for an operator, before a stop, or away from an unhealthy member.

use std::cmp::Reverse;
use std::time::Duration;

use keystead_types::NodeId;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{sleep, timeout};

use crate::membership::changes::refused;
use crate::node_core::Core;
use crate::requests::{MemberInfo, MembershipChange, MembershipChangeError, MembershipStatus};
use crate::traits::ConnectionPurpose;

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
const TRANSFER_ATTEMPTS: usize = 3;
/// In this time, all members hear from a new leader and answer it.
const RETRY_DELAY: Duration = Duration::from_millis(300);
/// However slow elections are, a node must stop before its supervisor kills it.
const TRANSFER_BEFORE_STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for asking a member whether it is healthy enough to lead.
const MEMBER_INFO_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A transfer blocks changes, so a leader with an unreadable log waits this long before it retries.
const PAUSE_AFTER_FAILED_TRANSFER: Duration = Duration::from_secs(10);

impl Core {
    /// Asks the leader for a transfer. A busy target can lose its election, so this asks the winner again.
    pub(crate) async fn request_transfer(
        &self,
        to: Option<NodeId>,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        for _ in 0..TRANSFER_ATTEMPTS {
            let vote = self.log.vote();
            let result = self.send_to_leader(MembershipChange::TransferLeader(to)).await;
            if !matches!(result, Err(MembershipChangeError::NoLeader { leader: Some(_) })) {
                return result;
            }
            sleep(RETRY_DELAY + self.latencies.step()).await;
            let has_seen_election = self.log.vote() != vote;
            if !has_seen_election {
                return result;
            }
        }
        refused(format!("the chosen member has lost {TRANSFER_ATTEMPTS} elections in a row"))
    }

    /// On the leader, makes one attempt. If the wrong member wins, the error `NoLeader` names it.
    pub(crate) async fn transfer_leadership_to(
        &self,
        to: Option<NodeId>,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        let membership = self.membership();
        let is_voter = |id: NodeId| membership.voter_ids().any(|voter| voter == id.0);
        let is_wanted = |leader: NodeId| to.map_or(leader != self.node_id, |to| leader == to);
        let to = match to {
            Some(id) if id == self.node_id => return Ok(MembershipStatus::Voter),
            Some(id) if is_voter(id) && !self.is_responsive(id).await => {
                return refused(format!("node {id} does not answer and cannot lead"));
            }
            Some(id) if self.has_diverged(id).await => {
                return refused(format!("node {id} has diverged and cannot lead"));
            }
            Some(id) if is_voter(id) => id,
            Some(id) => return refused(format!("node {id} has no vote and cannot lead")),
            None => self.choose_successor().await?,
        };
        let vote = self.server_metrics.borrow_watched().vote;
        let stopped = |_| MembershipChangeError::NoLeader { leader: None };
        self.raft.trigger().transfer_leader(to.0).await.map_err(stopped)?;
        let moved = async {
            loop {
                let has_seen_election = self.server_metrics.borrow_watched().vote != vote;
                match self.leader() {
                    Some((leader, _)) if has_seen_election || leader != self.node_id => {
                        return leader;
                    }
                    _ => sleep(POLL_INTERVAL).await,
                }
            }
        };
        match timeout(TRANSFER_TIMEOUT + self.election_grace.extra_election_time(), moved).await {
            Ok(leader) if is_wanted(leader) => Ok(MembershipStatus::Voter),
            Ok(leader) => Err(MembershipChangeError::NoLeader { leader: Some(leader) }),
            Err(_) => Err(MembershipChangeError::OutcomeUnknown(format!(
                "this node has not seen node {to} take the leadership over in time"
            ))),
        }
    }

    /// Transfers the leadership, if this node leads and another voter can take over.
    pub(crate) async fn try_transfer_leadership(&self) {
        if !self.is_leader() || self.leads_as_sole_voter() {
            return;
        }
        match timeout(TRANSFER_BEFORE_STOP_TIMEOUT, self.request_transfer(None)).await {
            Ok(Ok(_)) => tracing::info!("transferred leadership"),
            Ok(Err(error)) => tracing::warn!(%error, "failed to transfer leadership"),
            Err(error) => tracing::warn!(%error, "failed to transfer leadership"),
        }
    }

    /// Transfers the leadership to a healthier member, if there is one. A member with a full disk
    /// is preferred to a member whose state has diverged, because it can still serve reads.
    pub(crate) async fn transfer_to_healthier_member(&self) {
        if !self.is_leader() || self.leads_as_sole_voter() {
            return;
        }
        let others = self.other_live_voters().into_iter();
        let asked = others.map(|id| async move { Some((id, self.ask_for_health(id).await?)) });
        let info = futures::future::join_all(asked).await.into_iter();
        let has_diverged = self.divergence.has_diverged();
        let fitter = info
            .flatten()
            .filter(|(_, info)| !info.has_diverged && (has_diverged || !info.is_short_of_space));
        let best =
            fitter.max_by_key(|(id, info)| (!info.is_short_of_space, self.matched_index(*id)));
        let Some((to, _)) = best else { return };
        match self.transfer_leadership_to(Some(to)).await {
            Ok(_) if has_diverged => tracing::info!(node = %to, "transferred leadership"),
            Ok(_) => tracing::warn!(node = %to, "transferred leadership: this disk is full"),
            Err(error) => tracing::warn!(%error, "failed to transfer leadership"),
        }
    }

    /// Transfers the leadership to a voter that can send the entries which this node cannot read. It
    /// skips a voter that lags, because that voter cannot win, and the attempt would block changes.
    pub(crate) async fn transfer_to_member_with_readable_log(&self) {
        if !self.is_leader() {
            return;
        }
        let applied = self.view_publisher.view().applied_index();
        for id in self.other_live_voters() {
            let is_fit = self.ask_for_health(id).await.is_some_and(|info| {
                !info.has_unreadable_log && !info.has_diverged && !info.is_short_of_space
            });
            if !is_fit || self.matched_index(id) < Some(applied) {
                continue;
            }
            match self.transfer_leadership_to(Some(id)).await {
                Ok(_) => tracing::warn!(node = %id, "transferred leadership: this log is damaged"),
                Err(error) => {
                    tracing::warn!(%error, "failed to transfer leadership");
                    sleep(PAUSE_AFTER_FAILED_TRANSFER).await;
                }
            }
            return;
        }
    }

    /// Returns the voter with the longest log that answers now. Its last heartbeats would hide that
    /// it has just stopped.
    async fn choose_successor(&self) -> Result<NodeId, MembershipChangeError> {
        let mut voters = self.other_live_voters();
        voters.sort_by_cached_key(|id| {
            (self.divergence.differs_from_majority(*id), Reverse(self.matched_index(*id)))
        });
        for id in voters {
            if self.ask_for_health(id).await.is_some() {
                return Ok(id);
            }
        }
        refused("no other voter is alive".into())
    }

    /// Whether a member answers, also to heartbeats. A new leader may have to wait for the first one.
    async fn is_responsive(&self, id: NodeId) -> bool {
        let heartbeat = async {
            while !self.is_alive(id.0) {
                sleep(POLL_INTERVAL).await;
            }
        };
        self.ask_for_health(id).await.is_some()
            && timeout(MEMBER_INFO_TIMEOUT, heartbeat).await.is_ok()
    }

    fn other_live_voters(&self) -> Vec<NodeId> {
        let membership = self.membership();
        let others = membership.voter_ids().filter(|id| *id != self.node_id.0);
        others.filter(|id| self.is_alive(*id)).map(NodeId).collect()
    }

    pub(crate) async fn ask_for_health(&self, id: NodeId) -> Option<MemberInfo> {
        let membership = self.membership();
        let member = membership.membership().get_node(&id.0)?;
        let peer = self.peers.get(id, member, ConnectionPurpose::Heartbeat);
        peer.member_info(MEMBER_INFO_TIMEOUT).await.ok()
    }
}
