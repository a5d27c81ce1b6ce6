//! Computes the time that a leader proposes for the replicated clock.
//!
//! A leader proposes the greatest time that a majority of the voters' clocks have reached. So one
//! wrong clock, even the leader's, does not move the replicated clock. To limit jumps, a proposal
//! is at most the previous one, plus the monotonic time since, plus one second. This limit starts
//! only when a majority's clocks have agreed: until then, the previous proposal may be wrong.
//!
//! Many proposals could still add up to any jump. So the time does not gain on clocks that are far
//! ahead. If they stay there, it follows in one step. The state records such a step, and the gap
//! after all nodes were off, as a leap ([`ClockLeap`]).

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use keystead_state_machine::{ClockLeap, View};
use keystead_types::{NodeId, UnixMillis};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// How much more than the elapsed monotonic time one proposal may advance the replicated clock.
const MAX_JUMP_MS: u64 = 1000;
/// How long the clocks of a majority must be far ahead until the time follows them.
const LEAP_DELAY: Duration = Duration::from_secs(600);
/// How long a voter's clock report is valid.
const CLOCK_REPORT_TTL: Duration = Duration::from_secs(3);
/// A clock report that takes longer to arrive is ignored.
const MAX_ROUND_TRIP: Duration = Duration::from_secs(1);
/// The largest difference at which two clocks still agree. Greater skew is logged as an error.
const MAX_SKEW_MS: u64 = 2000;

/// The replicated clock in one View.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReplicatedClock {
    pub(crate) time: UnixMillis,
    /// Grows whenever an operator sets the clock back.
    pub(crate) set_back_ms: u64,
}

impl ReplicatedClock {
    pub(crate) fn of(view: &View) -> Self {
        Self { time: view.clock(), set_back_ms: view.clock_set_back_ms() }
    }
}

/// Computes the time to propose.
#[derive(Debug, Default)]
pub(crate) struct TimeProposer {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// All times here are from after this much was taken off the replicated clock.
    set_back_ms: u64,
    /// The last observed value of the replicated clock, to detect that another node advanced it.
    last_seen_time: Option<UnixMillis>,
    /// The last proposed or observed time, and the instant at which it was current. After a restart
    /// this is `None` until the replicated clock advances or this node proposes a time.
    anchor: Option<(UnixMillis, Instant)>,
    /// Whether the clocks of a majority have agreed since the process started.
    majority_has_agreed: bool,
    /// The last observed value of the replicated clock, and since when this node has seen it.
    applied_time: Option<(UnixMillis, Instant)>,
    /// Since when the clocks of a majority have been a leap ahead of the proposed time.
    far_ahead_since: Option<Instant>,
    reports: BTreeMap<NodeId, (UnixMillis, Instant)>,
}

impl TimeProposer {
    /// Records a voter's wall clock, which this node requested at `asked`. Ignores a late response,
    /// for example after this process was paused, because its time is outdated.
    pub(crate) fn record_voter_clock(
        &self,
        id: NodeId,
        clock: UnixMillis,
        asked: Instant,
        now: Instant,
    ) {
        if now.saturating_duration_since(asked) <= MAX_ROUND_TRIP {
            self.lock().reports.insert(id, (clock, now));
        }
    }

    /// Records the replicated clock. `clock` includes `shift`, an offset by which tests skip days.
    pub(crate) fn observe(&self, clock: ReplicatedClock, shift: u64, now: Instant) {
        self.lock().observe(clock, shift, now);
    }

    /// Returns the time to propose, from this node's wall clock and the reports of `voters`, plus
    /// the test offset `shift`. It is never before the replicated clock.
    pub(crate) fn next_time(
        &self,
        own: (NodeId, UnixMillis),
        voters: &[BTreeSet<u64>],
        replicated: ReplicatedClock,
        shift: u64,
        now: Instant,
    ) -> UnixMillis {
        let mut state = self.lock();
        state.reports.insert(own.0, (own.1, now));
        let floor = replicated.time;
        if !state.observe(replicated, shift, now) {
            return floor;
        }
        let reached = state.joint_quorum_time(voters, now);
        let time = match (state.anchor, reached) {
            (None, None) => return floor,
            (None, Some(reached)) => reached,
            (Some((time, since)), reached) => {
                let passed = time.plus(millis(now.saturating_duration_since(since)));
                let limit = if state.majority_has_agreed {
                    state.limit(passed, reached, now)
                } else {
                    UnixMillis(u64::MAX)
                };
                reached.map_or(passed, |reached| reached.min(limit)).max(time)
            }
        };
        // Keep the anchor from falling behind the replicated clock.
        let time = time.max(UnixMillis(floor.0.saturating_sub(shift)));
        state.anchor = Some((time, now));
        state.majority_has_agreed |= voters.iter().all(|set| state.majority_agrees(set, now));
        let proposed = time.plus(shift).max(floor);
        state.last_seen_time = Some(proposed);
        if proposed == floor {
            // While the time stands still, new waiting periods begin too early. Its catching up is a leap.
            state.applied_time = Some((floor, now));
        }
        proposed
    }

