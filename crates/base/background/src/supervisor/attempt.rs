//! Runs a task once, and says how it has ended.

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use keystead_test_hooks::{has_task_faults, panic_point};
use tokio::time::sleep;

use super::declaration::{Declaration, Lifetime};

/// How often a task of a development build looks whether a test wants it to fail.
pub(super) const TEST_POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UnexpectedEnd {
    Panicked,
    Returned,
}

impl fmt::Display for UnexpectedEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Panicked => "has panicked",
            Self::Returned => "has ended unexpectedly",
        })
    }
}

/// Polls `work` to its end. The panic hook has reported a panic already, so its payload is dropped.
pub(super) async fn attempt<T>(
    task: Declaration,
    work: BoxFuture<'_, T>,
) -> Result<T, UnexpectedEnd> {
    let ended = AssertUnwindSafe(with_faults_of_tests(task.name, work)).catch_unwind().await;
    judge(task, ended)
}

pub(super) fn judge<T>(
    task: Declaration,
    ended: std::thread::Result<T>,
) -> Result<T, UnexpectedEnd> {
    match (ended, task.lifetime) {
        (Ok(output), Lifetime::Finite) => Ok(output),
        (Ok(_), Lifetime::Endless) => Err(UnexpectedEnd::Returned),
        (Err(_), _) => Err(UnexpectedEnd::Panicked),
    }
}

/// Lets a test end `work` with a panic, at whichever point it is waiting.
async fn with_faults_of_tests<T>(name: &'static str, work: BoxFuture<'_, T>) -> T {
    if !has_task_faults() {
        return work.await;
    }
    let panicking = async {
        loop {
            panic_point(name);
            sleep(TEST_POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        never = panicking => never,
        output = work => output,
    }
}
