//! The HTTP side of the proxy: signatures, paths and JSON.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use keystead_net::body::{self, BodyError, RequestBody};
use keystead_net::draining::DrainSignal;
use keystead_net::listener::{Body, KnownCaller, ResponseFuture, Service, TlsSession};
use keystead_sigv4 as sigv4;
use keystead_xks::ErrorName::{
    AuthenticationFailedException, InvalidUriPathException, ThrottlingException,
    ValidationException,
};
use keystead_xks::{self as xks, ErrorResponse};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::api::XksApi;
use super::callers::AllowedCallers;
use super::credentials::Credentials;
use super::refusal::{Refusal, RefusalLog};
use crate::monitoring::{self, Gateway, Outcome, Readiness};

const BODY_TIMEOUT: Duration = Duration::from_secs(5);

pub struct XksService {
    pub path_prefix: String,
    pub credentials: Credentials,
    pub needs_client_certificate: bool,
    pub callers: AllowedCallers,
    pub api: XksApi,
    pub readiness: Readiness,
    pub refusals: RefusalLog,
}

#[derive(Clone, Copy)]
pub struct Peer {
    address: IpAddr,
    /// Whether the client showed a certificate, which the TLS handshake has then verified.
    has_certificate: bool,
}

impl Service for XksService {
    type ConnectionInfo = Peer;

    fn connection_info(
        &self,
        address: IpAddr,
        tls: Option<TlsSession<'_>>,
        _: DrainSignal,
    ) -> Peer {
        Peer {
            address,
            has_certificate: tls.is_some_and(|tls| tls.connection.peer_certificates().is_some()),
        }
    }

    fn answer(self: Arc<Self>, request: Request<RequestBody>, peer: Peer) -> ResponseFuture {
        Box::pin(async move {
            // These checks need no signature, because load balancers cannot sign requests.
            if request.uri().path() == "/healthz" {
                return json_response(200, &json!({}));
            }
            if request.uri().path() == "/readyz" {
                let is_ready = monitoring::is_ready(self).await;
                return json_response(if is_ready { 200 } else { 503 }, &json!({}));
            }
            if request.method() != Method::POST {
                let mut response =
                    json_response(405, &json!(ValidationException.with_message("use POST")));
                response.headers_mut().insert(ALLOW, HeaderValue::from_static("POST"));
                return response;
            }
            let response = match self.handle(request, peer).await {
                Ok(output) => {
                    let mut response = json_response(200, &output);
                    response.extensions_mut().insert(KnownCaller);
                    response
                }
                Err(error) => json_response(error.error_name.status(), &json!(error)),
            };
            Outcome::of_status(response.status().as_u16()).count();
            response
        })
    }
}

impl Gateway for XksService {
    fn readiness(&self) -> &Readiness {
        &self.readiness
    }

    fn check_cluster(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.api.cluster_health().await != xks::HealthStatus::Unavailable })
    }
}

impl XksService {
    async fn handle(
        &self,
        mut request: Request<RequestBody>,
        peer: Peer,
    ) -> Result<Value, ErrorResponse> {
        let started = Instant::now();
        let body = read_body(&mut request).await?;
        let (head, _) = request.into_parts();
        let path = head.uri.path();
        let signed = sigv4::Request {
            method: "POST",
            path,
            query: head.uri.query().unwrap_or_default(),
            headers: &head.headers,
            authority: head.uri.authority().map(http::uri::Authority::as_str),
            presigned: None,
            body: &body,
        };
        if let Err(refusal) = self.authenticate(&signed, peer) {
            self.refusals.log(refusal, Some(peer.address));
            return Err(AuthenticationFailedException.into());
        }
        let (result, metadata) = match parse(&body) {
            Ok(xks::Request { request_metadata: metadata, members: () }) => {
                (self.route(path, &metadata, &body).await, metadata)
            }
            Err(error) => (Err(error), xks::RequestMetadata::default()),
        };
        tracing::info!(
            peer = %peer.address,
            path,
            kms_request_id = metadata.kms_request_id,
            kms_operation = metadata.kms_operation,
            kms_key_arn = metadata.kms_key_arn,
            kms_via_service = metadata.kms_via_service,
            aws_principal_arn = metadata.aws_principal_arn,
            aws_source_vpc = metadata.aws_source_vpc,
            aws_source_vpce = metadata.aws_source_vpce,
            duration_ms = started.elapsed().as_micros() as f64 / 1000.0,
            error = result.as_ref().err().map(|error| tracing::field::debug(error.error_name)),
            "XKS request"
        );
        result
    }

    fn authenticate(&self, request: &sigv4::Request<'_>, peer: Peer) -> Result<(), Refusal> {
        if self.needs_client_certificate && !peer.has_certificate {
            return Err(Refusal::NoCertificate);
        }
        self.credentials.authenticate(request)
    }

    async fn route(
        &self,
        path: &str,
        metadata: &xks::RequestMetadata,
        body: &[u8],
    ) -> Result<Value, ErrorResponse> {
        let route = path.strip_prefix(&self.path_prefix).ok_or(InvalidUriPathException)?;
        let (name, operation) = match route.split('/').collect::<Vec<_>>()[..] {
            ["", "health"] => return Ok(json!(self.api.health().await)),
            ["", "keys", name, operation @ ("metadata" | "encrypt" | "decrypt")] => {
                (name, operation)
            }
            _ => return Err(InvalidUriPathException.into()),
        };
        if metadata.aws_principal_arn.is_none()
            || (operation != "metadata" && metadata.kms_key_arn.is_none())
        {
            return Err(ValidationException.with_message("awsPrincipalArn or kmsKeyArn is missing"));
        }
        let key = self.api.find_key(name)?;
        self.callers.check(key, metadata)?;
        Ok(match operation {
            "encrypt" => json!(self.api.encrypt(key, parse(body)?).await?),
            "decrypt" => json!(self.api.decrypt(key, parse(body)?).await?),
            _ => json!(self.api.metadata(key).await?),
        })
    }
}

async fn read_body(request: &mut Request<RequestBody>) -> Result<Bytes, ErrorResponse> {
    body::read(request, xks::MAX_BODY_BYTES, BODY_TIMEOUT).await.map_err(|error| match error {
        BodyError::BudgetExhausted => ThrottlingException.into(),
        _ => ValidationException.with_message("the body is incomplete, or longer than 64 KiB"),
    })
}

/// Parses JSON. The parser's message is not returned, because it may quote plaintext.
fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, ErrorResponse> {
    serde_json::from_slice(body).map_err(|error| match error.is_data() {
        true => ValidationException
            .with_message("a member is missing, or has the wrong type or encoding"),
        false => ValidationException.with_message("the body is not JSON"),
    })
}

fn json_response(status: u16, body: &Value) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::<Bytes>::from(body.to_string())));
    *response.status_mut() = status.try_into().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}
