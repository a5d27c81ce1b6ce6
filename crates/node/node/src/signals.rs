//! Unix signals: SIGTERM and SIGINT stop the process, and SIGHUP reopens the audit file.

use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_audit::AuditTrail;
use keystead_background::{Job, wait_for_task_failure};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{Mutex, watch};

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

    /// Waits for SIGTERM, SIGINT, a stop request, or the failure of an essential task.
    pub async fn recv(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            _ = wait_for_task_failure() => {}
            () = wait_for_stop_request(self.stop_request.as_mut()) => {}
        }
    }

    /// Runs `work`, and gives it up if the process must stop first.
    pub async fn unless_stopped<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            output = Box::pin(work) => Some(output),
            () = self.recv() => None,
        }
    }
}

/// Starts the job that reopens the audit file on every SIGHUP, until the process exits.
pub fn reopen_on_sighup(hangups: Signal, audit: Arc<AuditTrail>) {
    let context = (Arc::new(Mutex::new(hangups)), audit);
    let job = Job::AuditReopening.spawn(context, |(hangups, audit)| async move {
        let mut hangups = hangups.lock().await;
        while hangups.recv().await.is_some() {
            audit.reopen();
        }
    });
    job.detach();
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
