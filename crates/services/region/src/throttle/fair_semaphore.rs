//! A semaphore that serves accounts in round-robin order, so that one account's long queue does not
//! delay the others. Each account with waiters gets one permit per round.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// A fixed number of permits, and a queue of waiters for each account.
#[derive(Debug)]
pub struct FairSemaphore<K: Copy + Eq + Hash> {
    permits: usize,
    max_waiting: usize,
    queue: Mutex<Queue<K>>,
}

#[derive(Debug)]
pub struct Permit<K: Copy + Eq + Hash>(Option<Arc<FairSemaphore<K>>>);

#[derive(Debug)]
struct Queue<K: Copy + Eq + Hash> {
    /// The number of free permits. It is zero while any request waits.
    free_permits: usize,
    total_waiters: usize,
    /// Accounts with waiting requests, in round-robin order.
    order: VecDeque<K>,
    waiters: HashMap<K, VecDeque<oneshot::Sender<Permit<K>>>>,
}

impl<K: Copy + Eq + Hash> FairSemaphore<K> {
    pub fn new(permits: usize, max_waiting: usize) -> Arc<Self> {
        let (order, waiters) = (VecDeque::new(), HashMap::new());
        let queue = Queue { free_permits: permits, total_waiters: 0, order, waiters };
        Arc::new(Self { permits, max_waiting, queue: Mutex::new(queue) })
    }

    /// Waits for a permit. Returns `None` if the account has at least as many waiters as the queue
    /// has free slots. So one account can fill half of the queue, and two accounts a third each.
    pub async fn acquire(self: &Arc<Self>, account: K) -> Option<Permit<K>> {
        let coming = {
            let mut queue = self.queue();
            if queue.free_permits > 0 {
                queue.free_permits -= 1;
                return Some(Permit(Some(self.clone())));
            }
            queue.enqueue(account, self.max_waiting)?
        };
        coming.await.ok()
    }

    pub fn permits_in_use(&self) -> usize {
        self.permits - self.queue().free_permits
    }

    fn queue(&self) -> MutexGuard<'_, Queue<K>> {
        self.queue.lock()
    }
}

impl<K: Copy + Eq + Hash> Queue<K> {
    fn enqueue(&mut self, account: K, max_waiting: usize) -> Option<oneshot::Receiver<Permit<K>>> {
        if self.waiter_count(account) >= max_waiting.saturating_sub(self.total_waiters) {
            self.remove_cancelled();
        }
        if self.waiter_count(account) >= max_waiting.saturating_sub(self.total_waiters) {
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        let waiters = self.waiters.entry(account).or_default();
        if waiters.is_empty() {
            self.order.push_back(account);
        }
        waiters.push_back(sender);
        self.total_waiters += 1;
        Some(receiver)
    }

    fn waiter_count(&self, account: K) -> usize {
        self.waiters.get(&account).map_or(0, VecDeque::len)
    }

    fn remove_cancelled(&mut self) {
        self.waiters.retain(|_, waiters| {
            waiters.retain(|sender| !sender.is_closed());
            !waiters.is_empty()
        });
        self.order.retain(|account| self.waiters.contains_key(account));
        self.total_waiters = self.waiters.values().map(VecDeque::len).sum();
    }

    /// Finds the next waiter for a released permit. If nobody waits, counts the permit as free.
    fn pop_waiter_or_free_permit(&mut self) -> Option<oneshot::Sender<Permit<K>>> {
        let account = self.order.pop_front();
        let next = account.and_then(|account| {
            let waiters = self.waiters.get_mut(&account)?;
            let next = waiters.pop_front();
            if waiters.is_empty() {
                self.waiters.remove(&account);
            } else {
                self.order.push_back(account);
            }
            next
        });
        if next.is_some() {
            self.total_waiters -= 1;
        } else {
            self.free_permits += 1;
        }
        next
    }
}

impl<K: Copy + Eq + Hash> Drop for Permit<K> {
    fn drop(&mut self) {
        let Some(semaphore) = self.0.take() else { return };
        loop {
            let next = semaphore.queue().pop_waiter_or_free_permit();
            let Some(next) = next else { return };
            match next.send(Self(Some(semaphore.clone()))) {
                Ok(()) => return,
                // This waiter was cancelled, so try the next one.
                Err(mut permit) => permit.0 = None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use keystead_types::AccountId;

    use super::*;

    fn account(number: u64) -> AccountId {
        AccountId::from_number(number).unwrap()
    }

    #[tokio::test]
    async fn permits_are_granted_round_robin_by_account() {
        let semaphore = FairSemaphore::new(1, 100);
        let first = semaphore.acquire(account(1)).await.unwrap();
        let (order, mut told) = tokio::sync::mpsc::unbounded_channel();
        for number in [1, 1, 1, 2, 3, 1, 2] {
            let (semaphore, order) = (semaphore.clone(), order.clone());
            tokio::spawn(async move {
                let permit = semaphore.acquire(account(number)).await;
                order.send(number).unwrap();
                drop(permit);
            });
            tokio::task::yield_now().await;
        }
        drop((first, order));
        let mut served = Vec::new();
        while let Some(number) = told.recv().await {
            served.push(number);
        }
        assert_eq!(served, [1, 2, 3, 1, 2, 1, 1]);
        assert_eq!(semaphore.queue().free_permits, 1);
    }

    #[tokio::test]
    async fn account_gets_half_the_queue_and_cancelled_waiters_free_it() {
        let semaphore = FairSemaphore::new(1, 100);
        let permit = semaphore.acquire(account(1)).await;
        let mut waiting = Vec::new();
        for _ in 0..200 {
            let mut taking = Box::pin(semaphore.acquire(account(1)).fuse());
            if futures::poll!(&mut taking).is_pending() {
                waiting.push(taking);
            }
        }
        assert_eq!(waiting.len(), 50);
        assert!(
            semaphore.acquire(account(2)).now_or_never().is_none(),
            "there is room for another"
        );
        waiting.clear();
        let again = Box::pin(semaphore.acquire(account(1)));
        assert!(again.now_or_never().is_none(), "there is room again");
        drop(permit);
        assert!(semaphore.acquire(account(3)).now_or_never().flatten().is_some());
    }
}
