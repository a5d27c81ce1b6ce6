//! Turns for the operations that evaluate the policies of many principals or keys.
//!
//! One such operation can take seconds. Each account runs one at a time, and the node runs at
//! least two, so that one account's operations never stand before those of another.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};
use std::thread::available_parallelism;

use keystead_api::{Error, messages};
use keystead_region::{metrics, throttle};
use keystead_types::AccountId;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// How many operations of one account, or of one person, may run or wait.
const MAX_PER_ASKER: usize = 8;
/// How many persons of one account may wait with their first operation.
const MAX_PERSONS_PER_ACCOUNT: usize = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Asker {
    Account(AccountId),
    /// Operators have a queue of their own, which is never full.
    Operator,
}

pub(super) struct Turns {
    /// Only the first operation of each queue waits here, so the accounts are served in rotation.
    processors: Semaphore,
    askers: Queues<Asker>,
    /// By account, issuer and subject. The first operation of each waits in its account's queue.
    persons: Queues<(AccountId, String, String)>,
}

pub(super) struct Turn<'a> {
    _processor: SemaphorePermit<'a>,
    _head_of_queue: OwnedSemaphorePermit,
    _first_of_person: Option<OwnedSemaphorePermit>,
}

impl Turns {
    pub fn for_this_machine() -> Self {
        let half_of_processors = available_parallelism().map_or(1, usize::from) / 2;
        Self::new(half_of_processors.max(2))
    }

    fn new(processors: usize) -> Self {
        Self {
            processors: Semaphore::new(processors),
            askers: Queues::new(),
            persons: Queues::new(),
        }
    }

    /// Waits for a turn, or fails at once with ThrottlingException if the asker's queue is full.
    pub async fn take(&self, asker: Asker) -> Result<Turn<'_>, Error> {
        let limit = if asker == Asker::Operator { usize::MAX } else { MAX_PER_ASKER };
        let head_of_queue = reach_head(self.askers.join(asker, limit)?).await?;
        self.take_processor(head_of_queue, None).await
    }

    /// Like [`Self::take`], but a person has only one place in the account's queue. So a colleague
    /// waits for at most one of this person's operations.
    pub async fn take_for_person(
        &self,
        account: AccountId,
        (issuer, subject): (&str, &str),
    ) -> Result<Turn<'_>, Error> {
        let person = (account, issuer.to_owned(), subject.to_owned());
        let first_of_person = reach_head(self.persons.join(person, MAX_PER_ASKER)?).await?;
        let queue = self.askers.join(Asker::Account(account), MAX_PERSONS_PER_ACCOUNT)?;
        let head_of_queue = queue.acquire_owned().await.map_err(|_| messages::internal())?;
        self.take_processor(head_of_queue, Some(first_of_person)).await
    }

    async fn take_processor(
        &self,
        head_of_queue: OwnedSemaphorePermit,
        first_of_person: Option<OwnedSemaphorePermit>,
    ) -> Result<Turn<'_>, Error> {
        Ok(Turn {
            _processor: self.processors.acquire().await.map_err(|_| messages::internal())?,
            _head_of_queue: head_of_queue,
            _first_of_person: first_of_person,
        })
    }
}

async fn reach_head(queue: Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Error> {
    // The turns of ordinary requests are meant for microseconds. Return ours before the work.
    throttle::waive_further_turns();
    tokio::task::yield_now().await;
    queue.acquire_owned().await.map_err(|_| messages::internal())
}

/// Each operation that runs or waits holds one strong reference to its queue.
struct Queues<Owner>(Mutex<HashMap<Owner, Weak<Semaphore>>>);

impl<Owner: Eq + Hash> Queues<Owner> {
    fn new() -> Self {
        Self(Mutex::default())
    }

    fn join(&self, owner: Owner, limit: usize) -> Result<Arc<Semaphore>, Error> {
        let mut queues = self.0.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        let known = queues.entry(owner).or_default();
        if known.strong_count() >= limit {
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
        let mut waiting = Vec::from_iter((1..MAX_PER_ASKER).map(|_| ask(&turns, account(1))));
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
    async fn a_colleague_comes_before_the_next_operation_of_a_busy_person() {
        let turns = Turns::new(2);
        let company = AccountId::from_number(1).unwrap();
        let ask_as = |subject: &'static str| {
            let mut asking = turns.take_for_person(company, ("issuer", subject)).boxed();
            for _ in 0..2 {
                assert!((&mut asking).now_or_never().is_none());
            }
            asking
        };
        let running = turns.take_for_person(company, ("issuer", "busy")).await.unwrap();
        let mut waiting = Vec::from_iter((1..MAX_PER_ASKER).map(|_| ask_as("busy")));
        let refused = turns.take_for_person(company, ("issuer", "busy")).now_or_never();
        assert!(refused.unwrap().is_err());
        let colleague = ask_as("colleague");
        drop(running);
        assert!(waiting.iter_mut().all(|asking| asking.now_or_never().is_none()));
        assert!(colleague.now_or_never().unwrap().is_ok());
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
