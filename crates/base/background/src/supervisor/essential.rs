//! Stops the process when an essential task ends unexpectedly.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::{fmt, io, thread};

use futures::future::BoxFuture;
use tokio::sync::SetOnce;

use super::attempt::{UnexpectedEnd, attempt, judge};
use super::handle::TaskHandle;
use super::list::EssentialTask;
use super::running::RunningTask;

static FIRST_FAILURE: SetOnce<TaskFailure> = SetOnce::const_new();

/// The unexpected end of an essential task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskFailure {
    task: EssentialTask,
    end: UnexpectedEnd,
}

impl fmt::Display for TaskFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the task {} {}", self.task.name(), self.end)
    }
}

impl std::error::Error for TaskFailure {}

/// A function that tells a component of the failure of one of its tasks.
pub trait Latch: Fn(TaskFailure) + Send + Sync + 'static {}

impl<F: Fn(TaskFailure) + Send + Sync + 'static> Latch for F {}

/// Waits until an essential task has failed. The process must then stop.
pub async fn wait_for_task_failure() -> TaskFailure {
    *FIRST_FAILURE.wait().await
}

/// Returns the first failure of an essential task. After one, the process must not exit with status 0.
pub fn check_essential_tasks() -> Result<(), TaskFailure> {
    FIRST_FAILURE.get().map_or(Ok(()), |failure| Err(*failure))
}

impl EssentialTask {
    /// Runs `work` in the caller's task.
    pub fn run<'a, T: Send + 'a>(
        self,
        work: impl Future<Output = T> + Send + 'a,
    ) -> impl Future<Output = Result<T, TaskFailure>> + Send + 'a {
        self.run_with_latch(work, drop)
    }

    /// Like [`Self::run`], for a component with a failure latch of its own. `trip_latch` is called
    /// before the process begins to stop.
    pub fn run_with_latch<'a, T: Send + 'a>(
        self,
        work: impl Future<Output = T> + Send + 'a,
        trip_latch: impl Latch,
    ) -> impl Future<Output = Result<T, TaskFailure>> + Send + 'a {
        self.supervise(Box::pin(work), trip_latch)
    }

    /// Runs `work` in a task of its own.
    pub fn spawn(self, work: impl Future<Output = ()> + Send + 'static) -> TaskHandle {
        self.spawn_with_latch(work, drop)
    }

    /// Like [`Self::run_with_latch`], in a task of its own.
    pub fn spawn_with_latch(
        self,
        work: impl Future<Output = ()> + Send + 'static,
        trip_latch: impl Latch,
    ) -> TaskHandle {
        let supervised = self.run_with_latch(work, trip_latch);
        TaskHandle::spawn(async {
            // The latches have the failure.
            let _ = supervised.await;
        })
    }

    /// Like [`Self::spawn_with_latch`], on a thread of its own. Nothing can interrupt a thread, so the
    /// loop in `work` calls [`Self::panic_point`].
    #[expect(clippy::disallowed_methods, reason = "the thread reports its own end")]
    pub fn spawn_thread(
        self,
        thread_name: &str,
        work: impl FnOnce() + Send + 'static,
        trip_latch: impl Latch,
    ) -> io::Result<thread::JoinHandle<()>> {
        thread::Builder::new().name(thread_name.to_owned()).spawn(move || {
            if let Err(end) = judge(self.declaration(), catch_unwind(AssertUnwindSafe(work))) {
                self.fail(end, &trip_latch);
            }
        })
    }

    /// Panics if a test wants this task to. In a release build, this does nothing.
    #[inline]
    pub fn panic_point(self) {
        if keystead_test_hooks::has_task_faults() {
            keystead_test_hooks::panic_point(self.name());
        }
    }

    async fn supervise<T>(
        self,
        work: BoxFuture<'_, T>,
        trip_latch: impl Latch,
    ) -> Result<T, TaskFailure> {
        let task = self.declaration();
        let stop = Arc::new(move |end| self.fail(end, &trip_latch));
        let stop_after_panic = {
            let stop = Arc::clone(&stop);
            Box::new(move || _ = stop(UnexpectedEnd::Panicked))
        };
        let running = RunningTask::of_essential_task(task, stop_after_panic);
        running.enter(attempt(task, work)).await.map_err(&*stop)
    }

    fn fail(self, end: UnexpectedEnd, trip_latch: &impl Latch) -> TaskFailure {
        let failure = TaskFailure { task: self, end };
        tracing::error!(task = self.name(), %failure, "an essential task has failed, so the process stops");
        trip_latch(failure);
        // Later failures may be mere consequences of the first.
        let _ = FIRST_FAILURE.set(failure);
        failure
    }
}
