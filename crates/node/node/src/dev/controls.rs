//! The routes with which tests control a `keystead dev --ephemeral` node: its own under
//! `/_keystead/`, and those of moto and LocalStack.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use keystead_audit::RecentEvents;
use keystead_background::spawn_for_request;
use keystead_net::body::RequestBody;
use keystead_net::draining::DrainSignal;
use keystead_net::listener::{Body, ResponseFuture, Service, TlsSession};
use keystead_server::{Frontend, is_from_web_page};
use serde::Deserialize;
use serde_json::json;

use super::regions::DevNode;
use super::{cors, faults};

const ROUTE_PREFIX: &str = "/_keystead/";
const ROUTES_HELP: &str = "use POST /_keystead/reset; GET or DELETE /_keystead/calls; \
                      GET, POST or DELETE /_keystead/faults";
const EMULATOR_PREFIXES: [&str; 2] = ["/moto-api", "/_localstack"];
const EMULATOR_ROUTES_HELP: &str = "of the emulators' routes, Keystead has POST /moto-api/reset and \
    /_localstack/state/reset, and GET /moto-api/, /_localstack/health and /_localstack/init/ready";
const MAX_BODY_BYTES: usize = 4096;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

impl Service for DevNode {
    type ConnectionInfo = <Frontend as Service>::ConnectionInfo;

    fn connection_info(
        &self,
        peer: IpAddr,
        session: Option<TlsSession<'_>>,
        drain: DrainSignal,
    ) -> Self::ConnectionInfo {
        self.current_state().running.front.connection_info(peer, session, drain)
    }

    fn answer(
        self: Arc<Self>,
        mut request: Request<RequestBody>,
        caller: Self::ConnectionInfo,
    ) -> ResponseFuture {
        let Some(headers) = cors::admit(&mut request, &self.config.allowed_origins) else {
            return route(self, request, caller);
        };
        Box::pin(async move {
            let mut response = match *request.method() {
                Method::OPTIONS => Response::new(Body::empty()),
                _ => route(self, request, caller).await,
            };
            response.headers_mut().extend(headers);
            response
        })
    }
}

fn route(
    node: Arc<DevNode>,
    request: Request<RequestBody>,
    caller: <Frontend as Service>::ConnectionInfo,
) -> ResponseFuture {
    let path = request.uri().path();
    let is_of_emulator = EMULATOR_PREFIXES.iter().any(|prefix| path.starts_with(prefix));
    if !is_of_emulator && !path.starts_with(ROUTE_PREFIX) {
        return node.current_state().running.front.clone().answer(request, caller);
    }
    Box::pin(async move {
        // These routes are unauthenticated. Refuse web pages, and serve only if ephemeral.
        let (status, reason) = if is_from_web_page(request.headers()) {
            (StatusCode::FORBIDDEN, "requests from web pages are refused".to_owned())
        } else if node.config.data_dir.is_some() {
            (StatusCode::NOT_FOUND, "this route needs `keystead dev --ephemeral`".to_owned())
        } else if is_of_emulator {
            let (head, _) = request.into_parts();
            return handle_emulator_request(node, &head.method, head.uri.path()).await;
        } else {
            match handle_control_request(node, request).await {
                Ok(response) => return response,
                Err(error) => (StatusCode::BAD_REQUEST, format!("{error:#}")),
            }
        };
        error_response(status, &reason)
    })
}

async fn handle_emulator_request(
    node: Arc<DevNode>,
    method: &Method,
    path: &str,
) -> Response<Body> {
    let answer = match (method.as_str(), path.trim_end_matches('/')) {
        ("POST", "/moto-api/reset" | "/_localstack/state/reset") => match reset(node).await {
            Ok(()) => json!({ "status": "ok" }),
            Err(response) => return response,
        },
        ("GET" | "HEAD", "/moto-api") => json!({ "status": "ok" }),
        ("GET" | "HEAD", "/_localstack/health") => {
            json!({ "services": { "iam": "running", "kms": "running", "sts": "running" } })
        }
        ("GET", "/_localstack/init/ready") => json!({ "completed": true, "scripts": [] }),
        _ => return error_response(StatusCode::NOT_FOUND, EMULATOR_ROUTES_HELP),
    };
    json_response(answer.to_string())
}

/// Resets the node. A separate task finishes that even if the caller disconnects.
async fn reset(node: Arc<DevNode>) -> Result<(), Response<Body>> {
    let done = spawn_for_request(node.reset()).await.unwrap_or_else(|error| Err(error.into()));
    done.map_err(|error| error_response(StatusCode::INTERNAL_SERVER_ERROR, &format!("{error:#}")))
}

/// Handles a control request. An error means that the request is invalid.
async fn handle_control_request(
    node: Arc<DevNode>,
    mut request: Request<RequestBody>,
) -> Result<Response<Body>> {
    let body = keystead_net::body::read(&mut request, MAX_BODY_BYTES, BODY_TIMEOUT).await;
    let body =
        body.map_err(|error| anyhow!("read a body of at most {MAX_BODY_BYTES} bytes: {error}"))?;
    let (head, _) = request.into_parts();
    let regions = node.current_state().regions.clone();
    let route = head.uri.path().trim_start_matches(ROUTE_PREFIX).trim_end_matches('/');
    match (head.method, route, head.uri.query().filter(|query| !query.is_empty())) {
        (Method::GET, "calls", query) => {
            return Ok(json_response(recorded_calls_json(&regions.recent_events, query)?));
        }
        (_, _, Some(_)) => return Err(anyhow!("only GET /_keystead/calls takes a query")),
        (Method::GET, "faults", _) => {
            return Ok(json_response(faults::list_as_json(&regions.faults)));
        }
        (Method::POST, "faults", _) => faults::add(&regions.faults, &body)?,
        (Method::DELETE, "faults", _) => regions.faults.lock().clear(),
        (Method::DELETE, "calls", _) => regions.recent_events.clear(),
        (Method::POST, "reset", _) => {
            if let Err(response) = reset(node).await {
                return Ok(response);
            }
        }
        _ => return Ok(error_response(StatusCode::NOT_FOUND, ROUTES_HELP)),
    }
    Ok(Response::builder().status(StatusCode::NO_CONTENT).body(Body::empty())?)
}

fn recorded_calls_json(recent: &RecentEvents, query: Option<&str>) -> Result<Vec<u8>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct AuditEvent<'a> {
        event_name: &'a str,
    }
    let name = query.map_or(Some("*"), |query| query.strip_prefix("operation="));
    let wanted = faults::parse_operation(name.context("the only query is ?operation=NAME")?)?;
    let is_wanted = |line: &&[u8]| {
        let name = || serde_json::from_slice::<AuditEvent>(line).ok().map(|named| named.event_name);
        wanted.is_none() || wanted == name()
    };
    let kept = recent.read();
    let lines: Vec<_> = kept.lines.iter().map(|line| &**line).filter(is_wanted).collect();
    let start = format!(r#"{{"dropped":{},"calls":["#, kept.evicted_count);
    Ok([start.as_bytes(), &lines.join(&b','), b"]}"].concat())
}

fn json_response(body: impl Into<Bytes>) -> Response<Body> {
    response(StatusCode::OK, "application/json", body.into())
}

fn error_response(status: StatusCode, reason: &str) -> Response<Body> {
    response(status, "text/plain; charset=utf-8", format!("{reason}\n").into())
}

fn response(status: StatusCode, content_type: &'static str, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
