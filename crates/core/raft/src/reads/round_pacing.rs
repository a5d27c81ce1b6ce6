//! Decides whether the next round of the barrier waits for more requests.
//!
//! A round costs more processor time than a request, and the requests of a round then share one
//! write of the audit trail. So a busy node does more if its rounds are fewer and larger. A node with
//! idle processors would only answer later.
//!
//! The sign of busy processors is that many answers take several times as long as the quickest one.
//! Neither the distance of the leader, the usual jitter of a network nor a single pause does that.

use std::time::Duration;

/// With fewer concurrent requests, a larger round would save too little.
const MIN_REQUESTS: usize = 4;
/// An answer counts as slow if its queueing is this multiple of the quickest time, and `MIN_QUEUEING`.
const SLOW_FACTOR: u32 = 2;
const MIN_QUEUEING: Duration = Duration::from_micros(200);
/// A node is busy if so many of its last 16 answers were slow.
const BUSY_ANSWERS: u32 = 6;
/// On a busy node, an answered client calls again within about this multiple of the queueing time.
const WAIT_FACTOR: u32 = 4;
/// The timer can add a millisecond.
const MAX_WAIT: Duration = Duration::from_millis(3);
/// The quickest time doubles in about 700 slower answers, because the leader can move.
const FORGETTING_DIVISOR: u32 = 1024;

#[derive(Default)]
pub(crate) struct RoundPacing {
    quickest_answer: Option<Duration>,
    /// One bit for each of the latest answers, which is set if the answer was slow.
    slow_answers: u16,
    /// How much longer than the quickest one the last slow answer took.
    queueing: Duration,
}

impl RoundPacing {
    /// Notes how long it took to get a read index.
    pub(crate) fn record_answer(&mut self, took: Duration) {
        let remembered = self.quickest_answer.map(|time| time + time / FORGETTING_DIVISOR);
        let quickest = remembered.map_or(took, |remembered| remembered.min(took));
        self.quickest_answer = Some(quickest);
        let is_slow = took - quickest >= MIN_QUEUEING.max(SLOW_FACTOR * quickest);
        self.slow_answers = self.slow_answers << 1 | u16::from(is_slow);
        if is_slow {
            self.queueing = took - quickest;
        }
    }

    /// Returns how long the next round may wait for so many requests.
    pub(crate) fn wait_for(&self, requests: usize) -> Option<Duration> {
        let is_busy = self.slow_answers.count_ones() >= BUSY_ANSWERS;
        (is_busy && requests >= MIN_REQUESTS).then(|| MAX_WAIT.min(WAIT_FACTOR * self.queueing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the wait after answers that took so many microseconds, in whole tenths of a millisecond.
    fn wait_after(answers: &[u64], requests: usize) -> Option<u128> {
        let mut pacing = RoundPacing::default();
        answers.iter().for_each(|micros| pacing.record_answer(Duration::from_micros(*micros)));
        pacing.wait_for(requests).map(|wait| (wait.as_micros() + 50) / 100)
    }

    /// Returns one quick answer, and then sixteen others.
    fn slowed(quick: u64, others: u64) -> Vec<u64> {
        [vec![quick], vec![others; 16]].concat()
    }

    #[test]
    fn wait_grows_with_the_queueing_up_to_a_limit() {
        assert_eq!(wait_after(&slowed(50, 200), 8), None);
        assert_eq!(wait_after(&slowed(100, 600), 8), Some(20));
        assert_eq!(wait_after(&slowed(100, 90_000), 8), Some(30));
    }

    #[test]
    fn a_single_answer_neither_begins_nor_ends_the_waiting() {
        assert_eq!(wait_after(&[100, 90_000], 8), None);
        assert_eq!(wait_after(&[slowed(100, 5000), vec![100]].concat(), 8), Some(30));
        assert_eq!(wait_after(&[slowed(100, 5000), vec![100; 16]].concat(), 8), None);
    }

    #[test]
    fn few_requests_do_not_wait() {
        assert_eq!(wait_after(&slowed(100, 5000), 3), None);
    }

    #[test]
    fn distance_and_jitter_are_no_queueing_also_after_the_leader_has_moved() {
        assert_eq!(wait_after(&slowed(500, 1200), 8), None);
        let moved = [vec![1000], vec![4000; 1500]].concat();
        assert_eq!(wait_after(&moved[..100], 8), Some(30));
        assert_eq!(wait_after(&moved, 8), None);
    }
}
