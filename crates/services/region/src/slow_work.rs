//! Runs CPU-bound work that takes milliseconds to seconds, without delaying other requests.

use std::collections::VecDeque;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::available_parallelism;

use keystead_api::{Error, messages};
use keystead_background::{spawn_at_low_priority, spawn_blocking};
use keystead_crypto::fips;
use keystead_types::AccountId;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use crate::throttle::FairSemaphore;

/// The maximum number of waiting requests. A longer queue would only add latency.
const MAX_WAITING: usize = 1000;
/// Jobs wait beside each thread, so that it is not idle while the next request is woken.
const JOBS_PER_THREAD: usize = 3;

/// A bounded pool of threads for slow work, with a bounded queue of waiting requests. Accounts are
/// served in round-robin order.
#[derive(Debug)]
pub struct SlowWorkPool {
    permits: Arc<FairSemaphore<AccountId>>,
    /// `None` if each job gets a thread of its own, at a lower priority.
    workers: Option<Arc<Workers>>,
}

type Job = Box<dyn FnOnce() + Send>;

impl SlowWorkPool {
    /// Uses half of the processors (at least one), at a lower priority.
    pub fn in_background() -> Self {
        Self { permits: FairSemaphore::new((cpu_count() / 2).max(1), MAX_WAITING), workers: None }
    }

    /// Uses all processors, at normal priority.
    pub fn on_all_cores() -> Self {
        Self::with_threads(cpu_count())
    }

    fn with_threads(threads: usize) -> Self {
        let workers = Workers(Mutex::new(Queue { jobs: VecDeque::new(), idle_threads: threads }));
        let permits = FairSemaphore::new(threads * JOBS_PER_THREAD, MAX_WAITING);
        Self { permits, workers: Some(Arc::new(workers)) }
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
        let permit = self.permits.acquire(account).await.ok_or_else(|| {
            crate::metrics::count_throttled("slow_work", "none");
            messages::throttled()
        })?;
        let work = fips::carry(work);
        let (done, result) = oneshot::channel();
        let job = Box::new(move || {
            let output = work();
            drop(permit);
            // Sending fails if the request was cancelled, which is harmless.
            let _ = done.send(output);
        });
        match &self.workers {
            Some(workers) => workers.submit(job),
            None => {
                // A panic closes the channel of the result, which fails the request below.
                let running = spawn_at_low_priority(|| catch_unwind(AssertUnwindSafe(job)));
                if let Err(error) = running.await {
                    tracing::error!(%error, "no thread could be started");
                }
            }
        }
        result.await.map_err(|_| messages::internal())
    }
}

/// Threads that each take the next job as soon as they have finished one.
struct Workers(Mutex<Queue>);

struct Queue {
    jobs: VecDeque<Job>,
    idle_threads: usize,
}

impl Workers {
    fn submit(self: &Arc<Self>, job: Job) {
        let mut queue = self.queue();
        queue.jobs.push_back(job);
        if queue.idle_threads > 0 {
            queue.idle_threads -= 1;
            drop(queue);
            let workers = self.clone();
            spawn_blocking(move || {
                while let Some(job) = workers.next_job() {
                    // A panic fails only its own request.
                    let _ = catch_unwind(AssertUnwindSafe(job));
                }
            });
        }
    }

    fn next_job(&self) -> Option<Job> {
        let mut queue = self.queue();
        let job = queue.jobs.pop_front();
        queue.idle_threads += usize::from(job.is_none());
        job
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.lock()
    }
}

impl fmt::Debug for Workers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Workers").finish_non_exhaustive()
    }
}

fn cpu_count() -> usize {
    available_parallelism().map_or(1, usize::from)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn a_background_pool_runs_its_work_at_a_low_priority() {
        let niceness = || -> i32 {
            let output = std::process::Command::new("nice").output().unwrap();
            str::from_utf8(&output.stdout).unwrap().trim().parse().unwrap()
        };
        let account = AccountId::from_number(1).unwrap();
        let of_work = SlowWorkPool::in_background().run(account, niceness).await.unwrap();
        assert!(of_work > niceness() || of_work == 19);
    }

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
