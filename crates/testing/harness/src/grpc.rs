//! A gRPC client that sends raw messages and never retries.

use std::time::Duration;

use anyhow::{Result, bail};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Request};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::TokioExecutor;
use keystead_api::ErrorCode;
use tonic::{Code, Status};

use crate::client::{DEFAULT_TIMEOUT, Target};
use crate::mutate::proto;

/// The path prefix of all KMS operations.
pub const SERVICE_PATH: &str = "/keystead.kms.v1.KeyManagementService/";
/// The length of the header before each message: a flag and the message's length.
const FRAME_HEADER_LEN: usize = 5;

/// Builds a gRPC request from a body that is already framed.
pub fn request(target: &Target, path: &str, body: Vec<u8>) -> Result<Request<Full<Bytes>>> {
    let scheme = if target.tls.is_some() { "https" } else { "http" };
    let request = Request::post(format!("{scheme}://{}{path}", target.address))
        .header(CONTENT_TYPE, "application/grpc")
        .header("te", "trailers");
    Ok(request.body(Full::new(Bytes::from(body)))?)
}

#[derive(Debug, Default)]
pub struct GrpcResponse {
    pub http_status: u16,
    /// The gRPC status. It may be missing if the response is not from a gRPC server.
    pub status: Option<Status>,
    /// The initial metadata, or all metadata if the response has no separate trailers.
    pub headers: HeaderMap,
    /// The message, including its frame header.
    pub body: Bytes,
}

/// A client with one connection to a node. It reconnects when the connection is lost. A clone
/// shares the existing connection, and both may call concurrently.
#[derive(Clone)]
pub struct Client {
    target: Target,
    request_timeout: Duration,
    sender: Option<SendRequest<Full<Bytes>>>,
}

impl Client {
    /// Creates a client that connects on its first call.
    pub fn new(target: Target) -> Self {
        Self { target, request_timeout: DEFAULT_TIMEOUT, sender: None }
    }

    pub fn with_timeout(self, request_timeout: Duration) -> Self {
        Self { request_timeout, ..self }
    }

    /// Calls an operation with an encoded message and extra metadata.
    ///
    /// # Errors
    /// No complete response arrived; the operation may or may not have taken effect.
    pub async fn call(
        &mut self,
        operation: &str,
        message: &[u8],
        metadata: &[(HeaderName, HeaderValue)],
    ) -> Result<GrpcResponse> {
        let path = format!("{SERVICE_PATH}{operation}");
        let mut request = request(&self.target, &path, proto::frame(message))?;
        request.headers_mut().extend(metadata.iter().cloned());
        self.send(request).await
    }

    /// Sends a request unchanged.
    ///
    /// # Errors
    /// No complete response arrived; the operation may or may not have taken effect.
    pub async fn send(&mut self, request: Request<Full<Bytes>>) -> Result<GrpcResponse> {
        let request_timeout = self.request_timeout;
        let answer = tokio::time::timeout(request_timeout, self.round_trip(request)).await;
        let answer = answer.unwrap_or_else(|_| bail!("no answer within {request_timeout:?}"));
        if answer.is_err() {
            self.sender = None;
        }
        answer
    }

    async fn round_trip(&mut self, request: Request<Full<Bytes>>) -> Result<GrpcResponse> {
        let mut sender = match self.sender.take() {
            Some(sender) if !sender.is_closed() => sender,
            _ => self.connect().await?,
        };
        sender.ready().await?;
        let (parts, body) = sender.send_request(request).await?.into_parts();
        let body = body.collect().await?;
        self.sender = Some(sender);
        let trailers = body.trailers().unwrap_or(&parts.headers);
        let status = Status::from_header_map(trailers);
        let http_status = parts.status.as_u16();
        Ok(GrpcResponse { http_status, status, headers: parts.headers, body: body.to_bytes() })
    }

    async fn connect(&self) -> Result<SendRequest<Full<Bytes>>> {
        let stream = self.target.connect().await?;
        let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
        // The task's result can be ignored: a connection error also fails the pending request.
        tokio::spawn(connection);
        Ok(sender)
    }
}

impl GrpcResponse {
    /// Returns `OK`, the AWS error code, or the gRPC or HTTP status if there is no code.
    pub fn code(&self) -> String {
        match (&self.status, self.error_code()) {
            (_, Some(reason)) => reason.as_str().into(),
            (Some(status), None) if status.code() == Code::Ok => "OK".into(),
            (Some(status), None) => format!("gRPC {:?}", status.code()),
            (None, None) => format!("HTTP {} without a gRPC status", self.http_status),
        }
    }

    pub fn error_message(&self) -> &str {
        self.status.as_ref().map(Status::message).unwrap_or_default()
    }

    /// Returns the message of a successful response, without its frame header.
    pub fn payload(&self) -> Bytes {
        self.body.slice(FRAME_HEADER_LEN.min(self.body.len())..)
    }

    /// Returns whether the response shows a failure of the service, or has no gRPC status.
    pub fn is_server_error(&self) -> bool {
        let failures = [Code::Internal, Code::Unknown, Code::Unavailable, Code::DataLoss];
        self.http_status >= 500
            || self.status.as_ref().is_none_or(|status| failures.contains(&status.code()))
    }

    /// Returns the AWS error code, which is at `google.rpc.Status.details` (field 3), `Any.value`
    /// (field 2), `ErrorInfo.reason` (field 1).
    fn error_code(&self) -> Option<ErrorCode> {
        let mut bytes = self.status.as_ref()?.details();
        for number in [3, 2, 1] {
            let fields = proto::parse_fields(bytes);
            bytes = fields.into_iter().find(|field| field.number == number)?.value;
        }
        ErrorCode::ALL.iter().find(|code| code.as_str().as_bytes() == bytes).copied()
    }
}
