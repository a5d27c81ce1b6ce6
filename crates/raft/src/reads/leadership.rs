//! What the read barrier needs to know of a leader. While nothing changes, it need not ask Raft's task.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::types::{StoredMembership, Vote};

/// A consistent copy of a leader's Raft state.
#[derive(Clone)]
pub(crate) struct Leadership {
    pub(crate) vote: Vote,
    pub(crate) commit_index: u64,
    pub(crate) membership: Arc<StoredMembership>,
}

impl Leadership {
    /// Returns whether these nodes are a majority of the voters. A joint membership needs a majority
    /// of each voter set.
    pub(crate) fn is_majority(&self, nodes: &[u64]) -> bool {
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
