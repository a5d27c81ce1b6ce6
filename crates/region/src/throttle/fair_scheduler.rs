//! Fair scheduling: accounts that compete for processors get them in round-robin order. A busy
//! account thus delays another by only a few polls, not by its whole backlog of requests.
//!
//! A request's account is known only after authentication, which is much of the work. So a request
//! is scheduled under the account that last used its connection, or else under its IP address.

use super::fair_semaphore::FairSemaphore;
use keystead_types::AccountId;
use std::cell::Cell;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::thread::available_parallelism;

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
pub struct FairScheduler(Arc<FairSemaphore<SchedulingKey>>);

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
        Self(FairSemaphore::new(available_parallelism().map_or(1, usize::from), usize::MAX))
    }

    /// Runs a request, and acquires a permit for each poll of its future. A request that waits for
    /// the disk, for other nodes or for slow work holds no permit.
    pub async fn run<T>(&self, by: &Connection, answering: impl Future<Output = T>) -> T {
        let mut answering = pin!(answering);
        loop {
            let turn = self.0.acquire(by.scheduling_key()).await;
            if self.0.permits_in_use() > 1 {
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
    use std::net::Ipv4Addr;
    use std::sync::Mutex;

    use super::*;

    #[tokio::test]
    async fn busy_account_does_not_starve_another_account() {
        let scheduler = Arc::new(FairScheduler(FairSemaphore::new(2, usize::MAX)));
        let order = Arc::new(Mutex::new(Vec::new()));
        let requests = [1; 40].into_iter().chain([2, 2]).map(|account| {
            let (scheduler, order) = (scheduler.clone(), order.clone());
            tokio::spawn(async move {
                let connection = Connection::new(Ipv4Addr::LOCALHOST.into());
                connection.set_account(AccountId::from_number(account).unwrap());
                let answering = async {
                    tokio::task::yield_now().await;
                    order.lock().unwrap().push(account);
                };
                scheduler.run(&connection, answering).await;
            })
        });
        futures::future::join_all(requests).await;
        let order = order.lock().unwrap();
        let last = order.iter().rposition(|account| *account == 2).unwrap();
        assert!(last < 10, "{order:?}");
    }
}
