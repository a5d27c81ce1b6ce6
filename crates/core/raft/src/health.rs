//! Tracks fatal errors. The first failure of the disk or of a task stops the node permanently.

use std::io;
use std::sync::Arc;

use keystead_background::{Latch, TaskFailure};
use tokio::sync::watch;

/// A latch that records the first fatal error, and is never reset.
///
/// After a failed write or sync, the contents of the disk are unknown, and a retry may succeed
/// without writing anything. So nothing is retried: every later call fails.
#[derive(Debug, Clone)]
pub(crate) struct Health {
    failure: Arc<watch::Sender<Option<Arc<str>>>>,
}

impl Health {
    pub(crate) fn new() -> Self {
        Self { failure: Arc::new(watch::Sender::new(None)) }
    }

    pub(crate) fn check(&self) -> io::Result<()> {
        match &*self.failure.borrow() {
            None => Ok(()),
            Some(reason) => Err(io::Error::other(format!("the node has stopped: {reason}"))),
        }
    }

    /// Records a fatal error, unless one is already recorded, and returns `error`.
    pub(crate) fn fail(&self, what: &str, error: io::Error) -> io::Error {
        let reason: Arc<str> = format!("{what}: {error}").into();
        let first = self.failure.send_if_modified(|failure| {
            let first = failure.is_none();
            failure.get_or_insert_with(|| Arc::clone(&reason));
            first
        });
        if first {
            tracing::error!(%reason, "the node stops");
        }
        error
    }

    /// Returns the function through which the supervisor reports the failure of a task.
    pub(crate) fn task_latch(&self) -> impl Latch + use<> {
        let health = self.clone();
        move |failure: TaskFailure| drop(health.fail("running Raft", io::Error::other(failure)))
    }

    /// Runs `step` unless the node has failed. An error from `step` is recorded as fatal.
    pub(crate) fn run_critical<T>(
        &self,
        what: &str,
        step: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        self.check()?;
        step().map_err(|error| self.fail(what, error))
    }

    pub(crate) fn failure(&self) -> Option<Arc<str>> {
        self.failure.borrow().clone()
    }

    pub(crate) async fn wait_for_failure(&self) -> Arc<str> {
        let mut failures = self.failure.subscribe();
        let seen = failures.wait_for(Option::is_some).await;
        match seen.ok().and_then(|failure| failure.clone()) {
            Some(reason) => reason,
            // The sender lives in `self`, so the wait cannot end without a failure.
            None => std::future::pending().await,
        }
    }
}
