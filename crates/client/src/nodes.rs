//! Calls that fail over to another node.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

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
/// The header that makes the retries of a call idempotent.
const REQUEST_ID_HEADER: &str = "keystead-request-id";

/// The nodes of a Region, each with a connection of its own.
#[derive(Debug, Clone)]
pub struct Nodes {
    channels: Arc<[Channel]>,
    next: Arc<AtomicUsize>,
}

impl Nodes {
    pub(super) fn new(channels: Vec<Channel>) -> Self {
        Self { channels: channels.into(), next: Arc::default() }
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
            for _ in 0..self.channels.len() {
                let turn = self.next.fetch_add(1, Ordering::Relaxed) % self.channels.len();
                let body = Body::new(Full::new(body.clone()));
                let attempt = Request::from_parts(parts.clone(), body);
                last = call(self.channels[turn].clone(), attempt).await;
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

async fn call(mut node: Channel, request: Request<Body>) -> Result<Response<Body>, Status> {
    let failed = |error| Status::from_error(Box::new(error));
    std::future::poll_fn(|context| node.poll_ready(context)).await.map_err(failed)?;
    node.call(request).await.map_err(failed)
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
