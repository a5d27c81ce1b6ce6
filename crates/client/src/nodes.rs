//! Calls that fail over to another node.

use std::error::Error;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::transport::Channel;
use tonic::{Code, Status};

/// The maximum number of attempts per node.
const ROUNDS: usize = 4;
/// The backoff after all nodes have failed once. It doubles after each further round.
const PAUSE: Duration = Duration::from_millis(200);
/// For so long, calls go first to the nodes whose connections have not failed.
const AVOIDANCE: Duration = Duration::from_secs(10);
/// The header that makes the retries of a call idempotent.
const REQUEST_ID_HEADER: &str = "keystead-request-id";

/// The nodes of a Region, each with a connection of its own.
#[derive(Debug, Clone)]
pub struct Nodes {
    nodes: Arc<[Node]>,
    next: Arc<AtomicUsize>,
}

#[derive(Debug)]
struct Node {
    channel: Channel,
    last_failure: Mutex<Option<Instant>>,
}

impl Nodes {
    pub(super) fn new(channels: Vec<Channel>) -> Self {
        let nodes = channels.into_iter().map(|channel| Node { channel, last_failure: None.into() });
        Self { nodes: nodes.collect(), next: Arc::default() }
    }

    /// Returns each node once, beginning with the one whose turn it is. The avoided ones come last.
    fn in_turn(&self) -> Vec<&Node> {
        let mut nodes = Vec::from_iter(self.nodes.iter());
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        nodes.rotate_left(turn.checked_rem(self.nodes.len()).unwrap_or(0));
        nodes.sort_by_cached_key(|node| node.is_avoided());
        nodes
    }

    /// Tries the nodes in turn until one serves the request.
    async fn send(self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let (mut parts, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        if !parts.headers.contains_key(REQUEST_ID_HEADER) {
            let id = format!("{:032x}", fastrand::u128(..));
            parts.headers.insert(
                REQUEST_ID_HEADER,
                HeaderValue::try_from(id).expect("invariant: hexadecimal"),
            );
        }
        let mut last = Err(Status::unavailable("there is no node to call"));
        for round in 0..ROUNDS {
            if round > 0 {
                tokio::time::sleep(PAUSE * (1 << (round - 1))).await;
            }
            for node in self.in_turn() {
                let body = Body::new(Full::new(body.clone()));
                let attempt = Request::from_parts(parts.clone(), body);
                last = node.call(attempt).await;
                if !last.as_ref().map_or_else(is_retryable, |response| {
                    Status::from_header_map(response.headers())
                        .is_some_and(|status| is_retryable(&status))
                }) {
                    return last;
                }
            }
        }
        last
    }
}

impl Node {
    fn is_avoided(&self) -> bool {
        let last_failure = self.last_failure.lock().unwrap_or_else(PoisonError::into_inner);
        last_failure.is_some_and(|time| time.elapsed() < AVOIDANCE)
    }

    async fn call(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let mut channel = self.channel.clone();
        let ready = std::future::poll_fn(|context| channel.poll_ready(context)).await;
        ready.map_err(|error| self.note_failure(error))?;
        channel.call(request).await.map_err(|error| self.note_failure(error))
    }

    /// A broken connection says nothing about the request, so another node may serve that.
    fn note_failure(&self, error: tonic::transport::Error) -> Status {
        let status = Status::from_error(Box::new(error));
        // The caller's own deadline has passed.
        let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
        if causes.any(<dyn Error>::is::<tonic::TimeoutExpired>) {
            return status;
        }
        *self.last_failure.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        let mut unavailable = Status::unavailable(status.message());
        unavailable.set_source(Arc::new(status));
        unavailable
    }
}

/// Whether a call that failed with this status can be retried, on another node or later.
fn is_retryable(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::ResourceExhausted)
}

impl Service<Request<Body>> for Nodes {
    type Response = Response<Body>;
    type Error = Status;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Status>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}
