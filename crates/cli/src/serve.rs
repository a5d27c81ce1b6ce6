//! Running a front until it is told to stop.

use std::borrow::Borrow;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::select_all;
use keystead_net::listener::Service;
use keystead_server::regions::Exchange;
use keystead_server::{
    AuditTrail, Front, Listener, OperationsPort, Readiness, RegionServer, metrics,
    report_last_uses, upkeep,
};
use keystead_telemetry::{Exporters, Metrics};
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// For so long requests are taken after a process said that it is not ready any more.
const DRAIN: Duration = Duration::from_millis(300);

/// Prepares the process for holding secrets.
pub fn harden() {
    for failure in keystead_server::process::harden_process() {
        tracing::warn!(%failure, "this process could not be hardened");
    }
}

/// The operations listener: on this address, or any free port of it where that is allowed.
pub async fn operations(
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
    metrics::describe();
    let port = Arc::new(OperationsPort::new(readiness, recorder));
    tokio::spawn(port.clone().keep_fresh());
    tokio::spawn(port.serve(listener));
    Ok(address)
}

/// The signals that ask a process to end.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    order: Option<watch::Receiver<bool>>,
}

impl Signals {
    /// Watches for them from now on: the first thing to do, so that one that comes while the node
    /// starts ends it well, too.
    pub fn watch() -> Result<Self> {
        let watch = |kind| signal(kind).context("watch for signals");
        let (terminate, interrupt) = (SignalKind::terminate(), SignalKind::interrupt());
        Ok(Self { terminate: watch(terminate)?, interrupt: watch(interrupt)?, order: None })
    }

    /// The same, which an operator's order stands beside.
    pub fn or(self, order: watch::Receiver<bool>) -> Self {
        Self { order: Some(order), ..self }
    }

    /// Waits for one of them.
    pub async fn received(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            () = ordered(self.order.as_mut()) => {}
        }
    }
}

/// Opens the audit file again whenever the process gets SIGHUP, for ever.
pub async fn reopen_at_hangup(mut hangup: Signal, audit: Arc<AuditTrail>) {
    while hangup.recv().await.is_some() {
        match audit.reopen() {
            Ok(()) => tracing::info!("SIGHUP: the audit file was opened again"),
            Err(error) => tracing::error!(%error, "SIGHUP: the audit file cannot be opened"),
        }
    }
}

/// Watches for SIGHUP, which ends the process no more from now on.
pub fn hangups() -> Result<Signal> {
    signal(SignalKind::hangup()).context("watch for signals")
}

async fn ordered(order: Option<&mut watch::Receiver<bool>>) {
    let given = async { order?.wait_for(|given| *given).await.ok().map(|_| ()) };
    if given.await.is_none() {
        std::future::pending().await
    }
}

/// Stops the nodes of these Regions, whatever came of serving them: a store that is still open
/// when the process ends may take it down with an abort.
pub async fn shut_down(regions: &[Arc<RegionServer>], outcome: Result<()>) -> Result<()> {
    let mut stopped = Ok(());
    for region in regions {
        report_last_uses(region).await;
        let shutdown = region.node().shutdown().await;
        stopped = stopped.and(shutdown.with_context(|| format!("stop {}", region.name())));
    }
    outcome.and(stopped)
}

/// Regions that are served, and their work in the background.
pub struct Running {
    pub front: Arc<Front>,
    pub readiness: Arc<Readiness>,
    tasks: Vec<JoinHandle<()>>,
}

impl Running {
    pub fn start(front: Front, exchanges: Vec<Arc<Exchange>>, readiness: Arc<Readiness>) -> Self {
        let mut tasks = vec![tokio::spawn(readiness.clone().report())];
        for exchange in exchanges {
            tasks.push(tokio::spawn(upkeep::run(exchange, front.audit().clone())));
        }
        Self { front: Arc::new(front), readiness, tasks }
    }

    /// Stops Regions that others have replaced.
    pub async fn discard(&self) -> Result<()> {
        self.tasks.iter().for_each(JoinHandle::abort);
        self.readiness.drain();
        shut_down(self.front.regions(), Ok(())).await
    }
}

/// Waits until a node stops that was not replaced, and returns the reason.
async fn failure<R: Borrow<Running>>(mut running: watch::Receiver<Arc<R>>) -> String {
    loop {
        let watched = running.borrow_and_update().clone();
        let regions = R::borrow(&watched).front.regions().iter();
        let stopped = select_all(regions.map(|region| Box::pin(region.node().stopped())));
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

/// Serves until SIGTERM or SIGINT, or until a node fails for good. `stopping` becomes true when
/// no connection is taken any more, for listeners beside this one.
pub async fn until_stopped<R: Borrow<Running> + Send + Sync>(
    listener: Listener,
    service: Arc<impl Service>,
    running: watch::Receiver<Arc<R>>,
    grace: Duration,
    mut signals: Signals,
    stopping: watch::Sender<bool>,
) -> Result<()> {
    let current = || watch::Receiver::borrow(&running).clone();
    let mut reason = None;
    let stop = async {
        tokio::select! {
            () = signals.received() => {}
            failed = failure(running.clone()) => reason = Some(failed),
        }
        tracing::info!("stopping");
        let last = current();
        let Running { front, readiness, .. } = R::borrow(&last);
        readiness.drain();
        // Still taking requests: whoever follows readiness has time to go elsewhere, and the next
        // leader is there before this one is gone.
        for region in front.regions() {
            region.node().hand_over().await;
        }
        tokio::time::sleep(DRAIN).await;
        stopping.send_replace(true);
    };
    listener.serve(service, Box::pin(stop), grace).await;
    R::borrow(&current()).front.finish(grace).await;
    match reason {
        Some(reason) => bail!("a node failed and must be restarted: {reason}"),
        None => Ok(()),
    }
}
