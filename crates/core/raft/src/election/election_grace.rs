//! Gives an election the time that it needs on slow disks and between distant sites.
//!
//! An election takes four syncs in a row. The candidate and then a voter save the vote, and both
//! save it again once it has won. Raft's task does nothing else during such a sync. If its timer
//! runs out meanwhile, it starts the next election, and so no election ever ends.
//!
//! Openraft's timeouts are fixed, but each election that its timer starts begins with a pre-vote.
//! So a node that has saved a vote neither requests nor grants pre-votes for a *grace period*. The
//! period follows the measured latencies, and grows with each election that fails. It shrinks again
//! when a leader commits an entry. Pre-votes change no state, so none of this affects safety.
//!
//! The time until followers notice the loss of an established leader does not grow. It must stay
//! below `Timings::quorum_loss_pause`, or a leader without a majority would never be replaced.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::latencies::Latencies;
use crate::timings::Timings;
use crate::types::{Vote, VoteResponse};

/// After a voter's sync, its answer, the leader's sync and the leader's first request remain, and
/// the voter's check of that leader (`crate::election::new_leader`).
const STEPS_AFTER_VOTE: u32 = 4;
/// The part of the period that comes from failed elections doubles at most this often.
const MAX_DOUBLINGS: u32 = 3;
/// One stall of the disk must not keep a node out of elections for long.
pub(crate) const MAX_GRACE_PERIOD: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct ElectionGrace {
    timings: Timings,
    latencies: Arc<Latencies>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    is_saving_vote: bool,
    ends_at: Option<Instant>,
    /// The term of the latest vote, until an entry of that term is committed.
    undecided_term: Option<u64>,
    /// How many terms in a row have ended without a committed entry.
    failed_elections: u32,
}

impl ElectionGrace {
    pub(crate) fn new(timings: Timings, latencies: Arc<Latencies>) -> Self {
        Self { timings, latencies, state: Mutex::default() }
    }

    pub(crate) fn latencies(&self) -> &Arc<Latencies> {
        &self.latencies
    }

    /// Whether an election is still being given time, so that no other should begin.
    pub(crate) fn is_running(&self) -> bool {
        let state = self.lock();
        state.is_saving_vote || state.ends_at.is_some_and(|end| Instant::now() < end)
    }

    pub(crate) fn before_saving_vote(&self, vote: &Vote) {
        let mut state = self.lock();
        state.is_saving_vote = true;
        // A starting node raises its term by a vote for node 0. That is no election.
        if vote.leader_id.node_id == 0 {
            return;
        }
        let term = vote.leader_id.term;
        if state.undecided_term.replace(term).is_some_and(|earlier| earlier < term) {
            state.failed_elections = state.failed_elections.saturating_add(1);
            metrics::counter!("keystead_raft_failed_elections_total").increment(1);
        }
    }

    pub(crate) fn after_saving_vote(&self) {
        self.begin();
        self.lock().is_saving_vote = false;
    }

    /// Begins a grace period. A transfer of leadership does so before anybody has saved a vote.
    pub(crate) fn begin(&self) {
        let mut state = self.lock();
        state.ends_at = Some(Instant::now() + self.period(state.failed_elections));
    }

    /// Notes that an entry of `term` is committed, so the election of that term has succeeded.
    pub(crate) fn note_commit(&self, term: u64) {
        let mut state = self.lock();
        if state.undecided_term.take_if(|undecided| *undecided <= term).is_some() {
            state.failed_elections = 0;
            state.ends_at = state.ends_at.min(Some(Instant::now() + self.period(0)));
        }
    }

    /// Returns how much longer an election takes than on fast machines with the default timings.
    /// Whatever waits for an election adds this to its own limit.
    pub(crate) fn extra_election_time(&self) -> Duration {
        let default = Timings::default().election_timeout_max;
        4 * self.timings.election_timeout_max.saturating_sub(default) + 2 * self.period(0)
    }

    fn period(&self, failed_elections: u32) -> Duration {
        let lease = self.timings.election_timeout_max;
        let mut period = STEPS_AFTER_VOTE * self.latencies.step();
        if let Some(doublings) = failed_elections.checked_sub(1) {
            period += lease * (1 << doublings.min(MAX_DOUBLINGS));
        }
        period.min(MAX_GRACE_PERIOD)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Returns the answer to a pre-vote during a grace period. It has the lowest vote, because the node
/// that asked would spend a sync on a higher one.
pub(crate) fn denied_pre_vote() -> VoteResponse {
    VoteResponse::new(Vote::new(0, 0), None, false)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Saves a vote, and returns the milliseconds until the node takes part in pre-votes again.
    async fn grace_after_vote(grace: &ElectionGrace, term: u64) -> u128 {
        grace.before_saving_vote(&Vote::new(term, 1));
        assert!(grace.is_running());
        grace.after_saving_vote();
        let began = Instant::now();
        while grace.is_running() {
            tokio::time::advance(Duration::from_millis(100)).await;
        }
        began.elapsed().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn grows_with_failed_elections_and_shrinks_after_a_commit() {
        let grace = ElectionGrace::default();
        for (term, expected) in [(1, 0), (1, 0), (2, 400), (3, 800), (4, 1600), (5, 3200)] {
            assert_eq!(grace_after_vote(&grace, term).await, expected);
        }
        grace.note_commit(4);
        assert_eq!(grace_after_vote(&grace, 6).await, 3200);
        grace.note_commit(6);
        assert_eq!(grace_after_vote(&grace, 7).await, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn follows_the_disk_up_to_a_limit() {
        let grace = ElectionGrace::default();
        for (sync_ms, expected) in [(1000, 4000), (60_000, 10_000), (100, 400)] {
            grace.latencies().record_sync(Duration::from_millis(sync_ms));
            assert_eq!(grace_after_vote(&grace, 1).await, expected);
        }
    }
}
