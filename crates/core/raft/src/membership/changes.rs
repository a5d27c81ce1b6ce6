//! Membership changes: enrolling, promoting and removing nodes.
//!
//! The leader executes every change. Other members forward a request to it, over at most one hop.

use std::collections::BTreeSet;
use std::time::Duration;

use keystead_types::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, ForwardReason, RaftError};
use openraft::{ChangeMembers, Instant};
use tokio::time::{sleep, timeout};

use crate::membership::member::Member;
use crate::node_core::Core;
use crate::requests::{MembershipChange, MembershipChangeError, MembershipStatus};
use crate::traits::ConnectionPurpose;
use crate::types::{StoredMembership, TypeConfig};

/// The maximum number of entries by which a learner may lag and still be promoted.
const MAX_PROMOTION_LAG: u64 = 1000;
/// A member counts as alive if it answered the leader within this time.
const LIVENESS_WINDOW: Duration = Duration::from_secs(3);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a forced removal waits for the missing voters. Its answer must arrive within the
/// `CHANGE_TIMEOUT` of a member that has forwarded it.
const FORCED_REMOVAL_TIMEOUT: Duration = Duration::from_secs(4);
const LEASE_RETRY_DELAY: Duration = Duration::from_millis(20);

impl Core {
    /// Changes the membership, forwarding the request to the leader if necessary.
    pub(crate) async fn change_membership(
        &self,
        change: MembershipChange,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        match change {
            MembershipChange::TransferLeader(to) => self.request_transfer(to).await,
            _ => self.send_to_leader(change).await,
        }
    }

    pub(crate) async fn send_to_leader(
        &self,
        change: MembershipChange,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        match self.leader() {
            Some((id, _)) if id == self.node_id => self.change_membership_as_leader(change).await,
            Some((id, member)) => self.forward_change(id, &member, change).await,
            None => Err(MembershipChangeError::NoLeader { leader: None }),
        }
    }

    async fn forward_change(
        &self,
        leader: NodeId,
        member: &Member,
        change: MembershipChange,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        let peer = self.peers.get(leader, member, ConnectionPurpose::Forwarding);
        // The other changes can simply be repeated, whatever has become of them.
        let needs_outcome =
            matches!(change, MembershipChange::Promote(_) | MembershipChange::Remove { .. });
        let no_leader = MembershipChangeError::NoLeader { leader: Some(leader) };
        // A leader that is already gone does not get the change, so the outcome is certain.
        if needs_outcome && self.ask_for_health(leader).await.is_none() {
            return Err(no_leader);
        }
        let limit = CHANGE_TIMEOUT + self.election_grace.extra_election_time();
        peer.change_membership(change, limit).await.unwrap_or_else(|error| {
            tracing::debug!(%error, %leader, "the leader gave no answer to a change");
            Err(if needs_outcome { unconfirmed() } else { no_leader })
        })
    }

    /// Changes the membership on this node. Fails if this node is not the leader.
    pub(crate) async fn change_membership_as_leader(
        &self,
        change: MembershipChange,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        if !self.is_leader() {
            let leader = self.leader().map(|(id, _)| id);
            return Err(MembershipChangeError::NoLeader { leader });
        }
        match change {
            MembershipChange::Enrol { id, member, stays_learner, was_member: returning } => {
                // A removed node may still have a certificate, so do not trust its own claim alone.
                let was_here = returning || self.was_removed(id);
                if was_here && self.membership_status(id) == MembershipStatus::Absent {
                    return removed_error(id);
                }
                self.enrol(id, member, stays_learner).await
            }
            MembershipChange::CheckMembership(id) => {
                // Confirm leadership first: a deposed leader may not know of a new member.
                let confirmed = self.read_index(self.clock.monotonic() + CHANGE_TIMEOUT).await;
                confirmed.map_err(|_| MembershipChangeError::NoLeader { leader: None })?;
                match self.membership_status(id) {
                    // An uncommitted removal may still be lost, so it does not count.
                    MembershipStatus::Absent if !self.is_committed_member(id).await => {
                        removed_error(id)
                    }
                    standing => Ok(standing),
                }
            }
            MembershipChange::Promote(id) => self.promote_if_quorum_remains(id).await,
            MembershipChange::Remove { id, force } => self.remove(id, force).await,
            MembershipChange::CheckRemoval(id) => {
                let status = self.membership_status(id);
                if status == MembershipStatus::Voter && id != self.node_id {
                    self.ensure_quorum_without(id).await?;
                }
                Ok(status)
            }
            MembershipChange::TransferLeader(to) => self.transfer_leadership_to(to).await,
        }
    }

