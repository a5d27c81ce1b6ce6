//! Puts the use of keys before changes.
//!
//! A change costs every member several times what a cryptographic request costs one of them, and most
//! of that outside the request, where the fair scheduler has no say. So while a node is busy with
//! cryptographic requests, it starts changes in small groups, with pauses between them. A group costs
//! much less than its changes would one by one.
//!
//! The pauses are as long as the node takes for a number of cryptographic requests. So changes get the
//! same share of fast and of slow processors.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use keystead_types::AccountId;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use super::fair_semaphore::{FairSemaphore, Permit};

/// A node is busy when it has so many cryptographic requests in progress for each processor.
const BUSY_REQUESTS: usize = 4;
/// It then counts as busy for this long.
const BUSY_MS: u64 = 200;
/// The changes in a group, for each processor.
const GROUP_CHANGES: usize = 4;
/// This gives changes less than half of the processors.
const KEY_USES_PER_CHANGE: usize = 5;
/// The rate of cryptographic requests is measured over at least this time.
const SAMPLE_TIME: Duration = Duration::from_millis(20);
/// Beside slow requests, such as RSA signatures, groups still start this often.
const MAX_GROUP_INTERVAL: Duration = Duration::from_millis(50);
/// A change that has waited this long goes ahead.
const MAX_WAIT: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub struct ChangePacer {
    processors: usize,
    started: Instant,
    key_uses: AtomicUsize,
    /// In milliseconds since `started`.
    busy_until: AtomicU64,
    turns: Arc<FairSemaphore<AccountId>>,
    /// The cryptographic requests that have succeeded since `Group::sampled_at`.
    sampled_uses: AtomicUsize,
    group: Mutex<Group>,
}

/// The latest group of changes.
#[derive(Debug)]
struct Group {
    start: Instant,
    changes: usize,
    /// The time from its start to that of the next.
    interval: Duration,
    sampled_at: Instant,
}

/// Counts a cryptographic request as in progress until it is dropped.
pub struct KeyUseInProgress<'a>(&'a ChangePacer);

impl ChangePacer {
    pub(super) fn new(processors: usize) -> Self {
        Self {
            processors,
            started: Instant::now(),
            key_uses: AtomicUsize::new(0),
            busy_until: AtomicU64::new(0),
            turns: FairSemaphore::new(GROUP_CHANGES * processors, usize::MAX),
            sampled_uses: AtomicUsize::new(0),
            group: Mutex::new(Group {
                start: Instant::now(),
                changes: 0,
                interval: MAX_GROUP_INTERVAL,
                sampled_at: Instant::now(),
            }),
        }
    }

    pub fn begin_key_use(&self) -> KeyUseInProgress<'_> {
        self.key_uses.fetch_add(1, Ordering::Relaxed);
        KeyUseInProgress(self)
    }

    /// Waits until a change may go ahead. The caller keeps the result until the change is applied.
    pub async fn wait_for_turn(&self, account: AccountId) -> Option<Permit<AccountId>> {
        if self.now() >= self.busy_until.load(Ordering::Relaxed) {
            return None;
        }
        let waiting = async {
            let turn = self.turns.acquire(account).await;
            let start = self.join_group();
            if start > Instant::now() {
                sleep_until(start).await;
            }
            turn
        };
        let arrived = Instant::now();
        let turn = timeout(MAX_WAIT, waiting).await.ok().flatten();
        crate::metrics::record_change_delay(arrived.elapsed());
        turn
    }

    /// Returns when the group starts.
    fn join_group(&self) -> Instant {
        let mut group = self.group.lock();
        let (now, size) = (Instant::now(), GROUP_CHANGES * self.processors);
        if now >= group.sampled_at + SAMPLE_TIME {
            let uses = self.sampled_uses.swap(0, Ordering::Relaxed).max(1);
            let interval =
                (now - group.sampled_at).mul_f64((size * KEY_USES_PER_CHANGE) as f64 / uses as f64);
            (group.interval, group.sampled_at) = (interval.min(MAX_GROUP_INTERVAL), now);
        }
        let end = group.start + group.interval;
        if now >= end || group.changes >= size {
            (group.start, group.changes) = (now.max(end), 0);
        }
        group.changes += 1;
        group.start
    }

    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX / 2)
    }
}

impl KeyUseInProgress<'_> {
    /// Only a request that succeeds makes the node busy, so strangers alone delay no change.
    pub fn succeeded(self) {
        self.0.sampled_uses.fetch_add(1, Ordering::Relaxed);
        if self.0.key_uses.load(Ordering::Relaxed) >= BUSY_REQUESTS * self.0.processors {
            self.0.busy_until.store(self.0.now() + BUSY_MS, Ordering::Relaxed);
        }
    }
}

impl Drop for KeyUseInProgress<'_> {
    fn drop(&mut self) {
        self.0.key_uses.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn changes_keep_their_share_on_a_faster_node() {
        for uses_per_ms in [BUSY_REQUESTS, 4 * BUSY_REQUESTS] {
            let (pacer, mut changes) = (ChangePacer::new(1), 0);
            let using_keys = async {
                for _ in 0..2000 {
                    let uses = Vec::from_iter((0..uses_per_ms).map(|_| pacer.begin_key_use()));
                    uses.into_iter().for_each(KeyUseInProgress::succeeded);
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            };
            let changing = async {
                while pacer.wait_for_turn(AccountId::AWS).await.is_some() {
                    changes += 1;
                }
            };
            tokio::join!(biased; using_keys, changing);
            let percent = 100 * changes * KEY_USES_PER_CHANGE / (2000 * uses_per_ms);
            assert!((90..=110).contains(&percent), "{percent} % at {uses_per_ms}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn changes_wait_only_while_the_node_is_busy_and_not_for_ever() {
        let (pacer, account) = (ChangePacer::new(1), AccountId::from_number(1).unwrap());
        let time_of_changes = async |count| {
            let (began, mut turns) = (Instant::now(), Vec::new());
            for _ in 0..count {
                turns.push(pacer.wait_for_turn(account).await);
            }
            began.elapsed()
        };
        let begin_key_uses = |count| Vec::from_iter((0..count).map(|_| pacer.begin_key_use()));

        begin_key_uses(BUSY_REQUESTS - 1).into_iter().for_each(KeyUseInProgress::succeeded);
        drop(begin_key_uses(100));
        assert_eq!(time_of_changes(100).await, Duration::ZERO);

        begin_key_uses(BUSY_REQUESTS).into_iter().for_each(KeyUseInProgress::succeeded);
        assert_eq!(time_of_changes(GROUP_CHANGES).await, Duration::ZERO);
        assert_eq!(time_of_changes(GROUP_CHANGES).await, MAX_GROUP_INTERVAL);
        // These changes do not end. After one long wait the node is no longer busy.
        assert_eq!(time_of_changes(100).await, MAX_GROUP_INTERVAL + MAX_WAIT);
    }
}
