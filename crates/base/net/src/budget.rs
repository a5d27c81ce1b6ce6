//! One memory budget for the requests and responses of all clients, authenticated or not.
//!
//! Three rules enforce the budget, and none of them rejects a small request:
//!
//! - Large requests share a quarter of the budget. Further large requests are rejected.
//! - A waiter is an unfinished request, an unread response or an open stream: it waits for a
//!   client. Waiters share half of the budget. Beyond that, they are evicted (their connections
//!   are closed): the largest first, then the oldest.
//! - When the budget is full, all reads pause. This cannot deadlock: at least half of the budget is
//!   then held by requests that finish without client input.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// The budget of all listeners that accept unauthenticated connections.
pub static CLIENT_BUDGET: Budget = Budget::new(128 << 20);

/// The budget of the admin and peer listeners. It is separate, so that clients cannot starve them.
pub(crate) static UNLIMITED: Budget = Budget::new(usize::MAX);

/// The size above which a reservation is large. A 64 KiB body with ordinary headers is below it.
const MAX_SMALL_BYTES: usize = 80 << 10;

/// A large waiter that has waited this long can be evicted to admit a new large request.
const EVICTABLE_AFTER: Duration = Duration::from_secs(2);

/// A memory limit, and the reservations against it.
pub struct Budget {
    limit: usize,
    /// Atomic, because every socket read checks this flag.
    is_full: AtomicBool,
    ledger: Mutex<Ledger>,
}

struct Ledger {
    /// The total reserved bytes. `large_bytes` and `waiting_bytes` are parts of it.
    used_bytes: usize,
    large_bytes: usize,
    waiting_bytes: usize,
    waiters: BTreeMap<EvictionRank, Waiter>,
    last_waiter_number: u64,
}

/// The eviction order of waiters: largest first (by log2 of the size), then oldest first.
type EvictionRank = (Reverse<u32>, u64);

struct Waiter {
    bytes: usize,
    since: Instant,
    close_signal: Arc<Notify>,
}

impl Budget {
    const fn new(limit: usize) -> Self {
        let ledger = Ledger {
            used_bytes: 0,
            large_bytes: 0,
            waiting_bytes: 0,
            waiters: BTreeMap::new(),
            last_waiter_number: 0,
        };
        Self { limit, is_full: AtomicBool::new(false), ledger: Mutex::new(ledger) }
    }

    /// Returns the size of the budget in bytes.
    pub fn limit(&self) -> usize {
        self.limit
    }

    pub fn used_bytes(&self) -> usize {
        lock(&self.ledger).used_bytes
    }

    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Creates an empty reservation. The caller must close its connection on `close_signal`.
    pub(crate) fn reservation(&'static self, close_signal: Arc<Notify>) -> Reservation {
        Reservation { budget: self, close_signal, state: Mutex::default() }
    }
}

impl Ledger {
    fn evict(&mut self, rank: EvictionRank) {
        if let Some(waiter) = self.waiters.remove(&rank) {
            self.waiting_bytes -= waiter.bytes;
            waiter.close_signal.notify_one();
        }
    }

    /// Frees `needed` bytes by evicting old large waiters, or evicts none and returns false.
    fn evict_old_large_waiters(&mut self, mut needed: usize) -> bool {
        let candidates =
            self.waiters.iter().take_while(|((size, _), _)| size.0 >= MAX_SMALL_BYTES.ilog2());
        let mut stale = Vec::new();
        for (rank, waiter) in candidates {
            if needed > 0
                && waiter.bytes > MAX_SMALL_BYTES
                && waiter.since.elapsed() >= EVICTABLE_AFTER
            {
                needed = needed.saturating_sub(waiter.bytes);
                stale.push(*rank);
            }
        }
        if needed == 0 {
            stale.into_iter().for_each(|rank| self.evict(rank));
        }
        needed == 0
    }
}

/// The memory of one request and its response. Dropping it returns the memory to the budget.
pub struct Reservation {
    budget: &'static Budget,
    close_signal: Arc<Notify>,
    state: Mutex<ReservationState>,
}

#[derive(Default)]
struct ReservationState {
    bytes: usize,
    /// The key in `Ledger::waiters`. It is set while the reservation waits for the client.
    rank: Option<EvictionRank>,
}

/// Large requests have used up their part of the budget.
#[derive(Debug)]
pub(crate) struct LargeShareExhausted;

impl Reservation {
    pub(crate) fn bytes(&self) -> usize {
        lock(&self.state).bytes
    }

    pub(crate) fn is_waiting(&self) -> bool {
        lock(&self.state).rank.is_some()
    }

    /// Sets the size and the waiting state. This cannot fail: the memory is already in use.
    pub(crate) fn set(&self, bytes: usize, is_waiting: bool) {
        let mut state = lock(&self.state);
        self.update_ledger(&mut state, &mut lock(&self.budget.ledger), bytes, is_waiting);
    }

