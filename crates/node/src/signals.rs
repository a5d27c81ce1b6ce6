//! Unix signals: SIGTERM and SIGINT stop the process, and SIGHUP reopens the audit file.

use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_audit::AuditTrail;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

pub struct ShutdownSignals {
    terminate: Signal,
    interrupt: Signal,
    stop_request: Option<watch::Receiver<bool>>,
}

impl ShutdownSignals {
    /// Starts watching for the signals. Call this first, so that a signal during startup also leads
    /// to a clean shutdown.
    pub fn watch() -> Result<Self> {
        let watch = |kind| signal(kind).context("watch for signals");
        let (terminate, interrupt) = (SignalKind::terminate(), SignalKind::interrupt());
        Ok(Self { terminate: watch(terminate)?, interrupt: watch(interrupt)?, stop_request: None })
    }

    /// Makes [`Self::recv`] also return when `stop_request` becomes true.
    pub fn with_stop_request(self, stop_request: watch::Receiver<bool>) -> Self {
        Self { stop_request: Some(stop_request), ..self }
    }

    /// Waits for SIGTERM, SIGINT or a stop request.
    pub async fn recv(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            () = wait_for_stop_request(self.stop_request.as_mut()) => {}
        }
    }
}

/// Reopens the audit file on every SIGHUP.
pub async fn reopen_on_sighup(mut hangup: Signal, audit: Arc<AuditTrail>) {
    while hangup.recv().await.is_some() {
        audit.reopen();
    }
}

/// Starts watching for SIGHUP, which then no longer terminates the process.
pub fn watch_sighup() -> Result<Signal> {
    signal(SignalKind::hangup()).context("watch for signals")
}

async fn wait_for_stop_request(stop_request: Option<&mut watch::Receiver<bool>>) {
    let given = async { stop_request?.wait_for(|given| *given).await.ok().map(|_| ()) };
    if given.await.is_none() {
        std::future::pending().await
    }
}
