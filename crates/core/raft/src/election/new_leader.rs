//! A follower checks its disk against a new leader before it lets that leader's requests in.
//!
//! A node may have passed its check at the start (`crate::history::rollback_detection`) while this leader was
//! out of reach. The leader's first requests would then hand Raft a commit index of another history,
//! or show the leader a log that has shrunk. Raft assumes that neither happens.

use futures::future;
use keystead_types::NodeId;
use tokio::time::timeout_at;

use crate::history::evidence::is_at_least;
use crate::node_core::Core;
use crate::types::AppendRequest;

impl Core {
    /// Returns when the request may go on to `admit_entries`, which knows the result.
    pub(crate) async fn check_against_new_leader(&self, request: &AppendRequest) {
        let vote = request.vote;
        if self.leader_check.is_done(vote)
            || !self.rollback_guard.is_verified()
            || !is_at_least(&vote, self.log.vote())
        {
            return;
        }
        let Some(deadline) = self.leader_check.deadline(vote, self.clock.monotonic()) else {
            return self.leader_check.finish(vote);
        };
        // After most elections, the leader goes on where this log ends.
        if request.prev_log_id != self.log.last_log_id() {
            // Boxed, so that the future of each later request stays small.
            let check = Box::pin(self.check_with_leader(NodeId(vote.leader_id.node_id)));
            let _ = timeout_at(deadline, check).await;
        }
        self.leader_check.finish(vote);
    }

    async fn check_with_leader(&self, id: NodeId) {
        let membership = self.membership();
        if let Some(leader) = membership.membership().get_node(&id.0) {
            while !self.check_with_member(id, leader).await {}
            return;
        }
        // A leader that joined after this log ends has most likely replaced a member.
        let others = membership.nodes().filter(|(other, _)| **other != self.node_id.0);
        future::join_all(others.map(|(_, member)| self.check_with_member(id, member))).await;
    }
}
