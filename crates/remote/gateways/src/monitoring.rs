//! Tells load balancers and Prometheus whether a gateway can use its cluster.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::Full;
use keystead_background::{EssentialTask, spawn_for_request, task_faults};
use keystead_net::body::RequestBody;
use keystead_net::draining::DrainSignal;
use keystead_net::listener::{Body, Listener, ResponseFuture, Service, TlsSession};
use keystead_telemetry::Metrics;
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Anyone may ask, so an answer is reused. That limits the load on the cluster.
const MAX_AGE: Duration = Duration::from_secs(2);
/// This outlasts an election, and ends before Prometheus gives up a scrape.
const CHECK_TIMEOUT: Duration = Duration::from_secs(4);

pub trait Gateway: Send + Sync + 'static {
    fn readiness(&self) -> &Readiness;

    /// Calls the cluster, and returns whether the gateway could serve a client now.
    fn check_cluster(&self) -> BoxFuture<'_, bool>;
}

/// The time and the result of the last check.
#[derive(Default)]
pub struct Readiness(Mutex<Option<(Instant, bool)>>);

pub(crate) fn is_ready(gateway: Arc<dyn Gateway>) -> BoxFuture<'static, bool> {
    // The check runs as a task, so that its result is kept even if the client hangs up.
    let check = spawn_for_request(async move {
        let mut last = gateway.readiness().0.lock().await;
        if let Some((_, is_ready)) = last.filter(|(at, _)| at.elapsed() < MAX_AGE) {
            return is_ready;
        }
        let is_ready = timeout(CHECK_TIMEOUT, gateway.check_cluster()).await.unwrap_or(false);
        *last = Some((Instant::now(), is_ready));
        is_ready
    });
    Box::pin(async move { check.await.unwrap_or(false) })
}

/// The answer to `/readyz`. It names no cause, because its reader is anonymous.
pub(crate) fn readiness_response(is_ready: bool) -> Response<Body> {
    if is_ready {
        return text_response(StatusCode::OK, "ready\n".into());
    }
    let text = "not ready: the gateway cannot use its cluster\n";
    text_response(StatusCode::SERVICE_UNAVAILABLE, text.into())
}

/// How a client's request has ended.
#[derive(Clone, Copy)]
pub enum Outcome {
    Served,
    Refused,
    /// The gateway could not use its cluster.
    Failed,
}

impl Outcome {
    pub fn of_status(status: u16) -> Self {
        match status {
            0..400 => Self::Served,
            400..500 => Self::Refused,
            _ => Self::Failed,
        }
    }

    pub fn count(self) {
        self.counter().increment(1);
    }

    fn counter(self) -> metrics::Counter {
        let label = match self {
            Self::Served => "served",
            Self::Refused => "refused",
            Self::Failed => "failed",
        };
        metrics::counter!("keystead_gateway_requests_total", "outcome" => label)
    }
}

/// Serves `/healthz`, `/readyz` and `/metrics` in the background. If the address is taken, the
/// gateway runs without them, because machines may need it in order to boot.
pub async fn start_operations_port<G: Gateway>(address: SocketAddr, gateway: Arc<G>) {
    let listener = match Listener::bind(address, None).await {
        Ok(listener) => listener,
        Err(error) => {
            tracing::error!(%error, "the gateway runs without its operations port");
            return;
        }
    };
    let port = Arc::new(OperationsPort { gateway, metrics: Metrics::install(None) });
    metrics::describe_gauge!(
        "keystead_gateway_ready",
        "On a gateway: 1 if it can use its cluster, else 0."
    );
    metrics::describe_counter!(
        "keystead_gateway_requests_total",
        "On a gateway: requests of clients, by outcome (`served`, `refused`, or `failed` if it \
         could not use its cluster)."
    );
    // Prometheus sees the first failure as an increase only if it has seen a zero before.
    for outcome in [Outcome::Served, Outcome::Refused, Outcome::Failed] {
        outcome.counter().increment(0);
    }
    tracing::info!(operations = %listener.address(), "serving probes and metrics");
    let never: BoxFuture<'static, ()> = Box::pin(std::future::pending());
    EssentialTask::OperationsPort.spawn(listener.serve(port, never, Duration::ZERO)).detach();
}

struct OperationsPort {
    gateway: Arc<dyn Gateway>,
    metrics: Option<Metrics>,
}

impl Service for OperationsPort {
    type ConnectionInfo = ();

    fn connection_info(&self, _: IpAddr, _: Option<TlsSession<'_>>, _: DrainSignal) {}

    fn answer(self: Arc<Self>, request: Request<RequestBody>, (): ()) -> ResponseFuture {
        let path = request.uri().path().to_owned();
        Box::pin(async move {
            match (path.as_str(), &self.metrics) {
                ("/healthz", _) => text_response(StatusCode::OK, "ok\n".into()),
                ("/readyz", _) => readiness_response(is_ready(self.gateway.clone()).await),
                ("/metrics", Some(recorded)) => {
                    let ready = is_ready(self.gateway.clone()).await;
                    metrics::gauge!("keystead_gateway_ready").set(u8::from(ready));
                    metrics::gauge!("keystead_task_faults").set(task_faults().len() as f64);
                    recorded.refresh();
                    text_response(StatusCode::OK, recorded.render())
                }
                _ => text_response(
                    StatusCode::NOT_FOUND,
                    "try /healthz, /readyz or /metrics\n".into(),
                ),
            }
        })
    }
}

fn text_response(status: StatusCode, text: String) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::<Bytes>::from(text)));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
