//! The slots for the connections of a listener.
//!
//! A connection is a stranger's until its caller has proved who it is. Strangers never make a new
//! connection wait: when their slots are full, the address that holds the most loses its oldest.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

const WARNING_INTERVAL: Duration = Duration::from_secs(60);

pub struct Slots {
    listener: SocketAddr,
    max_known: usize,
    /// The slots of strangers. They may also use those that known callers leave free.
    stranger_slots: usize,
    usage: Mutex<Usage>,
    known_caller_left: Notify,
}

#[derive(Default)]
struct Usage {
    known: usize,
    strangers: usize,
    /// The signals that close the connections of strangers, by address and then by arrival.
    by_address: HashMap<IpAddr, BTreeMap<u64, Arc<Notify>>>,
    arrivals: u64,
    warned_at: Option<Instant>,
}

/// The slot of one connection. Dropping it frees the slot.
pub struct Slot {
    slots: Arc<Slots>,
    address: IpAddr,
    arrival: u64,
    is_known: AtomicBool,
    taken_away: Arc<Notify>,
}

impl Slots {
    pub fn new(listener: SocketAddr, max_known: usize, stranger_slots: usize) -> Arc<Self> {
        let (usage, known_caller_left) = (Mutex::default(), Notify::new());
        Arc::new(Self { listener, max_known, stranger_slots, usage, known_caller_left })
    }

    /// Waits while known callers hold all their slots. Only one task may wait.
    pub async fn wait_for_room(&self) {
        while self.usage().known >= self.max_known {
            self.known_caller_left.notified().await;
        }
    }

    /// Returns a stranger's slot for a new connection.
    pub fn take(self: &Arc<Self>, address: IpAddr) -> Slot {
        let mut usage = self.usage();
        let limit = self.stranger_slots.max(self.max_known.saturating_sub(usage.known));
        if usage.strangers >= limit
            && let Some(from) = usage.close_a_stranger()
            && usage.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            usage.warned_at = Some(Instant::now());
            tracing::warn!(
                listener = %self.listener, %from,
                "too many connections are not authenticated; the oldest are closed"
            );
        }
        usage.arrivals += 1;
        usage.strangers += 1;
        let (arrival, taken_away) = (usage.arrivals, Arc::new(Notify::new()));
        usage.by_address.entry(address).or_default().insert(arrival, taken_away.clone());
        Slot { slots: self.clone(), address, arrival, is_known: false.into(), taken_away }
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock()
    }
}

impl Usage {
    /// Closes the oldest connection of the address that has the most, and returns that address.
    fn close_a_stranger(&mut self) -> Option<IpAddr> {
        let oldest = self.by_address.iter().filter_map(|(address, open)| {
            Some((std::cmp::Reverse(open.len()), *open.first_key_value()?.0, *address))
        });
        let (_, arrival, address) = oldest.min()?;
        self.remove_stranger(address, arrival)?.notify_one();
        Some(address)
    }

    fn remove_stranger(&mut self, address: IpAddr, arrival: u64) -> Option<Arc<Notify>> {
        let open = self.by_address.get_mut(&address)?;
        let signal = open.remove(&arrival)?;
        if open.is_empty() {
            self.by_address.remove(&address);
        }
        self.strangers -= 1;
        Some(signal)
    }
}

impl Slot {
    /// Records that the caller has proved who it is. From then on, the connection keeps its slot.
    pub fn mark_known(&self) {
        if self.is_known() {
            return;
        }
        let mut usage = self.slots.usage();
        if usage.remove_stranger(self.address, self.arrival).is_some() {
            usage.known += 1;
            self.is_known.store(true, Ordering::Relaxed);
        }
    }

    pub fn is_known(&self) -> bool {
        self.is_known.load(Ordering::Relaxed)
    }

    /// Resolves when a newer connection has taken this slot. The caller must then close its own.
    pub async fn taken_away(&self) {
        self.taken_away.notified().await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut usage = self.slots.usage();
        if self.is_known() {
            usage.known -= 1;
            self.slots.known_caller_left.notify_one();
        } else {
            usage.remove_stranger(self.address, self.arrival);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn slots(max_known: usize, stranger_slots: usize) -> Arc<Slots> {
        Slots::new(([127, 0, 0, 1], 1).into(), max_known, stranger_slots)
    }

    fn take<const N: usize>(slots: &Arc<Slots>, hosts: [u8; N]) -> [Slot; N] {
        hosts.map(|host| slots.take([192, 0, 2, host].into()))
    }

    fn is_closed(slot: &Slot) -> bool {
        slot.taken_away().now_or_never().is_some()
    }

    #[test]
    fn the_address_with_the_most_connections_loses_its_oldest() {
        let taken = take(&slots(1, 3), [1, 2, 2, 3, 4]);
        assert_eq!(taken.each_ref().map(is_closed), [true, true, false, false, false]);
        let taken = take(&slots(1, 3), [1, 2, 2, 2, 2]);
        assert_eq!(taken.each_ref().map(is_closed), [false, true, true, false, false]);
    }

    #[test]
    fn strangers_use_only_the_slots_that_known_callers_leave_free() {
        let slots = slots(3, 1);
        let [known] = take(&slots, [1]);
        known.mark_known();
        drop(take(&slots, [1]));
        let strangers = take(&slots, [1, 1, 1]);
        assert!(!is_closed(&known));
        assert_eq!(strangers.each_ref().map(is_closed), [true, false, false]);
    }

    #[test]
    fn only_known_callers_make_a_new_connection_wait() {
        let slots = slots(1, 1);
        let has_room = || slots.wait_for_room().now_or_never().is_some();
        let [caller] = take(&slots, [1]);
        assert!(has_room());
        caller.mark_known();
        assert!(!has_room());
        drop(caller);
        assert!(has_room());
    }
}
