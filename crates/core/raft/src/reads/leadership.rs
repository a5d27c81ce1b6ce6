//! What the read barrier needs to know of a leader. While nothing changes, it need not ask Raft's task.

use std::sync::Arc;

use keystead_types::NodeId;
use parking_lot::{Mutex, MutexGuard};

use crate::types::{LogId, StoredMembership, Vote};

/// A consistent copy of a leader's Raft state.
#[derive(Clone)]
pub struct Leadership {
    pub(crate) vote: Vote,
    pub commit_index: u64,
    pub(crate) membership: Arc<StoredMembership>,
}

impl Leadership {
    /// Returns `None` unless `node` leads by its `vote`, and knows the commit index. A leader knows it
    /// only once an entry of its own term is committed.
    pub fn of(
        node: NodeId,
        vote: Vote,
        committed: Option<LogId>,
        membership: Arc<StoredMembership>,
    ) -> Option<Self> {
        let leads = vote.committed && vote.leader_id.node_id == node.0;
        let own = committed.filter(|id| leads && id.leader_id == vote.leader_id)?;
        Some(Self { vote, commit_index: own.index, membership })
    }

    /// Returns whether the whole log, which ends at `last`, is committed.
    pub fn is_settled(&self, last: Option<LogId>) -> bool {
        last.is_some_and(|last| last.index == self.commit_index)
    }

    /// Returns whether one `follower` that has this `vote` is all the confirmation that the leader needs.
    pub fn is_confirmed_by(&self, follower: NodeId, vote: Vote) -> bool {
        self.vote == vote && self.is_majority(&[self.vote.leader_id.node_id, follower.0])
    }

    /// Returns whether these nodes are a majority of the voters. A joint membership needs a majority
    /// of each voter set.
    pub fn is_majority(&self, nodes: &[u64]) -> bool {
        self.membership
            .membership()
            .get_joint_config()
            .iter()
            .all(|voters| voters.iter().filter(|id| nodes.contains(id)).count() > voters.len() / 2)
    }
}

/// The state of a leader whose whole log was committed, with the version of that log. Until the log
/// changes, the commit index cannot grow, and the leader has voted for no other node.
#[derive(Default)]
pub(crate) struct SettledLeadership(Mutex<Option<(u64, Leadership)>>);

impl SettledLeadership {
    pub(crate) fn get(&self, log_version: u64) -> Option<Leadership> {
        self.lock()
            .as_ref()
            .filter(|(version, _)| *version == log_version)
            .map(|kept| kept.1.clone())
    }

    /// `log_version` must have been read before `leadership`.
    pub(crate) fn set(&self, log_version: u64, leadership: Leadership) {
        *self.lock() = Some((log_version, leadership));
    }

    fn lock(&self) -> MutexGuard<'_, Option<(u64, Leadership)>> {
        self.0.lock()
    }
}
