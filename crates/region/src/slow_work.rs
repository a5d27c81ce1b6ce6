//! Runs CPU-bound work that takes milliseconds to seconds, without delaying other requests.

use std::sync::Arc;
use std::thread::{self, available_parallelism};

use keystead_api::{Error, messages};
use keystead_types::AccountId;
use rustix::process::setpriority_process;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use crate::throttle::FairSemaphore;

/// The maximum number of waiting requests. A longer queue would only add latency.
const MAX_WAITING: usize = 1000;
/// The nice value of background threads: the lowest priority.
const NICENESS: i32 = 19;

/// A bounded pool of threads for slow work, with a bounded queue of waiting requests. Accounts are
/// served in round-robin order.
#[derive(Debug)]
pub struct SlowWorkPool {
    thread_permits: Arc<FairSemaphore<AccountId>>,
    low_priority: bool,
}

impl SlowWorkPool {
    /// Uses half of the processors (at least one), at the lowest priority.
    pub fn in_background() -> Self {
        Self { low_priority: true, ..Self::with_threads((cpu_count() / 2).max(1)) }
    }

    /// Uses all processors, at normal priority.
    pub fn on_all_cores() -> Self {
        Self::with_threads(cpu_count())
    }

    fn with_threads(running: usize) -> Self {
        Self { thread_permits: FairSemaphore::new(running, MAX_WAITING), low_priority: false }
    }

    /// Runs `work` for an account. Work that has started runs to completion and keeps its permit,
    /// even if the request is cancelled.
    ///
    /// # Errors
    /// `ThrottlingException` if too many requests are already waiting.
    pub async fn run<T: Send + 'static>(
        &self,
        account: AccountId,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let thread = self.thread_permits.acquire(account).await.ok_or_else(|| {
            crate::metrics::count_throttled("slow_work", "none");
            messages::throttled()
        })?;
        let work = move || {
            let _thread = thread;
            work()
        };
        if self.low_priority {
            run_on_low_priority_thread(work).await
        } else {
            spawn_blocking(work).await.map_err(|_| messages::internal())
        }
    }
}

/// Runs `work` on a new thread. A thread keeps its lowered priority, so it must not be reused.
async fn run_on_low_priority_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let (done, result) = oneshot::channel();
    let started = thread::Builder::new().name("keystead-slow".into()).spawn(move || {
        // On Linux this affects only the calling thread. On failure, the work runs anyway.
        let _ = setpriority_process(None, NICENESS);
        // Sending fails if the request was cancelled, which is harmless.
        let _ = done.send(work());
    });
    started.map_err(|error| {
        tracing::error!(%error, "no thread could be started");
        messages::internal()
    })?;
    result.await.map_err(|_| messages::internal())
}

fn cpu_count() -> usize {
    available_parallelism().map_or(1, usize::from)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn rejects_work_when_the_queue_is_full() {
        let slow = Arc::new(SlowWorkPool::with_threads(1));
        let account = AccountId::from_number(1).unwrap();
        let (release, released) = mpsc::channel::<()>();
        let first = Arc::clone(&slow);
        let first = tokio::spawn(async move { first.run(account, move || released.recv()).await });
        let crowd: Vec<_> = (0..MAX_WAITING * 2)
            .map(|number| {
                let slow = Arc::clone(&slow);
                tokio::spawn(async move { slow.run(account, move || number).await })
            })
            .collect();
        // While the first task still runs, all tasks that do not fit into the queue are rejected.
        while crowd.iter().filter(|one| one.is_finished()).count() < MAX_WAITING {
            tokio::task::yield_now().await;
        }
        release.send(()).unwrap();
        assert_eq!(first.await.unwrap().unwrap(), Ok(()));
        let mut done = 0;
        for one in crowd {
            done += usize::from(one.await.unwrap().is_ok());
        }
        assert!((1..=MAX_WAITING).contains(&done), "{done}");
    }
}
