//! Passes the vote of a voter that has long been dead to a learner that asks to vote.
//!
//! One more voter beside a dead one would tolerate no more failures. So while a voter is silent, the
//! learner waits until that voter has returned or counts as dead.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use keystead_background::every;
use keystead_types::NodeId;
use openraft::ChangeMembers;
use tokio::time::sleep;

use crate::healer::HealingAct;
use crate::membership::changes::{change_in_progress, is_joint, next_voters, refused};
use crate::node_core::Core;
use crate::requests::{MembershipChangeError, MembershipStatus};
use crate::types::StoredMembership;

/// A joint membership that lasts this long was interrupted.
const JOINT_CHECK_INTERVAL: Duration = Duration::from_secs(5);

impl Core {
    /// On the leader, gives a vote to a learner that asks for one.
    pub(crate) async fn grant_vote(
        &self,
        id: NodeId,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        let Some(options) = self.healer.options.get() else { return self.promote(id).await };
        self.wait_at_barrier().await?;
        let membership = self.membership();
        let Some(silent) = self.find_predecessor(id, &membership).await else {
            return self.promote(id).await;
        };
        let (dead, successor) = (self.id_and_name(silent), self.id_and_name(id));
        if !self.healer.counts_as_dead(silent) || self.is_alive(silent.0) {
            return refused(format!(
                "the voter {} does not answer. {} gets a vote when that voter returns, or takes its \
                 place after {:?} of silence (cluster.heal_after)",
                dead.1, successor.1, options.dead_after
            ));
        }
        if !self.read_holds.is_empty() {
            return refused("the leader still compares its state with the archive".into());
        }
        if !self.is_followed_by(id.0).await || self.has_diverged(id).await {
            return refused(format!("node {id} does not have the leader's state yet"));
        }
        let _lock = self.membership_change_lock.try_lock().map_err(|_| change_in_progress())?;
        if self.membership() != membership
            || self.membership_status(id) != MembershipStatus::Learner
        {
            return Err(change_in_progress());
        }
        let act = HealingAct::PassVote { dead: dead.clone(), successor: successor.clone() };
        if let Err(error) = self.healer.record(act).await {
            return refused(format!("the leader cannot write the audit record: {error}"));
        }
        tracing::warn!(
            dead = %dead.1,
            successor = %successor.1,
            "passing the vote of a dead member to its replacement"
        );
        self.promote_in_place_of(id, Some(silent)).await
    }

    /// Returns the voter that has been silent for longest, of those that do not answer now.
    /// Members of one name replace each other anyway, so they take no part in this.
    async fn find_predecessor(&self, id: NodeId, membership: &StoredMembership) -> Option<NodeId> {
        let name = |id: u64| membership.membership().get_node(&id).map(|member| &member.name);
        let mut voters = next_voters(membership);
        if !self.may_heal() || voters.iter().any(|voter| name(*voter) == name(id.0)) {
            return None;
        }
        voters.retain(|voter| {
            let mut namesakes =
                membership.nodes().filter(|(other, _)| name(**other) == name(*voter));
            *voter != self.node_id.0
                && !namesakes.any(|(other, _)| other != voter && self.is_alive(*other))
        });
        let asked = voters.into_iter().map(|voter| async move {
            self.ask_for_health(NodeId(voter)).await.is_none().then_some(NodeId(voter))
        });
        let silent = join_all(asked).await;
        silent.into_iter().flatten().max_by_key(|voter| self.healer.silence_of(*voter))
    }

    /// Completes a change of the voters whose leader has failed halfway. Until then, the dead voter
    /// would still count.
    pub(crate) async fn complete_interrupted_changes(self: Arc<Self>) {
        // Each run has its own pause, across which it compares the membership.
        every(Duration::ZERO, || async {
            let membership = self.membership();
            sleep(JOINT_CHECK_INTERVAL).await;
            let is_interrupted = is_joint(&membership)
                && self.membership() == membership
                && self.membership_change_lock.try_lock().is_ok();
            if is_interrupted && self.is_leader() && self.may_heal() {
                let result = self.apply_change(ChangeMembers::AddVoterIds(BTreeSet::new())).await;
                tracing::info!(?result, "continued an interrupted change of the voters");
            }
        })
        .await;
    }
}
