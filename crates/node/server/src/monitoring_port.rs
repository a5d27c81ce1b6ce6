//! The HTTP listener for health, readiness and metrics. The docs call it the operations port.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use keystead_background::{every, spawn_blocking, spawn_for_request, task_faults};
use keystead_net::accept::next_tcp;
use keystead_net::slots::Slots;
use keystead_region::clock;
use keystead_telemetry::{Metrics, history};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use crate::gauges;
use crate::readiness::Readiness;

/// How often metrics are refreshed even if nobody scrapes them. The OTLP export needs fresh values,
/// and histogram samples pile up until a refresh aggregates them.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// How long a scrape waits for fresh values before it uses the previous ones.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// Nobody authenticates on this port, so these are all slots of strangers.
const MAX_CONNECTIONS: usize = 512;
/// After this time a connection takes no further request. After twice this time it is closed.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(60);
/// The size limit of each connection's buffer. Request bodies are never read.
const MAX_BUFFER_BYTES: usize = 64 * 1024;

/// Serves `/healthz`, `/readyz` and `/metrics`.
pub struct MonitoringPort {
    /// The `Readiness` to report. A reset of a development node sends a new one.
    readiness: watch::Receiver<Arc<Readiness>>,
    metrics: Option<Metrics>,
    /// Held during a refresh, so that a hanging disk blocks only one thread.
    refresh_lock: Arc<Mutex<()>>,
    started: Instant,
}

impl MonitoringPort {
    /// Creates the service. `metrics` is `None` if metrics are disabled.
    pub fn new(readiness: watch::Receiver<Arc<Readiness>>, metrics: Option<Metrics>) -> Self {
        Self { readiness, metrics, refresh_lock: Arc::default(), started: Instant::now() }
    }

    /// Serves until dropped.
    pub fn serve(self: Arc<Self>, listener: TcpListener) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let address = listener.local_addr().unwrap_or_else(|_| ([0; 4], 0).into());
            let slots = Slots::new(address, 0, MAX_CONNECTIONS);
            loop {
                let (stream, peer) = next_tcp(&listener).await;
                let (port, slot) = (self.clone(), slots.take(peer.ip().to_canonical()));
                spawn_for_request(async move {
                    tokio::select! {
                        () = slot.taken_away() => {}
                        () = port.serve_connection(stream, peer) => {}
                    }
                });
            }
        })
    }

    /// Refreshes the metrics at intervals, until dropped.
    pub async fn run_metrics_refresh(self: Arc<Self>) {
        every(REFRESH_INTERVAL, || self.clone().refresh()).await;
    }

    /// Renders the metrics for a scrape or for the console's history. The health conditions that
    /// derive from metrics read the same text, so they need no rendering of their own.
    fn render(&self, metrics: &Metrics) -> String {
        let uptime = keystead_test_hooks::trend_uptime().unwrap_or_else(|| self.started.elapsed());
        // This gauge does not wait for a refresh, because the task that refreshes may be at fault.
        metrics::gauge!("keystead_task_faults").set(task_faults().len() as f64);
        let (text, readiness) = (metrics.render(), self.readiness());
        readiness.health.notes().trends.add(&text, self.started + uptime, clock::now());
        text
    }

    fn readiness(&self) -> Arc<Readiness> {
        self.readiness.borrow().clone()
    }

    async fn refresh(self: Arc<Self>) {
        let turn = self.refresh_lock.clone().lock_owned().await;
        let refreshing = spawn_blocking(move || {
            self.metrics.iter().for_each(Metrics::refresh);
            gauges::refresh(&self.readiness());
            if let Some(metrics) = &self.metrics {
                history::sample_if_due(clock::now().0, || self.render(metrics));
            }
            drop(turn);
        });
        // The supervisor notices a panic. Otherwise this fails only while the runtime shuts down.
        let _ = refreshing.await;
    }

    async fn serve_connection(self: Arc<Self>, stream: tokio::net::TcpStream, peer: SocketAddr) {
        let service = service_fn(move |request: Request<Incoming>| {
            let port = self.clone();
            async move { Ok::<_, Infallible>(port.respond(request.uri().path()).await) }
        });
        let connection = hyper::server::conn::http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(Duration::from_secs(5))
            .max_buf_size(MAX_BUFFER_BYTES)
            .serve_connection(TokioIo::new(stream), service);
        tokio::pin!(connection);
        let mut ended = timeout(CONNECTION_LIFETIME, connection.as_mut()).await;
        if ended.is_err() {
            connection.as_mut().graceful_shutdown();
            ended = timeout(CONNECTION_LIFETIME, connection).await;
        }
        if let Ok(Err(error)) = ended {
            tracing::debug!(%error, %peer, "an operations connection ended early");
        }
    }

    async fn respond(self: Arc<Self>, path: &str) -> Response<Full<Bytes>> {
        match path {
            // Liveness means only that the process responds. It never depends on a quorum.
            "/healthz" => text_response(StatusCode::OK, "ok\n".into()),
            "/readyz" => match self.readiness().check().await {
                Ok(()) => text_response(StatusCode::OK, "ready\n".into()),
                Err(why) => {
                    text_response(StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {why}\n"))
                }
            },
            "/metrics" => match &self.metrics {
                Some(metrics) => {
                    let _ = timeout(REFRESH_TIMEOUT, self.clone().refresh()).await;
                    self.readiness().last_scrape.send_replace(Some(Instant::now()));
                    text_response(StatusCode::OK, self.render(metrics))
                }
                None => text_response(StatusCode::NOT_FOUND, "metrics are off\n".into()),
            },
            _ => text_response(StatusCode::NOT_FOUND, "try /healthz, /readyz or /metrics\n".into()),
        }
    }
}

fn text_response(status: StatusCode, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    let content_type = http::HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(http::header::CONTENT_TYPE, content_type);
    response
}
