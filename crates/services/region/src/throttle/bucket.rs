//! A lock-free token bucket.

use std::sync::atomic::{AtomicU64, Ordering};

const NANOS_PER_SEC: u64 = 1_000_000_000;

/// A bucket that holds one second's worth of tokens and starts full. The value is the time, in
/// nanoseconds, when the bucket will be full again. Taking a token adds `1 / rate` seconds.
#[derive(Debug, Default)]
pub(super) struct Bucket(AtomicU64);

impl Bucket {
    /// Takes a token at time `now`, given `rate` tokens per second. Returns `false` if the bucket
    /// is empty.
    pub(super) fn try_take(&self, now: u64, rate: u32) -> bool {
        self.take_within(now, rate, NANOS_PER_SEC)
    }

    /// Like [`Self::try_take`], but may also take a token of the next second.
    pub(super) fn try_borrow(&self, now: u64, rate: u32) -> bool {
        self.take_within(now, rate, 2 * NANOS_PER_SEC)
    }

    pub(super) fn empty(&self, now: u64) {
        self.0.fetch_max(now + NANOS_PER_SEC, Ordering::Relaxed);
    }

    fn take_within(&self, now: u64, rate: u32, window_nanos: u64) -> bool {
        let Some(one) = NANOS_PER_SEC.checked_div(u64::from(rate)) else { return false };
        let take = |full_at: u64| {
            let full_at = full_at.max(now) + one;
            (full_at <= now + window_nanos).then_some(full_at)
        };
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START_NS: u64 = 17 * NANOS_PER_SEC;

    fn drain_tokens(bucket: &Bucket, now: u64, rate: u32) -> usize {
        (0..10_000).take_while(|_| bucket.try_take(now, rate)).count()
    }

    #[test]
    fn bucket_holds_one_second_of_tokens_and_refills_at_its_rate() {
        for rate in [1, 3, 7, 1000] {
            let (bucket, tokens) = (Bucket::default(), rate as usize);
            assert_eq!(drain_tokens(&bucket, START_NS, rate), tokens, "{rate}: full");
            assert_eq!(drain_tokens(&bucket, START_NS, rate), 0, "{rate}: empty");
            assert_eq!(
                drain_tokens(&bucket, START_NS + NANOS_PER_SEC / u64::from(rate), rate),
                1,
                "{rate}: one"
            );
            assert_eq!(
                drain_tokens(&bucket, START_NS + 60 * NANOS_PER_SEC, rate),
                tokens,
                "{rate}: no more"
            );
        }
    }

    #[test]
    fn sustained_throughput_equals_the_refill_rate() {
        let bucket = Bucket::default();
        let asked =
            (0..20_000u64).filter(|at| bucket.try_take(START_NS + at * NANOS_PER_SEC / 2000, 100));
        // Over ten seconds, the bucket gives its initial 100 tokens and 1,000 refilled ones.
        assert!((1099..=1100).contains(&asked.count()));
    }

    #[test]
    fn zero_rate_or_backward_clock_yields_no_extra_tokens() {
        assert!(!Bucket::default().try_take(START_NS, 0));
        let bucket = Bucket::default();
        assert_eq!(
            drain_tokens(&bucket, START_NS, 5) + drain_tokens(&bucket, START_NS - NANOS_PER_SEC, 5),
            5
        );
    }

    #[test]
    fn concurrent_threads_take_each_token_exactly_once() {
        let bucket = Bucket::default();
        let taken: usize = std::thread::scope(|scope| {
            let takers: Vec<_> =
                (0..8).map(|_| scope.spawn(|| drain_tokens(&bucket, START_NS, 800))).collect();
            takers.into_iter().map(|taker| taker.join().unwrap()).sum()
        });
        assert_eq!(taken, 800);
    }
}
