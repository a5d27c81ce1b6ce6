//! The client listener, which routes AWS JSON, the query protocol and gRPC.

mod browser;
mod grpc;
mod grpc_sts;
mod health;
mod json;
mod jwks;
mod query;
mod run_to_completion;
mod sealed;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use keystead_access::pipeline;
use keystead_access::request::{TlsConnection, WireRequest};
use keystead_api::{Error, ErrorCode};
use keystead_kms::handle::Reply;
use keystead_kms::registry::Registry;
use keystead_net::body::{self, BodyError};
use keystead_net::listener::{CloseConnection, ResponseFuture, Service};
use keystead_net::proxies::{Proxies, ProxyOptions};
use keystead_region::audit::AuditTrail;
use keystead_region::region::RegionServer;
use keystead_region::throttle::{Connection, FairScheduler};
use keystead_types::{AccountId, Region, RequestId};
use rustls::ServerConnection;
use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;
use tonic::body::Body;

use crate::readiness::Readiness;
use run_to_completion::RunToCompletion;

pub use browser::is_from_page;
pub use sealed::serve_sealed_until;

/// The largest request body in bytes: the largest legal request is a policy of 128 KiB with tags,
/// or an attestation document of 256 KiB in base64.
const MAX_BODY: usize = 1024 * 1024;

/// How long a client may take to send its body.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of concurrent requests per connection, including cancelled ones still
/// running.
const MAX_REQUESTS_PER_CONNECTION: usize = 128;

/// Options for handling client requests.
#[derive(Debug, Clone, Copy, Default)]
pub struct FrontOptions {
    /// Accept gRPC calls with `authorization: Bearer ACCESS_KEY:SECRET`.
    pub bearer_tokens: bool,
    /// Reject requests that a browser sent on behalf of a page.
    pub refuse_origin: bool,
    /// The account whose published keys are at `/.well-known/jwks.json`.
    pub jwks_account: Option<AccountId>,
}

/// Serves client requests for all Regions on one listener.
pub struct Front {
    regions: Vec<Arc<RegionServer>>,
    audit: Arc<AuditTrail>,
    registry: Registry,
    options: FrontOptions,
    proxies: Proxies,
    grpc: grpc::StandardServices,
    scheduler: FairScheduler,
    /// Requests that are still running after their caller cancelled or disconnected.
    detached: TaskTracker,
}

impl Front {
    /// Creates the front end for these Regions. The first Region is the default.
    pub fn new(
        regions: Vec<Arc<RegionServer>>,
        audit: Arc<AuditTrail>,
        readiness: Arc<Readiness>,
        options: FrontOptions,
    ) -> Self {
        let grpc = grpc::StandardServices::new(readiness);
        let proxies = Proxies::default();
        let (registry, scheduler) = (Registry::new(), FairScheduler::new());
        let detached = TaskTracker::new();
        Self { regions, audit, registry, options, proxies, grpc, scheduler, detached }
    }

    /// Sets the trusted proxies.
    #[must_use]
    pub fn with_proxies(self, proxies: ProxyOptions) -> Self {
        Self { proxies: Proxies::new(proxies), ..self }
    }

    /// Returns the served Regions.
    pub fn regions(&self) -> &[Arc<RegionServer>] {
        &self.regions
    }

    /// Returns the audit trail.
    pub fn audit(&self) -> &Arc<AuditTrail> {
        &self.audit
    }

    /// Waits up to `grace` for the requests whose callers cancelled or disconnected.
    pub async fn finish(&self, grace: Duration) {
        self.detached.close();
        if tokio::time::timeout(grace, self.detached.wait()).await.is_err() {
            tracing::warn!(
                requests = self.detached.len(),
                "requests without a caller were aborted"
            );
        }
    }

    fn region(&self, name: &str) -> Option<&Arc<RegionServer>> {
        self.regions.iter().find(|region| region.name().as_str() == name)
    }

    /// Returns the Region for requests that name none.
    fn default_region(&self) -> Option<&Arc<RegionServer>> {
        self.regions.first()
    }
}

/// The state of one client connection.
#[derive(Clone)]
pub struct ConnectionInfo {
    peer: IpAddr,
    connection: Arc<Connection>,
    tls: Option<TlsConnection>,
    running: Arc<Semaphore>,
}

impl Service for Front {
    type ConnectionInfo = ConnectionInfo;

    fn connection_info(&self, peer: IpAddr, session: Option<&ServerConnection>) -> ConnectionInfo {
        let running = Arc::new(Semaphore::new(MAX_REQUESTS_PER_CONNECTION));
        ConnectionInfo {
            peer,
            connection: Connection::new(peer),
            tls: session.map(TlsConnection::from_session),
            running,
        }
    }

    fn answer(
        self: Arc<Self>,
        mut request: http::Request<Incoming>,
        ConnectionInfo { peer, connection, tls, running }: ConnectionInfo,
    ) -> ResponseFuture {
        Box::pin(async move {
            let deadline = is_grpc(request.headers()).then(|| grpc::deadline(request.headers()));
            let detached = self.detached.clone();
            let answering = async move {
                // Read the body before waiting for a permit or for the scheduler. Otherwise the
                // connection's buffers would fill up while the request waits.
                if grpc::is_standard_service(&request) && !self.is_blocked_browser_request(&request)
                {
                    return Box::pin(self.grpc.serve(request)).await;
                }
                let body = read(&mut request).await;
                let permit = running.acquire_owned().await;
                let answering = async move {
                    let _permit = permit;
                    let answering = self.route(request, body, peer, (connection.clone(), tls));
                    let mut response = self.scheduler.run(&connection, answering).await;
                    // Close the connection: load balancers avoid a diverged node only for new ones.
                    if self.regions.iter().any(|region| region.node().has_diverged()) {
                        response.extensions_mut().insert(CloseConnection);
                    }
                    response
                };
                RunToCompletion::new(answering, &detached).await
            };
            match deadline.flatten() {
                None => answering.await,
                Some(deadline) => {
                    let answer = tokio::time::timeout(deadline, answering).await;
                    answer.unwrap_or_else(|_| grpc::deadline_exceeded())
                }
            }
        })
    }
}

