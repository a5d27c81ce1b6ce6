//! Puts the use of keys before changes.
//!
//! A change costs every member several times what a cryptographic request costs one of them, and most
//! of that outside the request, where the fair scheduler has no say. So while a node is busy with
//! cryptographic requests, it starts changes in small groups, with pauses between them. A group costs
//! much less than its changes would one by one.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use keystead_types::AccountId;
use tokio::time::{Instant, sleep_until, timeout};

use super::fair_semaphore::{FairSemaphore, Permit};

/// A node is busy when it has so many cryptographic requests in progress for each processor.
const BUSY_REQUESTS: usize = 4;
/// It then counts as busy for this long.
const BUSY_MS: u64 = 200;
/// The changes in a group, for each processor.
const GROUP_CHANGES: usize = 2;
const GROUP_INTERVAL: Duration = Duration::from_millis(50);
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
    /// When the latest group starts, and how many changes it has.
    group: Mutex<(Instant, usize)>,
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
            group: Mutex::new((Instant::now(), 0)),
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
        let (start, changes) = &mut *self.group.lock().unwrap_or_else(PoisonError::into_inner);
        let (now, end) = (Instant::now(), *start + GROUP_INTERVAL);
        if now >= end || *changes >= GROUP_CHANGES * self.processors {
            (*start, *changes) = (now.max(end), 0);
        }
        *changes += 1;
        *start
    }

    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX / 2)
    }
}

impl KeyUseInProgress<'_> {
    /// Only a request that succeeds makes the node busy, so strangers alone delay no change.
    pub fn succeeded(self) {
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
        assert_eq!(time_of_changes(GROUP_CHANGES).await, GROUP_INTERVAL);
        // These changes do not end. After one long wait the node is no longer busy.
        assert_eq!(time_of_changes(100).await, GROUP_INTERVAL + MAX_WAIT);
    }
}
