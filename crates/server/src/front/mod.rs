//! Serves the port for clients. Routes each request to AWS JSON, the AWS query protocol or gRPC.

mod browser;
mod grpc;
mod grpc_batch;
mod grpc_standard;
mod grpc_status;
mod grpc_sts;
mod health;
mod json;
mod jwks;
mod query;
mod regions;
mod request;
mod routes;
mod run_to_completion;
mod sealed;

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use keystead_api::{Error, ErrorCode};
use keystead_kms::registry::Registry;
use keystead_net::body::{self, BodyError};
use keystead_net::listener::{CloseConnection, KnownCaller, ResponseFuture, Service};
use keystead_net::proxies::{Proxies, ProxyOptions};
use keystead_region::throttle::FairScheduler;
use keystead_types::{AccountId, RequestId};
use rustls::ServerConnection;
use tokio_util::task::TaskTracker;
use tonic::body::Body;

use crate::readiness::Readiness;
use crate::served_region::ServedRegion;
use regions::Regions;
use request::{ConnectionInfo, HttpRequest};
use routes::{Route, is_grpc};
use run_to_completion::RunToCompletion;

pub use browser::is_from_web_page;
pub use regions::RegionSource;
pub use sealed::serve_sealed_until;

/// The limit for a request body. The largest valid requests are smaller: a policy of 128 KiB with
/// tags, or an attestation document of 256 KiB in base64.
const MAX_BODY_BYTES: usize = 1024 * 1024;

/// The usual number of headers in a response.
const RESPONSE_HEADERS: usize = 7;

/// How long a client may take to send its body.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, Default)]
pub struct FrontendOptions {
    /// Accept gRPC calls with `authorization: Bearer ACCESS_KEY:SECRET`.
    pub accept_access_keys: bool,
    /// Reject requests that a web page made through a browser.
    pub reject_browsers: bool,
    /// The account whose published keys are at `/.well-known/jwks.json`.
    pub jwks_account: Option<AccountId>,
}

/// Serves client requests for all Regions on one listener.
pub struct Frontend {
    regions: Regions,
    registry: Registry,
    options: FrontendOptions,
    proxies: Proxies,
    grpc: grpc_standard::StandardServices,
    scheduler: FairScheduler,
    /// Requests that are still running after their caller cancelled or disconnected.
    detached_requests: TaskTracker,
}

impl Frontend {
    /// Creates the front end for these Regions. The first Region is the default.
    pub fn new(
        regions: Vec<Arc<ServedRegion>>,
        readiness: Arc<Readiness>,
        options: FrontendOptions,
    ) -> Self {
        let grpc = grpc_standard::StandardServices::new(readiness);
        let proxies = Proxies::default();
        let (registry, scheduler) = (Registry::default(), FairScheduler::new());
        let detached = TaskTracker::new();
        let regions = Regions { fixed: regions, source: None };
        Self { regions, registry, options, proxies, grpc, scheduler, detached_requests: detached }
    }

    #[must_use]
    pub fn with_proxies(self, proxies: ProxyOptions) -> Self {
        Self { proxies: Proxies::new(proxies), ..self }
    }

    #[must_use]
    pub fn with_region_source(mut self, source: Arc<dyn RegionSource>) -> Self {
        self.regions.source = Some(source);
        self
    }

    /// Returns the Regions that are served from the start.
    pub fn regions(&self) -> &[Arc<ServedRegion>] {
        &self.regions.fixed
    }

    /// Waits up to `grace` for requests that still run after their callers cancelled or left.
    pub async fn wait_for_detached_requests(&self, grace: Duration) {
        self.detached_requests.close();
        if tokio::time::timeout(grace, self.detached_requests.wait()).await.is_err() {
            tracing::warn!(
                requests = self.detached_requests.len(),
                "requests without a caller were aborted"
            );
        }
    }
}

impl Service for Frontend {
    type ConnectionInfo = Arc<ConnectionInfo>;

    fn connection_info(
        &self,
        peer: IpAddr,
        session: Option<&ServerConnection>,
    ) -> Arc<ConnectionInfo> {
        Arc::new(ConnectionInfo::new(peer, session))
    }

