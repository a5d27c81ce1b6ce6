//! Enrols a node in its cluster, and detects that the node was removed.

use std::time::Duration;

use futures::future::BoxFuture;
use keystead_types::NodeId;

use crate::node::Node;
use crate::requests::{MembershipChange, MembershipChangeError, MembershipStatus};
use crate::traits::ConnectionPurpose;

const SEED_TIMEOUT: Duration = Duration::from_secs(12);

impl Node {
    /// Changes the membership through the current leader.
    pub fn change_membership(
        &self,
        change: MembershipChange,
    ) -> BoxFuture<'_, Result<MembershipStatus, MembershipChangeError>> {
        Box::pin(self.core.change_membership(change))
    }

    /// Takes this node one step from non-member to learner to voter; with `learner`, it stays a
    /// learner. Asks the leader, or the seed addresses if no leader answers. The caller can safely
    /// repeat this until the node has the wanted status.
    ///
    /// # Errors
    /// Returns the last [`MembershipChangeError`] if no member made the change.
    pub fn enrol<'a>(
        &'a self,
        seeds: &'a [String],
        learner: bool,
    ) -> BoxFuture<'a, Result<MembershipStatus, MembershipChangeError>> {
        Box::pin(async move {
            let (id, member) = (self.core.node_id, self.core.own_member.clone());
            let returning = self.core.is_committed_member(id).await;
            self.change_via_leader_or_seeds(
                seeds,
                MembershipChange::Enrol {
                    id,
                    member,
                    stays_learner: learner,
                    was_member: returning,
                },
            )
            .await
        })
    }

    /// Whether this node was removed from the cluster. Asks the leader unless this node already
    /// knows: replication to a removed node stops, so it may never see the entry that removes it.
    pub fn was_removed<'a>(&'a self, seeds: &'a [String]) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let id = self.core.node_id;
            if !self.core.is_committed_member(id).await {
                return self.core.removed_members.contains(id);
            }
            let answer =
                self.change_via_leader_or_seeds(seeds, MembershipChange::CheckMembership(id)).await;
            matches!(answer, Err(MembershipChangeError::Refused(_)))
        })
    }

    /// Sends a change to the leader. If no leader answers, tries each seed address in turn.
    async fn change_via_leader_or_seeds(
        &self,
        seeds: &[String],
        change: MembershipChange,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        let mut result = self.core.change_membership(change.clone()).await;
        for seed in seeds {
            if matches!(result, Ok(_) | Err(MembershipChangeError::Refused(_))) {
                break;
            }
            let peer = self.transport.peer(None, seed, ConnectionPurpose::Forwarding);
            result = peer.change_membership(change.clone(), SEED_TIMEOUT).await.unwrap_or_else(
                |error| {
                    tracing::debug!(%error, %seed, "a seed gave no answer");
                    Err(MembershipChangeError::NoLeader { leader: None })
                },
            );
        }
        result
    }

    pub fn leads_as_sole_voter(&self) -> bool {
        self.core.leads_as_sole_voter()
    }

    /// Whether a majority of the voters remains if the `absent` members are down.
    pub fn has_majority_without(&self, absent: &[NodeId]) -> bool {
        self.core.has_majority_without(absent)
    }
}
