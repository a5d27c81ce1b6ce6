//! What a follower remembers of its calls to the leader, for `new_leader` and `unreachable_leader`.

use std::time::Duration;

use keystead_types::NodeId;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::types::Vote;

/// How long a leader that does not answer is kept waiting.
const PATIENCE: Duration = Duration::from_secs(2);

/// The latest leader, and until when its requests wait for the check.
#[derive(Debug, Default)]
pub(crate) struct LeaderCheck(Mutex<Option<(Vote, Option<Instant>)>>);

impl LeaderCheck {
    /// Returns the deadline of the check, unless that is done. The first call begins the check.
    pub(crate) fn deadline(&self, leader: Vote, now: Instant) -> Option<Instant> {
        let mut latest = self.lock();
        if latest.is_none_or(|(known, _)| known != leader) {
            *latest = Some((leader, Some(now + PATIENCE)));
        }
        latest.and_then(|(_, deadline)| deadline).filter(|deadline| now < *deadline)
    }

    pub(crate) fn is_done(&self, leader: Vote) -> bool {
        *self.lock() == Some((leader, None))
    }

    pub(crate) fn finish(&self, leader: Vote) {
        *self.lock() = Some((leader, None));
    }

    fn lock(&self) -> MutexGuard<'_, Option<(Vote, Option<Instant>)>> {
        self.0.lock()
    }
}

/// The leader whose last answer this node has missed, and since when it has missed all.
#[derive(Debug, Default)]
pub(crate) struct FailedCalls(Mutex<Option<(NodeId, Instant)>>);

impl FailedCalls {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<(NodeId, Instant)>> {
        self.0.lock()
    }
}