    fn answer(
        self: Arc<Self>,
        mut request: http::Request<Incoming>,
        info: Arc<ConnectionInfo>,
    ) -> ResponseFuture {
        Box::pin(async move {
            let deadline =
                is_grpc(request.headers()).then(|| grpc::parse_timeout(request.headers()));
            let detached = self.detached_requests.clone();
            let answering = pin!(async move {
                // Read the body before waiting for a permit or for the scheduler. Otherwise the
                // connection's buffers would fill up while the request waits.
                if grpc_standard::is_standard_service(&request)
                    && !self.is_blocked_browser_request(request.headers())
                {
                    return Box::pin(self.grpc.serve(request)).await;
                }
                let body = body::read(&mut request, MAX_BODY_BYTES, BODY_TIMEOUT)
                    .await
                    .map_err(body_error);
                let permit = info.request_permits.clone().acquire_owned().await;
                let answering = async move {
                    let _permit = permit;
                    let (head, _) = request.into_parts();
                    let answering = pin!(self.route(head, body, &info));
                    let mut response =
                        self.scheduler.run(&info.throttle_connection, answering).await;
                    if info.throttle_connection.has_account() {
                        response.extensions_mut().insert(KnownCaller);
                    }
                    // If this node is out of service, make the client reconnect. Load balancers
                    // route only new connections away from an unhealthy node.
                    if self.regions().iter().any(|region| region.server.node().is_out_of_service())
                    {
                        response.extensions_mut().insert(CloseConnection);
                    }
                    response
                };
                RunToCompletion::new(answering, &detached).await
            });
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

impl Frontend {
    fn is_blocked_browser_request(&self, headers: &HeaderMap) -> bool {
        self.options.reject_browsers && browser::may_be_from_web_page(headers)
    }

    async fn route(
        &self,
        head: Parts,
        body: Result<Bytes, Error>,
        info: &ConnectionInfo,
    ) -> Response<Body> {
        let route = Route::for_request(&head);
        let body = match route {
            Route::Jwks => return Box::pin(jwks::serve(self, &head)).await,
            _ if self.is_blocked_browser_request(&head.headers) => {
                return text_response(
                    StatusCode::FORBIDDEN,
                    "Requests from web pages are refused.\n",
                );
            }
            Route::NotFound => {
                let text =
                    "There is nothing here but POST / and GET /ACCOUNT/.well-known/jwks.json.\n";
                return text_response(StatusCode::NOT_FOUND, text);
            }
            Route::Grpc => grpc::request_message(&head.headers, body),
            _ if head.headers.contains_key(header::CONTENT_ENCODING) => {
                Err(serialization_error("Content-Encoding is not supported."))
            }
            Route::Query | Route::AwsJson => body,
        };
        match (route, HttpRequest::new(head, body, info, &self.proxies)) {
            // Each protocol has a box of its own, so that a request copies only the future that it needs.
            (Route::Grpc, Ok(request)) => Box::pin(grpc::serve(self, request, info)).await,
            (Route::Grpc, Err(error)) => grpc_status::error_to_status(&error, None).into_http(),
            (Route::Query, Ok(request)) => Box::pin(query::serve(self, request)).await,
            (_, Ok(request)) => Box::pin(json::serve(self, request)).await,
            (_, Err(error)) => json::error_response(&error, None),
        }
    }
}

fn body_error(error: BodyError) -> Error {
    match error {
        BodyError::TooLarge => {
            Error::new(ErrorCode::RequestEntityTooLarge, "The request is larger than 1 MiB.")
        }
        BodyError::ReadFailed => serialization_error("The request body could not be read."),
        BodyError::TimedOut => serialization_error("The request body did not arrive in time."),
        BodyError::BudgetExhausted => {
            let text = "The node's memory for large requests is used up. Try again.";
            Error::new(ErrorCode::ThrottlingException, text)
        }
    }
}

fn serialization_error(text: &'static str) -> Error {
    Error::new(ErrorCode::SerializationException, text)
}

/// Adds headers that name the leader and the log index of the View that the request used.
fn add_index_and_leader_headers(headers: &mut HeaderMap, index: Option<u64>, leader: Option<&str>) {
    if let Some(index) = index {
        headers.insert(
            const { HeaderName::from_static("x-keystead-index") },
            HeaderValue::from(index),
        );
    }
    if let Some(leader) = leader.and_then(|leader| HeaderValue::from_str(leader).ok()) {
        headers.insert(const { HeaderName::from_static("x-keystead-leader") }, leader);
    }
}

/// Adds the headers that every response has: no caching, and the request id.
fn add_common_headers(response: &mut Response<Body>, request_id: Option<RequestId>) {
    let headers = response.headers_mut();
    let no_cache = "no-cache, no-store, must-revalidate, private";
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(no_cache));
    headers.insert(header::EXPIRES, HeaderValue::from_static("0"));
    headers.insert(header::PRAGMA, HeaderValue::from_static("no-cache"));
    let id = request_id.and_then(|id| HeaderValue::try_from(id.to_string()).ok());
    if let Some(id) = id {
        headers.insert(const { HeaderName::from_static("x-amzn-requestid") }, id);
    }
}

fn full_response(status: StatusCode, content_type: &'static str, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body)));
    *response.status_mut() = status;
    response.headers_mut().reserve(RESPONSE_HEADERS);
    let content_type = HeaderValue::from_static(content_type);
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    response
}

fn text_response(status: StatusCode, text: &'static str) -> Response<Body> {
    full_response(status, "text/plain; charset=utf-8", Bytes::from_static(text.as_bytes()))
}
