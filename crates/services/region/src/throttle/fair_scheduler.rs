//! Fair scheduling: accounts that compete for processors get them in round-robin order. A busy
//! account thus delays another by only a few polls, not by its whole backlog of requests.
//!
//! A request's account is known only after authentication, which is much of the work. So a request
//! is scheduled under the account that last used its connection, or else under its IP address.
//!
//! Turns cost time. While only one account has ever called, a few of its requests run without them.
//!
//! Hashing and parsing a large body takes milliseconds. So those polls have turns of their own, and
//! leave the runtime's workers to the other requests.

use std::cell::Cell;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::available_parallelism;

use keystead_types::AccountId;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

use super::fair_semaphore::FairSemaphore;

thread_local! {
    static NEEDS_TURNS: Cell<bool> = const { Cell::new(true) };
}

/// Lets the request that is being polled run to its end without further turns. This is for one that
/// only waits for its audit record, and then sends a short response: a turn would cost more.
pub fn waive_further_turns() {
    NEEDS_TURNS.set(false);
}

/// Shares the processors fairly between accounts.
#[derive(Debug)]
pub struct FairScheduler {
    turns: Arc<FairSemaphore<SchedulingKey>>,
    /// For the first polls of requests with a large body.
    long_turns: Arc<FairSemaphore<SchedulingKey>>,
    /// The only account that has called, `NO_ACCOUNT` or `SEVERAL_ACCOUNTS`.
    only_account: AtomicU64,
    without_turns: AtomicUsize,
}

/// More requests without turns could delay Raft's tasks, which wait in the same queue.
const MAX_WITHOUT_TURNS: usize = 64;
/// A request has parsed its body within this many polls. The later ones, such as those for the items
/// of a batch, are not worth a change of thread.
const LONG_POLLS: usize = 8;

/// Counts a request as running without turns until it is dropped.
struct WithoutTurns<'a>(&'a AtomicUsize);

impl Drop for WithoutTurns<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum SchedulingKey {
    Account(AccountId),
    /// The client's IP address. For IPv6 it is the /64 prefix, as one machine may own a whole /64.
    Address(IpAddr),
}

/// A connection, with the account that last sent a request on it.
#[derive(Debug)]
pub struct Connection {
    client_ip: IpAddr,
    account: AtomicU64,
}

/// The value of `Connection::account` until an account is known. No account has this number.
const NO_ACCOUNT: u64 = u64::MAX;
const SEVERAL_ACCOUNTS: u64 = u64::MAX - 1;

impl Connection {
    pub fn new(peer: IpAddr) -> Arc<Self> {
        let peer = match peer.to_canonical() {
            IpAddr::V6(address) => IpAddr::V6((address.to_bits() >> 64 << 64).into()),
            address @ IpAddr::V4(_) => address,
        };
        Arc::new(Self { client_ip: peer, account: AtomicU64::new(NO_ACCOUNT) })
    }

    /// Records the account that sent the latest request.
    pub fn set_account(&self, account: AccountId) {
        self.account.store(account.number(), Ordering::Relaxed);
    }

    /// Whether a request on this connection has been authenticated.
    pub fn has_account(&self) -> bool {
        self.account.load(Ordering::Relaxed) != NO_ACCOUNT
    }

    fn scheduling_key(&self) -> SchedulingKey {
        AccountId::from_number(self.account.load(Ordering::Relaxed))
            .map_or(SchedulingKey::Address(self.client_ip), SchedulingKey::Account)
    }
}

impl Default for FairScheduler {
    fn default() -> Self {
        Self::new()
    }
}

impl FairScheduler {
    /// Creates a scheduler with one permit for each processor.
    pub fn new() -> Self {
        Self::with_permits(available_parallelism().map_or(1, usize::from))
    }

    fn with_permits(permits: usize) -> Self {
        Self {
            turns: FairSemaphore::new(permits, usize::MAX),
            long_turns: FairSemaphore::new(permits, usize::MAX),
            only_account: AtomicU64::new(NO_ACCOUNT),
            without_turns: AtomicUsize::new(0),
        }
    }

    /// Runs a request, and acquires a permit for each poll of its future. A request that waits for
    /// the disk, for other nodes or for slow work holds no permit.
    pub async fn run<T>(&self, by: &Connection, answering: impl Future<Output = T>) -> T {
        let answering = pin!(answering);
        let answer = match self.try_without_turns(by) {
            Some(_counted) => answering.await,
            None => self.run_in_turns(by, answering).await,
        };
        self.note_account(by.account.load(Ordering::Relaxed));
        answer
    }

    /// Like [`Self::run`], for a request with a large body.
    pub async fn run_large<T>(&self, by: &Connection, answering: impl Future<Output = T>) -> T {
        let mut answering = pin!(answering);
        let mut kept_turn = None;
        for _ in 0..LONG_POLLS {
            let turn = match kept_turn.take() {
                Some(turn) => turn,
                None => self.long_turns.acquire(by.scheduling_key()).await,
            };
            let task = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
            let noting = Arc::new(NotingWaker { task, was_woken: AtomicBool::new(false) });
            let waker = Waker::from(noting.clone());
            let (polled, needs_turns) = without_blocking_a_worker(|| {
                NEEDS_TURNS.set(true);
                (answering.as_mut().poll(&mut Context::from_waker(&waker)), NEEDS_TURNS.get())
            });
            let answer = match polled {
                Poll::Ready(answer) => answer,
                Poll::Pending if !needs_turns => {
                    drop(turn);
                    answering.await
                }
                // A request yields before it wakes the audit writer. If it then had to queue behind
                // other large ones, the records of all requests would wait with it.
                Poll::Pending if noting.was_woken.load(Ordering::Relaxed) => {
                    kept_turn = Some(turn);
                    continue;
                }
                Poll::Pending => {
                    drop(turn);
                    futures::pending!();
                    continue;
                }
            };
            self.note_account(by.account.load(Ordering::Relaxed));
            return answer;
        }
        drop(kept_turn);
        self.run(by, answering).await
    }

