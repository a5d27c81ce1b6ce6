//! Decides when a leader reads without a round of the barrier: when no other node can have applied more.
//!
//! It is not enough that the leader is the only voter. A learner may apply a committed entry before
//! the leader does, and so may a member whose removal the leader has not applied yet. A read on that
//! node would show a change, and the next read on the leader would not.

use keystead_types::NodeId;

use crate::types::StoredMembership;

/// Whether the membership has neither a voter nor a learner besides `node`.
pub fn is_sole_member(node: NodeId, membership: &StoredMembership) -> bool {
    membership.nodes().map(|(id, _)| *id).eq([node.0])
}

/// Whether a state at `applied_index` includes the entry of the membership.
pub fn has_applied(membership: &StoredMembership, applied_index: u64) -> bool {
    membership.log_id().is_some_and(|entry| entry.index <= applied_index)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::future;
    use tokio::time::Instant;

    use crate::single_node::{start_single_node, tick};
    use crate::{MemStore, Member};

    /// A learner may have shown any committed entry to a client.
    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    #[allow(clippy::await_holding_lock, reason = "the lock keeps the leader from applying")]
    async fn a_sole_voter_with_a_learner_reads_all_that_is_committed() {
        let node = start_single_node(MemStore::new()).await;
        node.propose(tick()).await.unwrap();
        assert!(node.core.view_of_sole_member().is_some(), "a single node needs no round");
        node.core.raft.add_learner(2, Member::default(), false).await.unwrap();
        let (_, index) = node.propose(tick()).await.unwrap();

        let pause = node.core.history.lock();
        let reading = async {
            let committed =
                || node.core.raft.with_raft_state(|state| state.cluster_committed().copied());
            while committed().await.unwrap().unwrap().index == index {}
            let deadline = Instant::now() + Duration::from_secs(60);
            let resume = async { drop(pause) };
            future::join3(node.core.read_index(deadline), node.barrier(deadline), resume).await
        };
        let (_, (read_index, view, ())) = future::join(node.propose(tick()), reading).await;
        assert_eq!((read_index.unwrap(), view.unwrap().applied_index()), (index + 1, index + 1));
    }
}
