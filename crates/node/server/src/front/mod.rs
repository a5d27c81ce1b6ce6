//! Serves the port for clients. Routes each request to AWS JSON, CBOR, the AWS query protocol, gRPC or transit.

mod browser;
mod cbor;
mod grpc;
mod json;
mod jwks;
mod kmip;
mod not_started;
mod query;
mod regions;
mod request;
mod response;
mod routes;
mod run_to_completion;
mod single_headers;
mod transit;

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, Response, StatusCode, Version, header};
use keystead_auth::request_body::{body_error, serialization_error};
use keystead_grpc::{StandardServices, error_to_status, framing, is_standard_path};
use keystead_kms::registry::Registry;
use keystead_net::body::{self, RequestBody};
use keystead_net::draining::DrainSignal;
use keystead_net::listener::{CloseConnection, KnownCaller, ResponseFuture, Service, TlsSession};
use keystead_net::proxies::{Proxies, ProxyOptions};
use keystead_region::throttle::FairScheduler;
use keystead_transit::Mounts;
use keystead_types::AccountId;
use tokio_util::task::TaskTracker;
use tonic::body::Body;

use crate::readiness::Readiness;
use crate::served_region::ServedRegion;
use regions::Regions;
use request::{ConnectionInfo, HttpRequest};
use response::text_response;
use routes::Route;
use run_to_completion::RunToCompletion;

pub use browser::is_from_web_page;
pub use kmip::KmipService;
pub use not_started::StartStep;
pub use regions::RegionSource;

const MAX_BODY_BYTES: usize = keystead_api::MAX_REQUEST_KIB * 1024;

/// How long a client may take to send its body.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// A body of this size takes about half a millisecond to hash and to parse.
const LARGE_BODY_BYTES: usize = 64 * 1024;

#[derive(Debug, Clone, Default)]
pub struct FrontendOptions {
    /// Accept gRPC calls with `authorization: Bearer ACCESS_KEY:SECRET`.
    pub accept_access_keys: bool,
    /// Reject requests that a web page made through a browser.
    pub reject_browsers: bool,
    /// The account whose published keys are at `/.well-known/jwks.json`.
    pub jwks_account: Option<AccountId>,
    /// The account that may see the health of the cluster.
    pub health_account: Option<AccountId>,
    /// Set if Vault's transit API is served.
    pub transit: Option<Mounts>,
    /// The account that the KMIP listener serves, if the node has one.
    pub kmip_account: Option<AccountId>,
}

/// Serves client requests for all Regions on one listener.
pub struct Frontend {
    regions: Regions,
    registry: Registry,
    options: FrontendOptions,
    proxies: Proxies,
    grpc: StandardServices,
    readiness: Arc<Readiness>,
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
        readiness.health.notes().kmip_account = options.kmip_account;
        let grpc = StandardServices::new(readiness.clone());
        let proxies = Proxies::default();
        let (registry, scheduler) = (Registry::default(), FairScheduler::new());
        let detached = TaskTracker::new();
        let regions = Regions { fixed: regions, source: None };
        Self {
            regions,
            registry,
            options,
            proxies,
            grpc,
            readiness,
            scheduler,
            detached_requests: detached,
        }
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
        session: Option<TlsSession<'_>>,
        drain: DrainSignal,
    ) -> Arc<ConnectionInfo> {
        Arc::new(ConnectionInfo::new(peer, session, drain))
    }

    fn answer(
        self: Arc<Self>,
        mut request: http::Request<RequestBody>,
        info: Arc<ConnectionInfo>,
    ) -> ResponseFuture {
        let route = Route::for_request(&request, self.options.transit.is_some());
        let deadline = (route == Route::Grpc).then(|| framing::parse_timeout(request.headers()));
        let is_standard = route == Route::Grpc && is_standard_path(request.uri().path());
        let answering: ResponseFuture =
            if is_standard && !self.is_blocked_browser_request(request.headers()) {
                Box::pin(async move { self.grpc.serve(request).await })
            } else {
                Box::pin(async move {
                    // Read the body before waiting for a permit or for the scheduler. Otherwise the
                    // connection's buffers would fill up while the request waits.
                    let body = body::read(&mut request, MAX_BODY_BYTES, BODY_TIMEOUT).await;
                    let permit = info.request_permits.clone().acquire_owned().await;
                    let (detached, is_known) =
                        (self.detached_requests.clone(), request.body().has_known_caller);
                    // HTTP/1 cannot go on after a body that was not read. A client that does not
                    // learn this loses its next request.
                    let must_close = body.is_err() && request.version() != Version::HTTP_2;
                    let request = HttpRequest::new(request, body.map_err(body_error));
                    let answering = async move {
                        let _permit = permit;
                        let is_large = request.received.body().len() > LARGE_BODY_BYTES;
                        let (by, answering) =
                            (&info.throttle_connection, pin!(self.serve(route, request, &info)));
                        let mut response = match is_large {
                            true => Box::pin(self.scheduler.run_large(by, answering)).await,
                            false => self.scheduler.run(by, answering).await,
                        };
                        if !is_known && info.throttle_connection.has_account() {
                            response.extensions_mut().insert(KnownCaller);
                        }
                        if must_close || self.should_client_reconnect(response.status()) {
                            response.extensions_mut().insert(CloseConnection);
                        }
                        response
                    };
                    RunToCompletion::new(answering, detached).await
                })
            };
        let Some(deadline) = deadline.flatten() else { return answering };
        Box::pin(async move {
            let answer = tokio::time::timeout(deadline, answering).await;
            answer.unwrap_or_else(|_| framing::deadline_exceeded())
        })
    }
}