    /// Returns how much of the advance from the replicated clock to `proposed` this node has not seen
    /// pass, if that is a leap. Call this after `next_time`.
    pub(crate) fn leap_ms(&self, proposed: UnixMillis, now: Instant) -> u64 {
        let Some((applied, since)) = self.lock().applied_time else { return 0 };
        let passed = applied.plus(millis(now.saturating_duration_since(since)));
        Some(proposed.0.saturating_sub(passed.0)).filter(|ms| *ms >= ClockLeap::MIN_MS).unwrap_or(0)
    }

    /// Returns the time that a majority's clocks have reached. Unlike `next_time`, this does not
    /// limit how fast the time advances.
    pub(crate) fn majority_time(
        &self,
        own: (NodeId, UnixMillis),
        voters: &[BTreeSet<u64>],
        replicated: ReplicatedClock,
        shift: u64,
        now: Instant,
    ) -> UnixMillis {
        let mut state = self.lock();
        state.reports.insert(own.0, (own.1, now));
        let reached = state.joint_quorum_time(voters, now);
        reached.map_or(replicated.time, |time| time.plus(shift).max(replicated.time))
    }

    /// The voters whose clocks are off by more than two seconds, and by how many milliseconds.
    pub(crate) fn skewed_clocks(&self, voters: &BTreeSet<u64>, now: Instant) -> Vec<(NodeId, u64)> {
        let state = self.lock();
        let Some(reached) = state.quorum_time(voters, now) else { return Vec::new() };
        let off = |id: &u64| Some((NodeId(*id), state.clock_of(*id, now)?.0.abs_diff(reached.0)));
        voters.iter().filter_map(off).filter(|(_, off)| *off > MAX_SKEW_MS).collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Returns false if the clock is from before a reset that this node has already seen.
    fn observe(&mut self, replicated: ReplicatedClock, shift: u64, now: Instant) -> bool {
        let ReplicatedClock { time: clock, set_back_ms } = replicated;
        if set_back_ms < self.set_back_ms {
            return false;
        }
        if set_back_ms > self.set_back_ms {
            *self = Self { set_back_ms, reports: mem::take(&mut self.reports), ..Self::default() };
        }
        if self.last_seen_time.is_some_and(|last_seen| clock > last_seen) {
            self.anchor = Some((UnixMillis(clock.0.saturating_sub(shift)), now));
        }
        self.last_seen_time = self.last_seen_time.max(Some(clock));
        if self.applied_time.is_none_or(|(applied, _)| clock > applied) {
            self.applied_time = Some((clock, now));
        }
        true
    }

    /// Returns the latest time to propose, if the monotonic clock says that it is `passed`.
    fn limit(
        &mut self,
        passed: UnixMillis,
        reached: Option<UnixMillis>,
        now: Instant,
    ) -> UnixMillis {
        let Some(reached) = reached.filter(|reached| *reached >= passed.plus(ClockLeap::MIN_MS))
        else {
            self.far_ahead_since = None;
            return passed.plus(MAX_JUMP_MS);
        };
        let since = *self.far_ahead_since.get_or_insert(now);
        if now.saturating_duration_since(since) < LEAP_DELAY {
            return passed;
        }
        self.far_ahead_since = None;
        reached
    }

    /// Estimates the current time on a voter's clock.
    fn clock_of(&self, id: u64, now: Instant) -> Option<UnixMillis> {
        let (clock, at) = self.reports.get(&NodeId(id))?;
        let age = now.saturating_duration_since(*at);
        (age <= CLOCK_REPORT_TTL).then(|| clock.plus(millis(age)))
    }

    /// The greatest time that a majority has reached in each voter set of a joint configuration.
    fn joint_quorum_time(&self, voters: &[BTreeSet<u64>], now: Instant) -> Option<UnixMillis> {
        voters.iter().map(|set| self.quorum_time(set, now)).min().flatten()
    }

    /// Returns the greatest time that a majority has reached, if a majority has reported.
    fn quorum_time(&self, voters: &BTreeSet<u64>, now: Instant) -> Option<UnixMillis> {
        self.clocks(voters, now).get(voters.len() / 2).copied()
    }

    /// Whether the clocks of a majority are close together.
    fn majority_agrees(&self, voters: &BTreeSet<u64>, now: Instant) -> bool {
        let clocks = self.clocks(voters, now);
        let spread = |some: &[UnixMillis]| some[0].0 - some[some.len() - 1].0;
        clocks.windows(voters.len() / 2 + 1).any(|some| spread(some) <= MAX_SKEW_MS)
    }

    /// Estimates the current times on the voters' clocks, the latest first.
    fn clocks(&self, voters: &BTreeSet<u64>, now: Instant) -> Vec<UnixMillis> {
        let mut clocks: Vec<_> = voters.iter().filter_map(|id| self.clock_of(*id, now)).collect();
        clocks.sort_unstable_by(|a, b| b.cmp(a));
        clocks
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    const START: UnixMillis = UnixMillis(1_800_000_000_000);
    const NO_SHIFT: u64 = 0;

    fn unreset(time: UnixMillis) -> ReplicatedClock {
        ReplicatedClock { time, set_back_ms: 0 }
    }

    /// A simulated Region with three voters. Voter 1 is the local node.
    struct Region {
        time: TimeProposer,
        started_at: Instant,
        clock: UnixMillis,
    }

    impl Region {
        fn new() -> Self {
            let (time, clock) = (TimeProposer::default(), UnixMillis(START.0 - HOUR_MS));
            Self { time, started_at: Instant::now(), clock }
        }

        /// Proposes a time `after` ms from the start. `off` holds each voter's clock error in ms.
        fn propose(&mut self, after: u64, off: [i64; 3]) -> UnixMillis {
            let now = self.started_at + Duration::from_millis(after);
            let clock = |off: i64| START.plus(after).0.saturating_add_signed(off);
            for (id, off) in [(2, off[1]), (3, off[2])] {
                self.time.record_voter_clock(NodeId(id), UnixMillis(clock(off)), now, now);
            }
            let own = (NodeId(1), UnixMillis(clock(off[0])));
            let voters = [BTreeSet::from([1, 2, 3])];
            self.clock = self.time.next_time(own, &voters, unreset(self.clock), NO_SHIFT, now);
            self.clock
        }
    }

    #[test]
    fn one_skewed_clock_is_ignored_even_on_the_leader() {
        let hour = i64::try_from(HOUR_MS).unwrap();
        for wrong in [hour, -hour] {
            for voter in 0..3 {
                let mut region = Region::new();
                let mut off = [0; 3];
                off[voter] = wrong;
                for after in [0, 500, 1000, 60_000] {
                    let proposed = region.propose(after, off);
                    assert_eq!(proposed, START.plus(after), "voter {voter} off by {wrong}");
                }
            }
        }
    }

    #[test]
    fn clock_jump_of_a_majority_is_rate_limited() {
        let mut region = Region::new();
        region.propose(0, [0, 0, 0]);
        let jumped = region.propose(100, [60_000; 3]);
        assert_eq!(jumped, START.plus(100 + MAX_JUMP_MS));
        assert!(region.propose(200, [-3_600_000; 3]) >= jumped, "never back");
    }

    #[test]
    fn slow_clock_that_reports_first_does_not_delay_the_time() {
        let mut region = Region::new();
        let (own, voters) = ((NodeId(1), START), [BTreeSet::from([1, 2, 3])]);
        let (day, now) = (24 * HOUR_MS, region.started_at);
        region.time.record_voter_clock(NodeId(2), UnixMillis(START.0 - day), now, now);
        let time =
            region.time.next_time(own, &voters, unreset(region.clock), NO_SHIFT, region.started_at);
        assert_eq!(time, region.clock, "the region is not younger than it was");
        let day = i64::try_from(24 * HOUR_MS).unwrap();
        assert_eq!(region.propose(1000, [0, -day, 0]), START.plus(1000));
        assert_eq!(region.propose(2000, [day; 3]), START.plus(2000));
    }

    #[test]
    fn many_proposals_do_not_creep_towards_clocks_that_are_far_ahead() {
        let mut region = Region::new();
        region.propose(0, [0, 0, 0]);
        for after in 1..5000 {
            assert_eq!(region.propose(after, [3_600_000; 3]), START.plus(after));
        }
        let soon = region.started_at + Duration::from_secs(5);
        region.time.observe(unreset(region.clock), NO_SHIFT, soon);
        let after = millis(LEAP_DELAY) + 1;
        let proposed = region.propose(after, [3_600_000; 3]);
        assert_eq!(proposed, START.plus(after + HOUR_MS));
        let now = region.started_at + Duration::from_millis(after);
        assert!(region.time.leap_ms(proposed, now).abs_diff(HOUR_MS) < 5000);
    }

    #[test]
    fn the_time_in_which_all_nodes_were_off_is_a_leap_and_an_idle_day_is_none() {
        let mut region = Region::new();
        let proposed = region.propose(0, [0, 0, 0]);
        assert_eq!(region.time.leap_ms(proposed, region.started_at), HOUR_MS);
        region.time.observe(unreset(proposed), NO_SHIFT, region.started_at);
        let proposed = region.propose(24 * HOUR_MS, [0, 0, 0]);
        let now = region.started_at + Duration::from_millis(24 * HOUR_MS);
        assert_eq!(region.time.leap_ms(proposed, now), 0);
    }

    #[test]
    fn a_view_from_before_a_reset_does_not_move_the_clock_ahead_again() {
        let mut region = Region::new();
        let wrong = region.propose(0, [3_600_000; 3]);
        let (own, voters, now) = ((NodeId(1), START), [BTreeSet::from([1])], region.started_at);
        let reset = ReplicatedClock { time: START, set_back_ms: HOUR_MS };
        for (clock, expected) in [(reset, START), (unreset(wrong), wrong), (reset, START)] {
            assert_eq!(region.time.next_time(own, &voters, clock, NO_SHIFT, now), expected);
        }
    }

    #[test]
    fn without_a_majority_time_follows_the_monotonic_clock() {
        let mut region = Region::new();
        region.propose(0, [0, 0, 0]);
        let now = region.started_at + Duration::from_secs(60);
        let own = (NodeId(1), UnixMillis(START.0 + 5 * HOUR_MS));
        let voters = [BTreeSet::from([1, 2, 3])];
        let time = region.time.next_time(own, &voters, unreset(region.clock), NO_SHIFT, now);
        assert_eq!(time, START.plus(60_000));
    }

    #[test]
    fn majority_time_ignores_local_skew() {
        let hour = i64::try_from(HOUR_MS).unwrap();
        for wrong in [hour, -hour] {
            let mut region = Region::new();
            region.propose(0, [wrong, 0, 0]);
            let own = (NodeId(1), UnixMillis(START.0.saturating_add_signed(wrong)));
            let voters = [BTreeSet::from([1, 2, 3])];
            let time = region.time.majority_time(
                own,
                &voters,
                unreset(region.clock),
                500,
                region.started_at,
            );
            assert_eq!(time, START.plus(500));
        }
    }

    #[test]
    fn local_pause_is_not_reported_as_clock_skew() {
        let mut region = Region::new();
        region.propose(0, [0, 0, 0]);
        let woken = region.started_at + Duration::from_secs(60);
        let voters = BTreeSet::from([1, 2, 3]);
        region.time.record_voter_clock(NodeId(1), START.plus(60_000), woken, woken);
        for other in [2, 3] {
            region.time.record_voter_clock(NodeId(other), START, region.started_at, woken);
        }
        assert_eq!(region.time.skewed_clocks(&voters, woken), []);
        region.time.record_voter_clock(NodeId(2), START.plus(60_000), woken, woken);
        assert_eq!(region.time.skewed_clocks(&voters, woken), []);
    }

    #[test]
    fn skewed_clock_is_detected() {
        let mut region = Region::new();
        region.propose(0, [0, 0, 2500]);
        let voters = BTreeSet::from([1, 2, 3]);
        assert_eq!(region.time.skewed_clocks(&voters, region.started_at), [(NodeId(3), 2500)]);
    }
}