    pub(crate) fn membership_status(&self, id: NodeId) -> MembershipStatus {
        let membership = self.membership();
        if membership.voter_ids().any(|voter| voter == id.0) {
            MembershipStatus::Voter
        } else if membership.membership().get_node(&id.0).is_some() {
            MembershipStatus::Learner
        } else {
            MembershipStatus::Absent
        }
    }

    /// Whether node `id` is in the last membership that this node knows to be committed. If so, no
    /// later leader can have missed that `id` joined.
    pub(crate) async fn is_committed_member(&self, id: NodeId) -> bool {
        let known = self.raft.with_raft_state(move |state| {
            state.membership_state.committed().membership().get_node(&id.0).is_some()
        });
        // If Raft has stopped, return false. This is harmless: a stopped node sends no requests.
        known.await.unwrap_or_default()
    }

    async fn enrol(
        &self,
        id: NodeId,
        member: Member,
        learner: bool,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        let membership = self.membership();
        let known = membership.membership().get_node(&id.0);
        match (self.membership_status(id), known) {
            (MembershipStatus::Absent, _) => {
                self.members_to_replace(id, &member.name)?;
                tracing::info!(node = %id, %member, "added a learner");
                let nodes = [(id.0, member)].into_iter().collect();
                self.apply_change(ChangeMembers::AddNodes(nodes)).await?;
            }
            (_, Some(known)) if *known != member => {
                tracing::info!(node = %id, %member, "a member has a new name or address");
                let nodes = [(id.0, member)].into_iter().collect();
                self.apply_change(ChangeMembers::SetNodes(nodes)).await?;
            }
            (MembershipStatus::Learner, _) if !learner && self.has_caught_up(id) => {
                return self.grant_vote(id).await;
            }
            // The promotion stopped in the joint membership. Nothing else would complete it.
            (MembershipStatus::Voter, _)
                if is_joint(&membership) && next_voters(&membership).contains(&id.0) =>
            {
                return self.promote(id).await;
            }
            _ => {}
        }
        Ok(self.membership_status(id))
    }

    /// Promotes a learner for an operator. Unlike one that asks for its vote itself, it may be down.
    async fn promote_if_quorum_remains(
        &self,
        id: NodeId,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        let _lock = self.membership_change_lock.try_lock().map_err(|_| change_in_progress())?;
        if self.membership_status(id) == MembershipStatus::Learner {
            self.wait_at_barrier().await?;
            let membership = self.membership();
            let name = membership.membership().get_node(&id.0).map_or("", |member| &member.name);
            let replaced = self.members_to_replace(id, name)?;
            let mut voters = next_voters(&membership);
            voters.retain(|voter| !replaced.contains(voter));
            voters.insert(id.0);
            self.ensure_quorum_of(&voters, "Start the members that are down first").await?;
        }
        self.promote(id).await
    }

    /// Promotes a learner to voter. If a dead member has the same name, removes that member.
    pub(crate) async fn promote(
        &self,
        id: NodeId,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        self.promote_in_place_of(id, None).await
    }

    /// Like `promote`, and also removes the voter `dead` in the same joint change.
    pub(crate) async fn promote_in_place_of(
        &self,
        id: NodeId,
        dead: Option<NodeId>,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        let membership = self.membership();
        match self.membership_status(id) {
            MembershipStatus::Voter if !is_joint(&membership) => {
                return Ok(MembershipStatus::Voter);
            }
            MembershipStatus::Voter => {}
            MembershipStatus::Absent => return Err(not_a_member(id)),
            MembershipStatus::Learner if !self.has_caught_up(id) => {
                return refused(format!("node {id} has not caught up with the log yet"));
            }
            MembershipStatus::Learner if self.has_diverged(id).await => {
                return refused(format!("node {id} has diverged: repair it before it gets a vote"));
            }
            MembershipStatus::Learner => {}
        }
        let name = membership.membership().get_node(&id.0).map(|member| member.name.clone());
        let mut replaced = self.members_to_replace(id, &name.unwrap_or_default())?;
        replaced.extend(dead.map(|dead| dead.0));
        // Send only the difference. A complete voter set would remove any node that another request
        // has promoted since `membership` was read.
        let change = ChangeMembers::Batch(vec![
            ChangeMembers::AddVoterIds(BTreeSet::from([id.0])),
            ChangeMembers::RemoveVoters(replaced.iter().copied().collect()),
        ]);
        tracing::info!(node = %id, "promoted a learner to voter");
        self.apply_change(change).await?;
        let stale: BTreeSet<u64> = replaced
            .into_iter()
            .filter(|old| self.membership_status(NodeId(*old)) == MembershipStatus::Learner)
            .collect();
        if !stale.is_empty() {
            self.apply_change(ChangeMembers::RemoveNodes(stale)).await.map_err(|_| {
                MembershipChangeError::OutcomeUnknown(format!(
                    "node {id} is a voter now, but the learner that it replaces may remain"
                ))
            })?;
        }
        Ok(self.membership_status(id))
    }