impl Frontend {
    /// Load balancers route only new connections away from a node that cannot serve.
    fn should_client_reconnect(&self, status: StatusCode) -> bool {
        self.regions().iter().any(|region| region.server.node().is_out_of_service())
            || (status.is_server_error() && self.lacks_quorum())
    }

    fn lacks_quorum(&self) -> bool {
        self.regions().iter().any(|region| region.server.node().lacks_quorum())
    }

    fn is_blocked_browser_request(&self, headers: &HeaderMap) -> bool {
        self.options.reject_browsers && browser::may_be_from_web_page(headers)
    }

    /// Each request copies and erases this future. So it lends what is large, and boxes what is rare.
    async fn serve(
        &self,
        route: Route,
        mut request: HttpRequest,
        info: &ConnectionInfo,
    ) -> Response<Body> {
        let head = &request.received.head;
        match route {
            Route::Jwks | Route::NotFound if transit::may_be_kv_write(self, head) => {
                return transit::refuse_kv_write(match route {
                    Route::Jwks => "a path must not end with .well-known/jwks.json",
                    _ => {
                        "this node does not serve Vault's API: it lacks the setting transit.account"
                    }
                });
            }
            Route::Jwks => return Box::pin(jwks::serve(self, head)).await,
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
            Route::Grpc => request.body = framing::request_message(&head.headers, request.body),
            _ if head.headers.contains_key(header::CONTENT_ENCODING) => {
                request.body = Err(serialization_error("Content-Encoding is not supported."));
            }
            Route::Query | Route::AwsJson | Route::Cbor | Route::Transit => {}
        }
        if let Err(error) = single_headers::check_repetitions(&head.headers, route) {
            request.body = Err(error);
        }
        match (route, &mut request.context(info, &self.proxies)) {
            (Route::Grpc, Ok(context)) => grpc::serve(self, request, context, info).await,
            (Route::Grpc, Err(error)) => error_to_status(error, None).into_http(),
            (Route::Query, Ok(context)) => Box::pin(query::serve(self, request, context)).await,
            (Route::Transit, Ok(context)) => {
                Box::pin(transit::serve(self, request, context, info)).await
            }
            (Route::Transit, Err(error))
                if transit::may_be_kv_write(self, &request.received.head) =>
            {
                transit::refuse_kv_write(error.message_or_fallback())
            }
            (Route::Cbor, Ok(context)) => Box::pin(cbor::serve(self, request, context)).await,
            (Route::Cbor, Err(error)) => cbor::error_response(error, None),
            (_, Ok(context)) => json::serve(self, request, context).await,
            (_, Err(error)) => json::error_response(error, None),
        }
    }
}
