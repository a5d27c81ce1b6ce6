//! Serves requests until a signal arrives, and then shuts down.

use std::borrow::Borrow;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::select_all;
use keystead_background::{EssentialTask, Job, TaskHandle, check_essential_tasks};
use keystead_lifecycle::scheduler::report_uses_at_shutdown;
use keystead_net::listener::{Listener, Service};
use keystead_region::metrics;
use keystead_region::region::RegionServer;
use keystead_server::{Frontend, MonitoringPort, Readiness, ServedRegion};
use keystead_telemetry::{Exporters, Metrics};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::DropGuard;

use crate::signals::ShutdownSignals;

/// How long requests are still accepted after the node reports that it is not ready.
const DRAIN_DELAY: Duration = Duration::from_millis(300);

/// Serves health checks and metrics. With `any_port`, uses a free port if `address` is in use.
pub async fn start_monitoring_listener(
    address: SocketAddr,
    any_port: bool,
    readiness: watch::Receiver<Arc<Readiness>>,
    exporters: Option<&Exporters>,
) -> Result<SocketAddr> {
    let listener = match TcpListener::bind(address).await {
        Err(error) if any_port && error.kind() == std::io::ErrorKind::AddrInUse => {
            TcpListener::bind((address.ip(), 0)).await
        }
        bound => bound,
    };
    let listener = listener.with_context(|| format!("listen on {address} for operations"))?;
    let address = listener.local_addr()?;
    let recorder = Metrics::install(exporters);
    metrics::describe_all();
    let port = Arc::new(MonitoringPort::new(readiness, recorder));
    Job::MetricsRefresh.spawn(port.clone(), MonitoringPort::run_metrics_refresh).detach();
    EssentialTask::OperationsPort.spawn(port.serve(listener)).detach();
    Ok(address)
}

/// Closes the audit trails of these Regions, reports their key usage, and stops their Raft nodes,
/// even if `outcome`, the result of serving, is an error. A database that is still open at exit may abort the process.
pub async fn shut_down(regions: &[Arc<ServedRegion>], outcome: Result<()>) -> Result<()> {
    let mut stopped = Ok(());
    for region in regions {
        tokio::join!(region.cloudtrail.stop(), report_uses_at_shutdown(&region.server));
        region.flush_archive().await;
        region.save_excluded_operators().await;
        stopped = stopped.and(stop_node(&region.server).await);
    }
    outcome.and(stopped)
}

pub async fn stop_node(region: &RegionServer) -> Result<()> {
    region.node().shutdown().await.with_context(|| format!("stop {}", region.name()))
}

/// The Regions that are being served, and their background jobs, which end when this is dropped. Keep it
/// until after [`shut_down`], which waits for some of them.
pub struct RunningRegions {
    pub front: Arc<Frontend>,
    pub readiness: Arc<Readiness>,
    jobs: Vec<TaskHandle>,
}

impl RunningRegions {
    pub fn start(front: Frontend, readiness: Arc<Readiness>) -> Self {
        let mut jobs = vec![Job::ReadinessLog.spawn(readiness.clone(), Readiness::log_changes)];
        jobs.extend(front.regions().iter().flat_map(ServedRegion::spawn_jobs));
        Self { front: Arc::new(front), readiness, jobs }
    }

    /// Stops these Regions. Called when a reset of a development node has replaced them.
    pub async fn discard(&self) -> Result<()> {
        self.jobs.iter().for_each(TaskHandle::cancel);
        self.readiness.mark_draining();
        shut_down(self.front.regions(), Ok(())).await
    }
}

/// Waits until a Region's Raft node fails, and returns why. Ignores Regions that were discarded.
async fn wait_for_failure<R: Borrow<RunningRegions>>(
    mut running: watch::Receiver<Arc<R>>,
) -> String {
    loop {
        let watched = running.borrow_and_update().clone();
        let regions = R::borrow(&watched).front.regions().iter();
        let stopped =
            select_all(regions.map(|region| Box::pin(region.server.node().wait_for_failure())));
        tokio::select! {
            Ok(()) = running.changed() => {}
            (reason, ..) = stopped => {
                if !running.has_changed().unwrap_or(false) {
                    return reason;
                }
            }
        }
    }
}

/// Serves until SIGTERM or SIGINT, or until a node or an essential task fails. Then drops `stopping`, so
/// that the other listeners stop accepting connections too.
pub async fn serve_until_stopped<R: Borrow<RunningRegions> + Send + Sync>(
    listener: Listener,
    service: Arc<impl Service>,
    running: watch::Receiver<Arc<R>>,
    grace: Duration,
    mut signals: ShutdownSignals,
    stopping: DropGuard,
) -> Result<()> {
    let current = || watch::Receiver::borrow(&running).clone();
    let mut reason = None;
    let stop = async {
        reason = tokio::select! {
            biased;
            failed = wait_for_failure(running.clone()) => Some(failed),
            () = signals.recv() => check_essential_tasks().err().map(|failure| failure.to_string()),
        };
        tracing::info!("stopping");
        let last = current();
        let RunningRegions { front, readiness, .. } = R::borrow(&last);
        readiness.mark_draining();
        // Keep accepting requests for now. This gives load balancers time to see that the node is
        // not ready, and lets a new leader take over before this node stops.
        for region in front.regions() {
            region.server.node().transfer_leadership().await;
        }
        tokio::time::sleep(DRAIN_DELAY).await;
        drop(stopping);
    };
    let served =
        EssentialTask::ClientListener.run(listener.serve(service, Box::pin(stop), grace)).await;
    R::borrow(&current()).front.wait_for_detached_requests(grace).await;
    match reason.or(served.err().map(|failure| failure.to_string())) {
        Some(reason) => bail!("a node failed and must be restarted: {reason}"),
        None => Ok(()),
    }
}