    /// Like [`Self::set`], but for memory that is not yet in use, so it can fail.
    pub(crate) fn grow_to(
        &self,
        bytes: usize,
        is_waiting: bool,
    ) -> Result<(), LargeShareExhausted> {
        let mut state = lock(&self.state);
        let mut ledger = lock(&self.budget.ledger);
        let more = bytes_if_large(bytes).saturating_sub(bytes_if_large(state.bytes));
        if more > 0
            && ledger.large_bytes + more > self.budget.limit / 4
            && !ledger.evict_old_large_waiters(more)
        {
            metrics::counter!("keystead_throttled_total", "reason" => "memory", "class" => "none")
                .increment(1);
            return Err(LargeShareExhausted);
        }
        self.update_ledger(&mut state, &mut ledger, bytes, is_waiting);
        Ok(())
    }

    fn update_ledger(
        &self,
        state: &mut ReservationState,
        ledger: &mut Ledger,
        bytes: usize,
        is_waiting: bool,
    ) {
        // An evicted reservation has left `waiters`, but its memory counts until it is dropped.
        if let Some(waiter) = state.rank.take().and_then(|rank| ledger.waiters.remove(&rank)) {
            ledger.waiting_bytes -= waiter.bytes;
        }
        ledger.used_bytes = ledger.used_bytes - state.bytes + bytes;
        ledger.large_bytes =
            ledger.large_bytes - bytes_if_large(state.bytes) + bytes_if_large(bytes);
        state.bytes = bytes;
        self.budget.is_full.store(ledger.used_bytes >= self.budget.limit, Ordering::Relaxed);
        if !is_waiting {
            return;
        }
        ledger.last_waiter_number += 1;
        let rank = (Reverse(bytes.max(1).ilog2()), ledger.last_waiter_number);
        let waiter =
            Waiter { bytes, since: Instant::now(), close_signal: self.close_signal.clone() };
        ledger.waiters.insert(rank, waiter);
        ledger.waiting_bytes += bytes;
        state.rank = Some(rank);
        while ledger.waiting_bytes > self.budget.limit / 2
            && let Some(first) = ledger.waiters.keys().next().copied()
        {
            ledger.evict(first);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.set(0, false);
    }
}

/// Returns how much a reservation of this size counts against the limit for large requests.
fn bytes_if_large(bytes: usize) -> usize {
    if bytes > MAX_SMALL_BYTES { bytes } else { 0 }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const MIB: usize = 1 << 20;

    fn reserve(budget: &'static Budget, bytes: usize, is_waiting: bool) -> Reservation {
        let reservation = budget.reservation(Arc::default());
        reservation.set(bytes, is_waiting);
        reservation
    }

    fn is_evicted(reservation: &Reservation) -> bool {
        reservation.close_signal.notified().now_or_never().is_some()
    }

    #[test]
    fn only_large_requests_are_rejected_when_their_share_is_full() {
        static BUDGET: Budget = Budget::new(4 * MIB);
        let first = reserve(&BUDGET, MIB, true);
        let second = reserve(&BUDGET, 0, false);
        assert!(second.grow_to(MAX_SMALL_BYTES + 1, false).is_err());
        assert!(second.grow_to(MAX_SMALL_BYTES, false).is_ok());
        drop(first);
        assert!(second.grow_to(MIB, false).is_ok());
        drop(second);
        assert_eq!(BUDGET.used_bytes(), 0);
    }

    #[test]
    fn old_large_waiter_is_evicted_for_a_new_request() {
        static BUDGET: Budget = Budget::new(4 * MIB);
        let stale = reserve(&BUDGET, MIB, true);
        lock(&BUDGET.ledger)
            .waiters
            .values_mut()
            .for_each(|waiter| waiter.since -= EVICTABLE_AFTER);
        let new = reserve(&BUDGET, 0, false);
        assert!(new.grow_to(MIB, true).is_ok());
        assert!(is_evicted(&stale) && !is_evicted(&new));
        assert!(reserve(&BUDGET, 0, false).grow_to(MIB, true).is_err());
    }

    #[test]
    fn the_largest_waiter_is_evicted_first_and_then_the_oldest() {
        static BUDGET: Budget = Budget::new(8000);
        let working = reserve(&BUDGET, 3000, false);
        let [old, largest, new] = [1000, 2500, 1000].map(|bytes| reserve(&BUDGET, bytes, true));
        assert_eq!([&old, &largest, &new].map(is_evicted), [false, true, false]);
        assert!(!BUDGET.is_full());
        let more = [1000; 3].map(|bytes| reserve(&BUDGET, bytes, true));
        assert_eq!([&working, &old, &new].map(is_evicted), [false, true, false]);
        assert!(BUDGET.is_full(), "evicted memory counts until it is freed");
        drop((largest, old));
        assert!(!BUDGET.is_full() && !more.iter().any(is_evicted));
    }
}
