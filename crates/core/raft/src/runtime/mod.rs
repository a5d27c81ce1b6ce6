//! The runtime of openraft: tokio with supervised tasks and reproducible randomness.
//!
//! Openraft starts all its tasks through the runtime. It also gets all its random numbers from there,
//! such as its election timeouts, which simulations must be able to repeat.

mod watch;

use std::cell::Cell;
use std::future::Future;
use std::hash::{BuildHasher, RandomState};
use std::panic::resume_unwind;
use std::time::Duration;

use futures::FutureExt;
use keystead_background::{EssentialTask, spawn_for_request};
use openraft::AsyncRuntime;
use openraft::impls::TokioRuntime;
use openraft::rt::deterministic_rng::DeterministicRng;

use crate::health::Health;

thread_local! {
    static NEXT_SEED: Cell<Option<u64>> = const { Cell::new(None) };
}

tokio::task_local! {
    /// The failure latch of the node for which openraft runs the present task.
    static HEALTH: Health;
}

/// Runs `starting`, which starts openraft. A panic in any task that descends from it trips the latch.
pub(crate) fn supervise_tasks_of<F: Future>(
    starting: F,
    health: Health,
) -> impl Future<Output = F::Output> {
    HEALTH.scope(health, starting)
}

/// Makes all random numbers that openraft draws on this thread from now on depend only on `seed`.
pub fn seed_openraft_rng(seed: u64) {
    NEXT_SEED.set(Some(seed));
}

/// The tokio runtime with seedable randomness. Without a seed it is as random as tokio's own.
#[derive(Debug)]
pub struct SeedableRuntime(TokioRuntime);

type SeededRuntime = DeterministicRng<TokioRuntime>;

impl AsyncRuntime for SeedableRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: Send + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + Send> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <SeededRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = watch::OrderedWatch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: Send + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn thread_rng() -> Self::ThreadLocalRng {
        let seed = match NEXT_SEED.get() {
            Some(seed) => {
                NEXT_SEED.set(Some(seed.wrapping_add(1)));
                seed
            }
            // Without a seed, get a random number from `RandomState`, whose hash keys are random.
            None => RandomState::new().hash_one(0),
        };
        let drawn =
            SeededRuntime::scope(seed, async { SeededRuntime::thread_rng() }).now_or_never();
        drawn.expect("invariant: there is nothing to wait for")
    }

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + Send + 'static,
        T::Output: Send + 'static,
    {
        // Without a latch, openraft works for one call, whose caller learns of a failure.
        let Ok(health) = HEALTH.try_with(Health::clone) else { return spawn_for_request(future) };
        let latch = health.task_latch();
        let supervised = EssentialTask::Consensus.run_with_latch(future, latch);
        // Openraft expects the handle of a task that has panicked to say so.
        let ended = supervised.map(|ended| ended.unwrap_or_else(|_| resume_unwind(Box::new(()))));
        spawn_for_request(HEALTH.scope(health, ended))
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + Send>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}

#[cfg(test)]
mod tests {
    use openraft::rt::testing::Suite;

    use super::*;

    #[test]
    fn passes_the_openraft_runtime_suite() {
        Suite::<SeedableRuntime>::test_all();
    }
}