    async fn remove(
        &self,
        id: NodeId,
        force: bool,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        let _lock = self.membership_change_lock.try_lock().map_err(|_| change_in_progress())?;
        let one = BTreeSet::from([id.0]);
        match self.membership_status(id) {
            MembershipStatus::Absent => return Err(not_a_member(id)),
            MembershipStatus::Learner => self.apply_change(ChangeMembers::RemoveNodes(one)).await?,
            MembershipStatus::Voter if self.membership().voter_ids().count() == 1 => {
                return refused("the only voter cannot be removed".into());
            }
            MembershipStatus::Voter if id == self.node_id => {
                return refused(
                    "the leader cannot be removed: transfer the leadership first".into(),
                );
            }
            MembershipStatus::Voter => self.remove_voter(id, force).await?,
        }
        tracing::info!(node = %id, "removed a member");
        Ok(self.membership_status(id))
    }

    async fn remove_voter(&self, id: NodeId, force: bool) -> Result<(), MembershipChangeError> {
        let removal = self.apply_change(ChangeMembers::RemoveVoters(BTreeSet::from([id.0])));
        match self.ensure_quorum_without(id).await {
            Ok(()) => removal.await,
            Err(MembershipChangeError::Refused(_)) if force => {
                match timeout(FORCED_REMOVAL_TIMEOUT, removal).await {
                    Ok(result) => result,
                    Err(_) if next_voters(&self.membership()).contains(&id.0) => Err(unconfirmed()),
                    Err(_) => Err(MembershipChangeError::OutcomeUnknown(format!(
                        "the removal of node {id} has begun, and the cluster has no quorum now. \
                         Start the members that are down"
                    ))),
                }
            }
            Err(error) => Err(error),
        }
    }

    async fn ensure_quorum_without(&self, id: NodeId) -> Result<(), MembershipChangeError> {
        self.wait_at_barrier().await?;
        let mut remaining = next_voters(&self.membership());
        remaining.remove(&id.0);
        let advice = "Start or remove the members that are down first. With --allow-quorum-loss, the cluster \
                      stops serving until they are back";
        self.ensure_quorum_of(&remaining, advice).await
    }

    /// Returns the other members with this name. Fails if one of them is alive.
    fn members_to_replace(
        &self,
        id: NodeId,
        name: &str,
    ) -> Result<Vec<u64>, MembershipChangeError> {
        let membership = self.membership();
        let same = membership
            .membership()
            .nodes()
            .filter(|(other, member)| **other != id.0 && !name.is_empty() && member.name == name);
        let same: Vec<u64> = same.map(|(other, _)| *other).collect();
        match same.iter().find(|other| self.is_alive(**other)) {
            Some(other) => refused(format!(
                "node {} is called {name:?}, too, and is alive; give each node a name of its own",
                NodeId(*other)
            )),
            None => Ok(same),
        }
    }

    /// On the leader, returns whether a member responded within `LIVENESS_WINDOW`.
    pub(crate) fn is_alive(&self, id: u64) -> bool {
        let watch = self.raft.metrics();
        let metrics = watch.borrow_watched();
        let answered = metrics.heartbeat.as_ref().and_then(|answers| answers.get(&id).copied());
        id == self.node_id.0 || answered.flatten().is_some_and(|at| at.elapsed() < LIVENESS_WINDOW)
    }

    /// Whether a member's state digest differed from the majority's when last compared, and still
    /// differs in a new comparison.
    pub(crate) async fn has_diverged(&self, id: NodeId) -> bool {
        if !self.divergence.differs_from_majority(id) {
            return false;
        }
        self.collect_digests().await.differs_from_majority(id)
    }

    /// Whether a member lags by at most `MAX_PROMOTION_LAG` entries.
    fn has_caught_up(&self, id: NodeId) -> bool {
        let last = self.raft.metrics().borrow_watched().last_log_index.unwrap_or_default();
        self.matched_index(id).is_some_and(|matched| matched + MAX_PROMOTION_LAG >= last)
    }

    /// On the leader, returns the highest log index that is replicated to a member.
    pub(crate) fn matched_index(&self, id: NodeId) -> Option<u64> {
        let watch = self.raft.metrics();
        let metrics = watch.borrow_watched();
        if id == self.node_id {
            return metrics.last_log_index;
        }
        let matched = metrics.replication.as_ref()?.get(&id.0)?.as_ref()?.index;
        Some(matched)
    }

