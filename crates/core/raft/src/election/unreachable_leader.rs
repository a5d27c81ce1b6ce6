//! A leader hands over if the followers cannot call it.
//!
//! A firewall may drop the connections to the leader, and let its own pass. Heartbeats then arrive, so
//! nobody stands for election. But followers call the leader for each request. They tell it so in
//! their answers when it compares histories.

use std::time::Duration;

use keystead_types::NodeId;

use crate::node_core::Core;

/// How long all calls must have failed until a follower complains.
const COMPLAINT_DELAY: Duration = Duration::from_secs(3);

impl Core {
    /// Takes the members that did not answer in a round of calls.
    pub(crate) fn note_silent_members(&self, silent: &[NodeId]) {
        let leader = self.leader().map(|(id, _)| id).filter(|id| silent.contains(id));
        let mut failed = self.failed_calls.lock();
        if failed.map(|(id, _)| id) != leader {
            *failed = leader.map(|id| (id, self.clock.monotonic()));
        }
    }

    pub(crate) fn cannot_call_leader(&self) -> bool {
        let (leader, failed) = (self.leader().map(|(id, _)| id), *self.failed_calls.lock());
        failed.is_some_and(|(id, since)| {
            Some(id) == leader && since + COMPLAINT_DELAY <= self.clock.monotonic()
        })
    }

    /// Hands over only if those who complain are a majority. Otherwise the fault may be theirs.
    pub(crate) async fn hand_over_if_unreachable(&self, complaining: &[NodeId]) {
        let membership = self.membership();
        let voters: Vec<_> = membership.voter_ids().map(NodeId).collect();
        let complaining: Vec<_> = voters.iter().filter(|id| complaining.contains(id)).collect();
        if !self.is_leader() || 2 * complaining.len() <= voters.len() {
            return;
        }
        let heir = complaining.into_iter().copied().max_by_key(|id| self.matched_index(*id));
        tracing::warn!("the other members cannot connect to this leader, so it hands over");
        if let Err(error) = self.transfer_leadership_to(heir).await {
            tracing::warn!(%error, "failed to transfer leadership");
        }
    }
}
