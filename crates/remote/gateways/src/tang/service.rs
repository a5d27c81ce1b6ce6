//! The HTTP side of the gateway: addresses, limits, paths and the log.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::Full;
use keystead_net::body::{self, BodyError, RequestBody};
use keystead_net::draining::DrainSignal;
use keystead_net::listener::{Body, ResponseFuture, Service, TlsSession};
use keystead_net::proxies::Proxies;
use parking_lot::Mutex;

use super::cluster::{Cluster, TIMEOUT};
use super::rate_limit::{Exceeded, RateLimit};
use super::refusal::Refusal;
use super::route::{Action, Route};
use super::{api, jose};
use crate::monitoring::{self, Gateway, Outcome, Readiness};

/// Clevis sends about 250 bytes.
const MAX_BODY_BYTES: usize = 4096;
const BODY_TIMEOUT: Duration = Duration::from_secs(5);
/// Anyone can send requests, so those beyond the limits are logged once in this interval.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
const READINESS_TIMEOUT: Duration = Duration::from_secs(3);
const FIRST_PROBE_PAUSE: Duration = Duration::from_secs(1);
const MAX_LOGGED_PATH_BYTES: usize = 256;
const PLAIN_TEXT: &str = "text/plain; charset=utf-8";

pub struct TangService {
    cluster: Cluster,
    path_prefix: String,
    proxies: Proxies,
    limit: RateLimit,
    readiness: Readiness,
    warned_of_limit_at: Mutex<Option<Instant>>,
}

impl Service for TangService {
    type ConnectionInfo = IpAddr;

    fn connection_info(
        &self,
        address: IpAddr,
        _: Option<TlsSession<'_>>,
        _: DrainSignal,
    ) -> IpAddr {
        address
    }

    fn answer(self: Arc<Self>, request: Request<RequestBody>, peer: IpAddr) -> ResponseFuture {
        Box::pin(async move {
            if request.uri().path() == "/healthz" {
                return respond(StatusCode::OK, PLAIN_TEXT, "ok\n".into());
            }
            if request.uri().path() == "/readyz" {
                return monitoring::readiness_response(monitoring::is_ready(self).await);
            }
            let client = self.proxies.client(peer, request.headers()).address.to_canonical();
            if let Err(exceeded) = self.limit.admit(client, Instant::now()) {
                self.warn_of_limit(client, exceeded);
                Outcome::Refused.count();
                return refuse(&Refusal::new(StatusCode::TOO_MANY_REQUESTS, "too many calls"));
            }
            let path = request.uri().path();
            let path = path[..path.floor_char_boundary(MAX_LOGGED_PATH_BYTES)].to_owned();
            match self.handle(request, client).await {
                Ok(response) => {
                    Outcome::of_status(response.status().as_u16()).count();
                    tracing::info!(%client, path, status = response.status().as_u16(), "Tang request");
                    response
                }
                Err(refusal) => {
                    let status = refusal.status.as_u16();
                    Outcome::of_status(status).count();
                    let cause = refusal.cause.as_ref().unwrap_or(&refusal.text);
                    tracing::warn!(%client, path, status, cause, "the Tang gateway refused a request");
                    refuse(&refusal)
                }
            }
        })
    }
}

impl Gateway for TangService {
    fn readiness(&self) -> &Readiness {
        &self.readiness
    }

    fn check_cluster(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let answer = self.cluster.caller_arn(READINESS_TIMEOUT).await;
            if let Err(error) = &answer {
                tracing::warn!(%error, "the Tang gateway is not ready");
            }
            answer.is_ok()
        })
    }
}

impl TangService {
    pub fn new(cluster: Cluster, path_prefix: String, proxies: Proxies, limit: RateLimit) -> Self {
        Self {
            cluster,
            path_prefix,
            proxies,
            limit,
            readiness: Readiness::default(),
            warned_of_limit_at: Mutex::default(),
        }
    }

    /// Calls the cluster until it answers, so that the log shows a mistake before a machine boots.
    pub async fn probe(&self) {
        let mut pause = FIRST_PROBE_PAUSE;
        let principal = loop {
            match self.cluster.caller_arn(TIMEOUT).await {
                Ok(principal) => break principal,
                Err(error) => {
                    tracing::warn!(%error, "the Tang gateway cannot call its cluster yet")
                }
            }
            tokio::time::sleep(pause).await;
            pause = WARNING_INTERVAL.min(pause * 2);
        };
        tracing::info!(principal, "the Tang gateway has reached its cluster");
    }

    async fn handle(
        &self,
        mut request: Request<RequestBody>,
        client: IpAddr,
    ) -> Result<Response<Body>, Refusal> {
        let Some(Route { machine, action }) = Route::parse(request.uri().path(), &self.path_prefix)
        else {
            let text = "the path is neither BASE/NAME/adv nor BASE/NAME/rec/THUMBPRINT";
            return Err(Refusal::new(StatusCode::NOT_FOUND, text));
        };
        let method = action.method();
        if request.method() != method {
            let refusal = Refusal::new(StatusCode::METHOD_NOT_ALLOWED, format!("use {method}"));
            let mut response = refuse(&refusal);
            response.headers_mut().extend(method.as_str().parse().ok().map(|value| (ALLOW, value)));
            return Ok(response);
        }
        let body = read_body(&mut request).await?;
        let calls = self.cluster.calls_for(client);
        let (content_type, output) = match action {
            Action::Advertise { trusted } => {
                let signed = api::advertise(&calls, &machine, trusted.as_deref()).await?;
                ("application/jose+json", signed)
            }
            Action::Recover { thumbprint } => {
                let point = jose::parse_request(&body)
                    .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error))?;
                ("application/jwk+json", api::recover(&calls, &machine, &thumbprint, &point).await?)
            }
        };
        Ok(respond(StatusCode::OK, content_type, output.to_string()))
    }

    fn warn_of_limit(&self, client: IpAddr, exceeded: Exceeded) {
        let mut last = self.warned_of_limit_at.lock();
        if last.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *last = Some(Instant::now());
            let option = match exceeded {
                Exceeded::OfAddress => "--calls-per-minute",
                Exceeded::Total => "--total-calls-per-minute",
            };
            tracing::warn!(%client, option, "the Tang gateway gets too many calls");
        }
    }
}

async fn read_body(request: &mut Request<RequestBody>) -> Result<Bytes, Refusal> {
    body::read(request, MAX_BODY_BYTES, BODY_TIMEOUT).await.map_err(|error| match error {
        BodyError::TooLarge => Refusal::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the body is longer than {MAX_BODY_BYTES} bytes"),
        ),
        BodyError::BudgetExhausted => Refusal::new(StatusCode::TOO_MANY_REQUESTS, error),
        BodyError::TimedOut | BodyError::ReadFailed => Refusal::new(StatusCode::BAD_REQUEST, error),
    })
}

fn refuse(refusal: &Refusal) -> Response<Body> {
    respond(refusal.status, PLAIN_TEXT, format!("{}\n", refusal.text))
}

fn respond(status: StatusCode, content_type: &'static str, body: String) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::<Bytes>::from(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    // A proxy must not keep an advertisement beyond a rotation.
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
