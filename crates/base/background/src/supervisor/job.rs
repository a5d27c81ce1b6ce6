//! Restarts a job when it ends unexpectedly.

use std::fmt::Display;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::sleep;

use super::attempt::attempt;
use super::handle::TaskHandle;
use super::list::Job;
use super::periodic::idle;
use super::running::RunningTask;

/// The pause before the first restart. It doubles with each further failure, until the job has recovered.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// A job, and what it works on if a process runs several of its kind.
#[derive(Debug, Clone)]
pub struct JobInstance {
    job: Job,
    subject: Option<String>,
}

impl Job {
    /// Names the storage location, key store or file of this instance. Health and the log show it.
    pub fn for_subject(self, subject: impl Display) -> JobInstance {
        JobInstance { job: self, subject: Some(subject.to_string()) }
    }

    /// See [`JobInstance::run`].
    pub fn run<'a, F>(self, start: impl FnMut() -> F + Send + 'a) -> BoxFuture<'a, ()>
    where
        F: Future<Output = ()> + Send + 'a,
    {
        JobInstance { job: self, subject: None }.run(start)
    }

    /// See [`JobInstance::spawn`].
    pub fn spawn<C, F>(self, context: C, start: impl Fn(C) -> F + Send + 'static) -> TaskHandle
    where
        C: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        JobInstance { job: self, subject: None }.spawn(context, start)
    }
}

impl JobInstance {
    /// Runs the job in the caller's task, so it may borrow. `start` is called again for each restart.
    pub fn run<'a, F>(self, mut start: impl FnMut() -> F + Send + 'a) -> BoxFuture<'a, ()>
    where
        F: Future<Output = ()> + Send + 'a,
    {
        self.supervise(Box::new(move || Box::pin(start())))
    }

    /// Runs the job in a task of its own. For each restart, `start` gets a clone of `context`.
    pub fn spawn<C, F>(self, context: C, start: impl Fn(C) -> F + Send + 'static) -> TaskHandle
    where
        C: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        TaskHandle::spawn(self.run(move || start(context.clone())))
    }

    fn supervise<'a>(
        self,
        mut start: Box<dyn FnMut() -> BoxFuture<'a, ()> + Send + 'a>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let task = self.job.declaration();
            let running = RunningTask::of_job(task, self.subject);
            let restarting = async {
                // `start` itself may panic, so it is called inside the attempt.
                while let Err(end) = attempt(task, Box::pin(async { start().await })).await {
                    let pause = pause_after(running.record_failure());
                    tracing::error!(
                        task = running.label(),
                        cause = format!("it {end}"),
                        pause_seconds = pause.as_secs(),
                        "a background task has failed, and restarts after a pause"
                    );
                    idle(sleep(pause)).await;
                }
            };
            running.enter(restarting).await;
            running.finish();
        })
    }
}

fn pause_after(failures: u32) -> Duration {
    LONGEST_PAUSE.min(FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(failures - 1)))
}
