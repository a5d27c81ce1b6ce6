//! Threads with a low priority, for work that cannot be divided into slices.

use std::{io, thread};

use rustix::process::{getpriority_process, setpriority_process};
use tokio::sync::oneshot;
use tokio::task::block_in_place;

const THREAD_NAME: &str = "keystead-slow";
/// What background threads add to the node's nice value. Beside a busy thread of the node's
/// priority, Linux gives them 12% of a processor. With 10 it would be less than a tenth.
const ADDED_NICENESS: i32 = 9;

/// Starts `work` on a thread of its own. The processes that it starts inherit the low priority.
///
/// # Errors
/// No thread could be started, or the work panicked.
#[expect(clippy::disallowed_methods, reason = "the caller learns of the thread's end")]
pub fn spawn_at_low_priority<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = io::Result<T>> + Send {
    let (done, result) = oneshot::channel();
    let started = thread::Builder::new().name(THREAD_NAME.into()).spawn(move || {
        lower_own_priority();
        // Sending fails if the caller has stopped waiting, which is harmless.
        let _ = done.send(work());
    });
    async move {
        started?;
        result.await.map_err(|_| panic_error())
    }
}

/// Like [`spawn_at_low_priority`], for work that borrows from its caller.
pub fn block_at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    let job = || {
        lower_own_priority();
        work()
    };
    let builder = thread::Builder::new().name(THREAD_NAME.into());
    block_in_place(|| {
        thread::scope(|scope| builder.spawn_scoped(scope, job)?.join().map_err(|_| panic_error()))
    })
}

/// On Linux this affects only the calling thread, and cannot be undone. On failure, the work runs anyway.
pub fn lower_own_priority() {
    let _ =
        getpriority_process(None).and_then(|own| setpriority_process(None, own + ADDED_NICENESS));
}

fn panic_error() -> io::Error {
    io::Error::other("background work has panicked")
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[tokio::test]
    async fn work_and_its_processes_get_a_tenth_of_a_busy_processor() {
        let own = getpriority_process(None).unwrap();
        let output = spawn_at_low_priority(|| Command::new("nice").output()).await.unwrap();
        let of_child: i32 =
            str::from_utf8(&output.unwrap().stdout).unwrap().trim().parse().unwrap();
        // Each step of the nice value divides a thread's weight by 1.25.
        let slowdown = 1.0 + 1.25_f64.powi(of_child - own);
        assert!(slowdown <= 10.0, "{slowdown}");
        assert!(of_child > own || of_child == 19);
        assert_eq!(getpriority_process(None).unwrap(), own);
    }
}