    /// Waits until this leader has committed an entry of its own term, and a majority confirms it.
    /// Before that, a membership of an earlier leader may still win against the one in this log.
    pub(crate) async fn wait_at_barrier(&self) -> Result<(), MembershipChangeError> {
        let view = self.view_rounds.wait_for_round(self.clock.monotonic() + CHANGE_TIMEOUT).await;
        if view.is_ok() && self.is_leader() {
            return Ok(());
        }
        Err(MembershipChangeError::NoLeader { leader: None })
    }

    pub(crate) async fn apply_change(
        &self,
        change: ChangeMembers<u64, Member>,
    ) -> Result<(), MembershipChangeError> {
        self.wait_at_barrier().await?;
        let membership = self.membership();
        let voters = next_voters(&membership);
        if voters.contains(&self.node_id.0) {
            return self.propose_change(change).await;
        }
        // This node was elected while it was being removed. Openraft lets it lead briefly, but does
        // not let it start another change. Complete the removal; leave `change` to the next leader.
        if is_joint(&membership) {
            self.propose_change(ChangeMembers::ReplaceAllVoters(voters)).await?;
        }
        Err(MembershipChangeError::NoLeader { leader: None })
    }

    async fn propose_change(
        &self,
        change: ChangeMembers<u64, Member>,
    ) -> Result<(), MembershipChangeError> {
        let before = self.membership();
        let changing = async {
            loop {
                match self.raft.change_membership(change.clone(), false).await {
                    // One late heartbeat ends the lease, and the next one renews it.
                    Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward)))
                        if forward.reason == ForwardReason::LeaseExpired =>
                    {
                        sleep(LEASE_RETRY_DELAY).await
                    }
                    result => return result.map(drop).map_err(to_membership_change_error),
                }
            }
        };
        match timeout(CHANGE_TIMEOUT, changing).await {
            // A change of the voters takes two entries, and the first may be in the log.
            Ok(Err(_)) if self.membership() != before => Err(unconfirmed()),
            Ok(result) => result,
            Err(_) => Err(unconfirmed()),
        }
    }
}

/// Whether the membership is joint: a change of voters is in progress or was interrupted.
pub(crate) fn is_joint(membership: &StoredMembership) -> bool {
    membership.membership().get_joint_config().len() > 1
}

/// Returns the voters. In a joint membership, returns only the new voters, so that the next change
/// does not restore a voter that is being removed.
pub(crate) fn next_voters(membership: &StoredMembership) -> BTreeSet<u64> {
    membership.membership().get_joint_config().last().cloned().unwrap_or_default()
}

fn unconfirmed() -> MembershipChangeError {
    MembershipChangeError::OutcomeUnknown(
        "no quorum has confirmed the change, but it may still take effect".into(),
    )
}

pub(crate) fn change_in_progress() -> MembershipChangeError {
    MembershipChangeError::Refused("another membership change is in progress; try again".into())
}

fn not_a_member(id: NodeId) -> MembershipChangeError {
    MembershipChangeError::Refused(format!("node {id} is no member of this cluster"))
}

fn removed_error<T>(id: NodeId) -> Result<T, MembershipChangeError> {
    refused(format!(
        "node {id} was removed from its cluster; move its data directory aside to join"
    ))
}

pub(crate) fn refused<T>(why: String) -> Result<T, MembershipChangeError> {
    Err(MembershipChangeError::Refused(why))
}

fn to_membership_change_error(
    error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>,
) -> MembershipChangeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            MembershipChangeError::NoLeader { leader: forward.leader_id.map(NodeId) }
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::InProgress(_),
        )) => change_in_progress(),
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::UncommittedLeaderLog(_),
        )) => MembershipChangeError::NoLeader { leader: None },
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) | RaftError::Fatal(_) => {
            unconfirmed()
        }
        // Only the second entry of a change has a precondition, so the first one is committed.
        RaftError::APIError(ClientWriteError::PreconditionFailed(_)) => {
            MembershipChangeError::OutcomeUnknown(
                "the change has begun, but another change has overtaken it".into(),
            )
        }
        RaftError::APIError(error @ ClientWriteError::ChangeMembershipError(_)) => {
            MembershipChangeError::Refused(error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::errors::PreconditionFailed;

    use super::*;

    #[test]
    fn a_change_that_is_overtaken_between_its_entries_has_an_unknown_outcome() {
        let overtaken =
            ClientWriteError::PreconditionFailed(PreconditionFailed::LastMembershipLogIdMismatch {
                expected: None,
                actual: None,
            });
        let error = to_membership_change_error(RaftError::APIError(overtaken));
        assert!(matches!(error, MembershipChangeError::OutcomeUnknown(_)), "{error:?}");
    }
}
