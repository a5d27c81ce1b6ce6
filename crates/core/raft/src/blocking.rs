//! Keeps blocking disk calls off the threads of the async runtime.

use std::io;

use keystead_background::spawn_blocking;

/// Runs `call` on a blocking thread if `blocks` is set, and otherwise on the current thread.
///
/// Simulated stores pass `false`, so that a simulation stays on one thread.
pub(crate) async fn run_maybe_blocking<T: Send + 'static>(
    blocks: bool,
    call: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    if !blocks {
        return call();
    }
    match spawn_blocking(call).await {
        Ok(result) => result,
        Err(error) => Err(io::Error::other(format!("a storage task ended: {error}"))),
    }
}
