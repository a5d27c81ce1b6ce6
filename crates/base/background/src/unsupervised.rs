//! Starts work whose failure concerns only the one who has started it.
#![expect(clippy::disallowed_methods, reason = "these functions replace the forbidden ones")]

use std::panic::{AssertUnwindSafe, catch_unwind};

use futures::FutureExt;
use tokio::task::JoinHandle;

use crate::panics::resume_without_secrets;
use crate::supervisor::RunningTask;

/// Starts a task for one connection or one request. A panic ends only that task, and the error of the
/// handle has no secret. Work that must go on for the process is a [`Job`](crate::Job).
pub fn spawn_for_request<F>(work: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    let caught = AssertUnwindSafe(work).catch_unwind();
    tokio::spawn(caught.map(|result| result.unwrap_or_else(|panic| resume_without_secrets(panic))))
}

/// Runs `work` on a thread that may block. After a panic, the error of the handle has no secret.
///
/// If a supervised task calls this, a panic counts as a failure of that task, whatever the task does
/// with the error.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    let caller = RunningTask::current();
    tokio::task::spawn_blocking(move || {
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
            if let Some(caller) = caller {
                caller.note_panic_of_thread();
            }
            resume_without_secrets(panic)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_error_of_a_task_that_has_panicked_quotes_no_value() {
        let secret = String::from("hunter2");
        let copy = secret.clone();
        let of_request = spawn_for_request(async move { panic!("the key is {secret}") }).await;
        let of_thread = spawn_blocking(move || panic!("the key is {copy}")).await;
        for error in [of_request.unwrap_err(), of_thread.unwrap_err()] {
            let text = format!("{error} {error:?}");
            assert!(error.is_panic() && !text.contains("hunter2"), "{text}");
        }
    }

    #[tokio::test]
    async fn a_literal_message_is_kept() {
        let error = spawn_blocking(|| panic!("it has a leader")).await.unwrap_err();
        assert!(error.to_string().contains("it has a leader"), "{error}");
    }
}
