//! Runs requests to completion even if the caller cancels or disconnects, so that no change is made
//! without its audit record.

use std::pin::Pin;
use std::task::{Context, Poll};

use keystead_background::spawn_for_request;
use tokio_util::task::TaskTracker;

/// Wraps a future. If dropped early, it spawns the future on `detached_tasks` to finish there.
pub(super) struct RunToCompletion<F>
where
    F: Future<Output: Send> + Send + 'static,
{
    /// `None` after the future has completed or panicked.
    future: Option<Pin<Box<F>>>,
    detached_tasks: TaskTracker,
}

impl<F> RunToCompletion<F>
where
    F: Future<Output: Send> + Send + 'static,
{
    pub(super) fn new(request: F, detached_tasks: TaskTracker) -> Self {
        Self { future: Some(Box::pin(request)), detached_tasks }
    }
}

impl<F> Future for RunToCompletion<F>
where
    F: Future<Output: Send> + Send + 'static,
{
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let mut running = self.future.take().expect("invariant: it is not polled after its end");
        keystead_test_hooks::panic_point("Request");
        let polled = running.as_mut().poll(context);
        if polled.is_pending() {
            self.future = Some(running);
        }
        polled
    }
}

impl<F> Drop for RunToCompletion<F>
where
    F: Future<Output: Send> + Send + 'static,
{
    fn drop(&mut self) {
        // If there is no runtime, the process is about to exit.
        if let Some(running) = self.future.take()
            && tokio::runtime::Handle::try_current().is_ok()
        {
            spawn_for_request(self.detached_tasks.track_future(running));
        }
    }
}