impl Front {
    fn is_blocked_browser_request(&self, request: &http::Request<Incoming>) -> bool {
        self.options.refuse_origin && browser::may_be_from_page(request.headers())
    }

    async fn route(
        &self,
        request: http::Request<Incoming>,
        body: Result<Bytes, Error>,
        peer: IpAddr,
        transport: (Arc<Connection>, Option<TlsConnection>),
    ) -> Response<Body> {
        if let Some(prefix) = request.uri().path().strip_suffix(jwks::PATH) {
            return Box::pin(jwks::serve(self, request.method(), prefix)).await;
        }
        if self.is_blocked_browser_request(&request) {
            return text_response(StatusCode::FORBIDDEN, "Requests from web pages are refused.\n");
        }
        let source = self.proxies.client(peer, request.headers());
        if is_grpc(request.headers()) {
            return grpc::serve(self, request, body, source, transport).await;
        }
        let is_action = query::is_in_url(&request);
        if (request.method() != Method::POST && !is_action) || request.uri().path() != "/" {
            let text = "There is nothing here but POST / and GET /ACCOUNT/.well-known/jwks.json.\n";
            return text_response(StatusCode::NOT_FOUND, text);
        }
        let (parts, _) = request.into_parts();
        let body = if parts.headers.contains_key(header::CONTENT_ENCODING) {
            Err(serialization_error("Content-Encoding is not supported."))
        } else {
            body
        };
        let request = match WireRequest::new(parts, body, source, transport) {
            Ok(request) => request,
            Err(error) => return json::error(&error, None),
        };
        let is_form = is_form(&request.headers) && !request.headers.contains_key("x-amz-target");
        if is_action || is_form {
            query::serve(self, request).await
        } else {
            json::serve(self, request).await
        }
    }
}

/// Rejects a request before it reaches a handler, and writes its audit record.
async fn refuse(front: &Front, request: &WireRequest, region: &Region, error: Error) -> Reply {
    let record = request.record("Unknown", region);
    let refused = Err::<Bytes, _>(error);
    let result =
        pipeline::audit_and_finish(&front.audit, request, Instant::now(), record, refused).await;
    Reply { result, index: None, leader: None, request_id: request.request_id }
}

/// Reads a body within its limits of size, time and memory.
async fn read(request: &mut http::Request<Incoming>) -> Result<Bytes, Error> {
    body::read(request, MAX_BODY, BODY_TIMEOUT).await.map_err(body_error)
}

fn body_error(error: BodyError) -> Error {
    match error {
        BodyError::TooLarge => {
            Error::new(ErrorCode::RequestEntityTooLarge, "The request is larger than 1 MiB.")
        }
        BodyError::Broken => serialization_error("The request body could not be read."),
        BodyError::TimedOut => serialization_error("The request body did not arrive in time."),
        BodyError::NoMemory => {
            let text = "The node's memory for large requests is used up. Try again.";
            Error::new(ErrorCode::ThrottlingException, text)
        }
    }
}

fn serialization_error(text: &'static str) -> Error {
    Error::new(ErrorCode::SerializationException, text)
}

fn is_grpc(headers: &HeaderMap) -> bool {
    content_type(headers).starts_with("application/grpc")
}

fn is_form(headers: &HeaderMap) -> bool {
    content_type(headers).starts_with("application/x-www-form-urlencoded")
}

fn content_type(headers: &HeaderMap) -> &str {
    headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Adds headers with the log index at which the request was evaluated, and with the leader.
fn add_state_headers(headers: &mut HeaderMap, index: Option<u64>, leader: Option<&str>) {
    if let Some(index) = index {
        headers.insert("x-keystead-index", HeaderValue::from(index));
    }
    if let Some(leader) = leader.and_then(|leader| HeaderValue::from_str(leader).ok()) {
        headers.insert("x-keystead-leader", leader);
    }
}

/// Adds the headers that every response has: no caching, and the request id.
fn add_common_headers(response: &mut Response<Body>, request_id: Option<RequestId>) {
    let headers = response.headers_mut();
    let no_cache = "no-cache, no-store, must-revalidate, private";
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(no_cache));
    headers.insert(header::EXPIRES, HeaderValue::from_static("0"));
    headers.insert(header::PRAGMA, HeaderValue::from_static("no-cache"));
    let id = request_id.and_then(|id| HeaderValue::from_str(&id.to_string()).ok());
    if let Some(id) = id {
        headers.insert("x-amzn-requestid", id);
    }
}

fn full_response(status: StatusCode, content_type: &'static str, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body)));
    *response.status_mut() = status;
    let content_type = HeaderValue::from_static(content_type);
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    response
}

fn text_response(status: StatusCode, text: &'static str) -> Response<Body> {
    full_response(status, "text/plain; charset=utf-8", Bytes::from_static(text.as_bytes()))
}

/// Returns the Region in the signature's credential scope, if this node serves it.
fn scoped_region<'a>(front: &'a Front, request: &WireRequest) -> Option<&'a Arc<RegionServer>> {
    let presigned = request.presigned.as_ref().and_then(|presigned| presigned.scope_part(2));
    front.region(presigned.or_else(|| keystead_region::sigv4::scoped_region(&request.headers))?)
}
