//! Turns for the operations that evaluate the policies of many principals or keys.
//!
//! One such operation can take seconds. Each account runs one at a time, and the node runs at
//! least two, so that one account's operations never stand before those of another.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::thread::available_parallelism;

use keystead_api::{Error, messages};
use keystead_region::{metrics, throttle};
use keystead_types::AccountId;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// How many operations of one account may run or wait.
const MAX_PER_ACCOUNT: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Asker {
    Account(AccountId),
    /// Operators have a queue of their own, which is never full.
    Operator,
}

pub(super) struct Turns {
    /// Only the first operation of each queue waits here, so the accounts are served in rotation.
    processors: Semaphore,
    /// Each operation that runs or waits holds one strong reference to its queue.
    queues: Mutex<HashMap<Asker, Weak<Semaphore>>>,
}

pub(super) struct Turn<'a> {
    _processor: SemaphorePermit<'a>,
    _head_of_queue: OwnedSemaphorePermit,
}

impl Turns {
    pub fn for_this_machine() -> Self {
        let half_of_processors = available_parallelism().map_or(1, usize::from) / 2;
        Self::new(half_of_processors.max(2))
    }

    fn new(processors: usize) -> Self {
        Self { processors: Semaphore::new(processors), queues: Mutex::default() }
    }

    /// Waits for a turn, or fails at once with ThrottlingException if the asker's queue is full.
    pub async fn take(&self, asker: Asker) -> Result<Turn<'_>, Error> {
        let queue = self.join_queue(asker)?;
        // The turns of ordinary requests are meant for microseconds. Return ours before the work.
        throttle::waive_further_turns();
        tokio::task::yield_now().await;
        let head_of_queue = queue.acquire_owned().await.map_err(|_| messages::internal())?;
        let processor = self.processors.acquire().await.map_err(|_| messages::internal())?;
        Ok(Turn { _processor: processor, _head_of_queue: head_of_queue })
    }

    fn join_queue(&self, asker: Asker) -> Result<Arc<Semaphore>, Error> {
        let mut queues = self.queues.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        let known = queues.entry(asker).or_default();
        if asker != Asker::Operator && known.strong_count() >= MAX_PER_ACCOUNT {
            metrics::count_throttled("slow_work", "none");
            return Err(messages::throttled());
        }
        let queue = known.upgrade().unwrap_or_else(|| Arc::new(Semaphore::new(1)));
        *known = Arc::downgrade(&queue);
        Ok(queue)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::BoxFuture;

    use super::*;

    fn account(number: u64) -> Asker {
        Asker::Account(AccountId::from_number(number).unwrap())
    }

    /// Asks for a turn, and polls past the yield.
    fn ask(turns: &Turns, asker: Asker) -> BoxFuture<'_, Result<Turn<'_>, Error>> {
        let mut asking = turns.take(asker).boxed();
        assert!((&mut asking).now_or_never().is_none());
        asking
    }

    #[tokio::test]
    async fn a_full_queue_refuses_its_account_and_delays_no_other() {
        let turns = Turns::new(2);
        let _running = turns.take(account(1)).await.unwrap();
        let mut waiting = Vec::from_iter((1..MAX_PER_ACCOUNT).map(|_| ask(&turns, account(1))));
        assert!(waiting.iter_mut().all(|asking| asking.now_or_never().is_none()));
        let refusal = turns.take(account(1)).now_or_never().unwrap().err().unwrap();
        assert_eq!(refusal.code().as_str(), "ThrottlingException");
        for other in [account(2), Asker::Operator] {
            assert!(ask(&turns, other).now_or_never().unwrap().is_ok());
        }
        waiting.pop();
        assert!(ask(&turns, account(1)).now_or_never().is_none(), "there is room again");
    }

    #[tokio::test]
    async fn another_account_comes_before_the_next_operation_of_a_busy_one() {
        let turns = Turns::new(1);
        let running = turns.take(account(1)).await.unwrap();
        let mut same = ask(&turns, account(1));
        let mut other = ask(&turns, account(2));
        assert!((&mut same).now_or_never().is_none() && (&mut other).now_or_never().is_none());
        drop(running);
        assert!((&mut same).now_or_never().is_none());
        assert!(other.now_or_never().is_some());
        assert!(same.now_or_never().is_some());
    }
}
