//! The loop that all periodic work shares. It tells the supervisor when each run has ended.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::sleep;

use super::attempt::TEST_POLL_INTERVAL;
use super::running::RunningTask;

/// Work that runs again and again. `self` holds what one run leaves for the next.
pub trait Periodic: Send {
    /// A run that finds nothing to do, or that fails and says so, is a run like any other.
    fn run_once(&mut self) -> impl Future<Output = Next> + Send;
}

/// When the next run begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// More work is waiting, or the run itself waits for it.
    Now,
    After(Duration),
    Never,
}

/// Runs `work` at once, and then whenever it asks for it. The calling task must be declared as periodic.
pub fn repeat<'a>(mut work: impl Periodic + 'a) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let task = RunningTask::current();
        debug_assert!(task.as_ref().is_none_or(|task| task.is_periodic()));
        loop {
            while task.as_ref().is_some_and(|task| task.is_hung_by_test()) {
                sleep(TEST_POLL_INTERVAL).await;
            }
            let pause = match work.run_once().await {
                Next::Now => Duration::ZERO,
                Next::After(pause) => pause,
                Next::Never => return,
            };
            if let Some(task) = &task {
                task.record_run(pause);
            }
            if !pause.is_zero() {
                sleep(pause).await;
            }
        }
    })
}

/// Like [`repeat`], for work that keeps nothing between its runs, and always pauses for the same time.
pub fn every<'a, F>(pause: Duration, run: impl FnMut() -> F + Send + 'a) -> BoxFuture<'a, ()>
where
    F: Future<Output = ()> + Send + 'a,
{
    struct Every<R> {
        pause: Duration,
        run: R,
    }

    impl<R: FnMut() -> F + Send, F: Future<Output = ()> + Send> Periodic for Every<R> {
        async fn run_once(&mut self) -> Next {
            (self.run)().await;
            Next::After(self.pause)
        }
    }

    repeat(Every { pause, run })
}

/// Waits for something that is not up to the calling task, such as the next change or a quorum. The task
/// is not late meanwhile, and gets its whole time again afterwards.
pub async fn idle<T>(waiting: impl Future<Output = T>) -> T {
    /// Ends the wait also if it is cancelled.
    struct Wait(Arc<RunningTask>);

    impl Drop for Wait {
        fn drop(&mut self) {
            self.0.end_idle_wait();
        }
    }

    let _wait = RunningTask::current().map(|task| {
        task.begin_idle_wait();
        Wait(task)
    });
    waiting.await
}