    fn try_without_turns(&self, by: &Connection) -> Option<WithoutTurns<'_>> {
        let account = by.account.load(Ordering::Relaxed);
        if account == NO_ACCOUNT || account != self.only_account.load(Ordering::Relaxed) {
            return None;
        }
        let counted = WithoutTurns(&self.without_turns);
        (counted.0.fetch_add(1, Ordering::Relaxed) < MAX_WITHOUT_TURNS).then_some(counted)
    }

    fn note_account(&self, account: u64) {
        let noted = |only| match only {
            _ if account == NO_ACCOUNT || only == account || only == SEVERAL_ACCOUNTS => None,
            NO_ACCOUNT => Some(account),
            _ => Some(SEVERAL_ACCOUNTS),
        };
        let _ = self.only_account.try_update(Ordering::Relaxed, Ordering::Relaxed, noted);
    }

    async fn run_in_turns<F: Future>(
        &self,
        by: &Connection,
        mut answering: Pin<&mut F>,
    ) -> F::Output {
        loop {
            let turn = self.turns.acquire(by.scheduling_key()).await;
            if self.turns.permits_in_use() > 1 {
                // The runtime runs ready tasks first in, first out. So yield here, to let all ready
                // tasks queue for a permit before this poll starts.
                yield_to_ready_tasks().await;
            }
            NEEDS_TURNS.set(true);
            if let Poll::Ready(answer) = futures::poll!(&mut answering) {
                return answer;
            }
            let needs_turns = NEEDS_TURNS.get();
            drop(turn);
            futures::pending!();
            if !needs_turns {
                return answering.await;
            }
        }
    }
}

/// Wakes a task, and notes that it has.
struct NotingWaker {
    task: Waker,
    was_woken: AtomicBool,
}

impl Wake for NotingWaker {
    fn wake(self: Arc<Self>) {
        self.was_woken.store(true, Ordering::Relaxed);
        self.task.wake_by_ref();
    }
}

/// Another thread takes over this worker's tasks, and the kernel shares the processor between them.
fn without_blocking_a_worker<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => block_in_place(work),
        _ => work(),
    }
}

async fn yield_to_ready_tasks() {
    let mut asked = false;
    poll_fn(|context| {
        if asked {
            return Poll::Ready(());
        }
        asked = true;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use std::net::Ipv4Addr;

    use super::*;

    #[tokio::test]
    async fn busy_account_does_not_starve_another_account() {
        let scheduler = Arc::new(FairScheduler::with_permits(2));
        let order = Arc::new(Mutex::new(Vec::new()));
        let requests = [1; 40].into_iter().chain([2, 2]).map(|account| {
            let (scheduler, order) = (scheduler.clone(), order.clone());
            tokio::spawn(async move {
                let connection = Connection::new(Ipv4Addr::LOCALHOST.into());
                connection.set_account(AccountId::from_number(account).unwrap());
                let answering = async {
                    tokio::task::yield_now().await;
                    order.lock().push(account);
                };
                scheduler.run(&connection, answering).await;
            })
        });
        futures::future::join_all(requests).await;
        let order = order.lock();
        let last = order.iter().rposition(|account| *account == 2).unwrap();
        assert!(last < 10, "{order:?}");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_small_request_is_answered_while_a_large_one_is_parsed() {
        let scheduler = Arc::new(FairScheduler::with_permits(1));
        let connection = || Connection::new(Ipv4Addr::LOCALHOST.into());
        let (begin, has_begun) = tokio::sync::oneshot::channel();
        let (answer, is_answered) = std::sync::mpsc::channel();
        let of_large = scheduler.clone();
        let large = tokio::spawn(async move {
            let parsing = async move {
                tokio::task::yield_now().await;
                begin.send(()).unwrap();
                let waited = is_answered.recv_timeout(std::time::Duration::from_secs(60));
                for _ in 0..2 * LONG_POLLS {
                    tokio::task::yield_now().await;
                }
                waited
            };
            of_large.run_large(&connection(), parsing).await
        });
        has_begun.await.unwrap();
        tokio::spawn(async move { scheduler.run(&connection(), async { answer.send(()) }).await });
        assert_eq!(large.await.unwrap(), Ok(()));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_large_request_that_yields_does_not_queue_behind_the_others() {
        let (scheduler, order) = (FairScheduler::with_permits(1), Mutex::new(Vec::new()));
        let connection = Connection::new(Ipv4Addr::LOCALHOST.into());
        let request = |number| {
            let order = &order;
            scheduler.run_large(&connection, async move {
                order.lock().push(number);
                tokio::task::yield_now().await;
                order.lock().push(number);
            })
        };
        futures::future::join_all((0..3).map(request)).await;
        assert_eq!(*order.lock(), [0, 0, 1, 1, 2, 2]);
    }
}
