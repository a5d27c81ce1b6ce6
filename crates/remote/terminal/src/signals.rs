//! Lets a command clean up before a signal ends it.

use anyhow::Result;
use tokio::signal::unix::{SignalKind, signal};

/// Returns a future that ends at SIGINT, SIGTERM or SIGHUP. They no longer end the process.
pub fn listen() -> Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    })
}
