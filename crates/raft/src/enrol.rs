//! Enrols a node in its cluster, and detects that the node was removed.

use std::time::Duration;

use futures::future::BoxFuture;
use keystead_types::NodeId;

use crate::node::Node;
use crate::requests::{Change, ChangeError, MembershipStatus};
use crate::traits::Traffic;

/// How long a seed may take to answer.
const SEED_TIMEOUT: Duration = Duration::from_secs(12);

impl Node {
    /// Changes the membership through the current leader.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub fn change(&self, change: Change) -> BoxFuture<'_, Result<MembershipStatus, ChangeError>> {
        Box::pin(self.core.change(change))
    }

    /// Takes this node one step from non-member to learner to voter. Asks the leader, or the seeds
    /// if no leader is known. The caller can safely repeat this until the node has the wanted
    /// standing.
    ///
    /// # Errors
    /// Returns the last [`ChangeError`] if no member made the change.
    pub fn enrol<'a>(
        &'a self,
        seeds: &'a [String],
        learner: bool,
    ) -> BoxFuture<'a, Result<MembershipStatus, ChangeError>> {
        Box::pin(async move {
            let (id, member) = (self.core.node_id, self.core.member.clone());
            let returning = self.core.is_committed_member(id).await;
            self.change_via_seeds(seeds, Change::Enrol { id, member, learner, returning }).await
        })
    }

    /// Whether this node or the leader knows that this node was removed. Members stop replicating
    /// to a node that they remove, so the node may never see the entry that removes it.
    pub fn was_removed<'a>(&'a self, seeds: &'a [String]) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let id = self.core.node_id;
            if !self.core.is_committed_member(id).await {
                return self.core.removed_members.contains(id);
            }
            let answer = self.change_via_seeds(seeds, Change::CheckMembership(id)).await;
            matches!(answer, Err(ChangeError::Refused(_)))
        })
    }

    /// Sends a change to the leader, or to the seeds if no leader is known.
    async fn change_via_seeds(
        &self,
        seeds: &[String],
        change: Change,
    ) -> Result<MembershipStatus, ChangeError> {
        let mut result = self.core.change(change.clone()).await;
        for seed in seeds {
            if !matches!(result, Err(ChangeError::NoLeader { .. })) {
                break;
            }
            let peer = self.transport.peer(None, seed, Traffic::Request);
            result = peer.change(change.clone(), SEED_TIMEOUT).await.unwrap_or_else(|error| {
                tracing::debug!(%error, %seed, "a seed gave no answer");
                Err(ChangeError::NoLeader { leader: None })
            });
        }
        result
    }

    /// Whether this node leads as the only voter.
    pub fn leads_as_sole_voter(&self) -> bool {
        self.core.leads_as_sole_voter()
    }

    /// Whether the voters still have a majority without the `absent` members.
    pub fn is_majority_without(&self, absent: &[NodeId]) -> bool {
        let membership = self.core.membership();
        let is_there = |id: &&u64| !absent.contains(&NodeId(**id));
        let mut sets = membership.membership().get_joint_config().iter();
        sets.all(|voters| 2 * voters.iter().filter(is_there).count() > voters.len())
    }
}
