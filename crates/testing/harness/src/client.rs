//! An AWS JSON client that signs requests, reuses its connection and never retries.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use keystead_sigv4 as sigv4;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::tls::ClientTls;

pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const CONTENT_TYPE: &str = "application/x-amz-json-1.1";
const FORM_CONTENT_TYPE: &str = "application/x-www-form-urlencoded";
/// The signing Region of IAM, which is global. STS also accepts it.
const GLOBAL_REGION: &str = "us-east-1";

/// The address of a node and the credentials for calling it.
#[derive(Debug, Clone)]
pub struct Target {
    /// The address of the node's client listener.
    pub address: SocketAddr,
    /// The Region that requests are signed for.
    pub region: String,
    pub access_key_id: String,
    pub secret_access_key: String,
    pub session_token: Option<String>,
    /// The TLS configuration, or `None` for plain HTTP.
    pub tls: Option<ClientTls>,
}

#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// A client with one connection to a node. It reconnects when the connection is lost.
pub struct Client {
    target: Target,
    request_timeout: Duration,
    sender: Option<SendRequest<Full<Bytes>>>,
}

/// A byte stream, with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

impl Target {
    /// Creates a target without an access key.
    pub(crate) fn new(address: SocketAddr, region: &str, tls: Option<ClientTls>) -> Self {
        let (region, access_key_id, secret_access_key) = (region.into(), "".into(), "".into());
        Self { address, region, access_key_id, secret_access_key, session_token: None, tls }
    }

    /// Opens a new connection to the node.
    pub(crate) async fn connect(&self) -> Result<TokioIo<Box<dyn Stream>>> {
        let stream = open_tcp(self.address).await?;
        let stream: Box<dyn Stream> = match &self.tls {
            None => Box::new(stream),
            Some(tls) => Box::new(tls.connect(self.address.ip(), stream).await?),
        };
        Ok(TokioIo::new(stream))
    }

    /// Builds a signed KMS request. The signature also covers `extra_headers`.
    pub fn signed_kms_request(
        &self,
        operation: &str,
        body: Bytes,
        extra_headers: &[(HeaderName, HeaderValue)],
    ) -> Result<Request<Full<Bytes>>> {
        let target = HeaderValue::from_str(&format!("TrentService.{operation}"))?;
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static(CONTENT_TYPE));
        headers.insert("x-amz-target", target);
        headers.extend(extra_headers.iter().cloned());
        self.sign(&self.region, "kms", headers, body)
    }

    pub(crate) fn signed_cloudtrail_request(
        &self,
        operation: &str,
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>> {
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static(CONTENT_TYPE));
        headers.insert(
            "x-amz-target",
            HeaderValue::from_str(&format!("CloudTrail_20131101.{operation}"))?,
        );
        self.sign(&self.region, "cloudtrail", headers, body)
    }

    /// Builds a signed, form-encoded request for IAM or STS.
    pub(crate) fn signed_form_request(
        &self,
        service: &str,
        form: Bytes,
        extra_headers: &[(HeaderName, HeaderValue)],
    ) -> Result<Request<Full<Bytes>>> {
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static(FORM_CONTENT_TYPE));
        headers.extend(extra_headers.iter().cloned());
        self.sign(GLOBAL_REGION, service, headers, form)
    }

    fn sign(
        &self,
        region: &str,
        service: &str,
        mut headers: HeaderMap,
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>> {
        headers.insert("host", HeaderValue::from_str(&self.address.to_string())?);
        let credentials = sigv4::Credentials {
            access_key_id: &self.access_key_id,
            secret_access_key: &self.secret_access_key,
            session_token: self.session_token.as_deref(),
        };
        keystead_aws_client::signed_post(&credentials, region, service, headers, body)
    }
}

impl Client {
    /// Creates a client that connects on its first request.
    pub fn new(target: Target) -> Self {
        Self { target, request_timeout: DEFAULT_TIMEOUT, sender: None }
    }

    pub fn with_timeout(self, request_timeout: Duration) -> Self {
        Self { request_timeout, ..self }
    }

    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Signs later requests with `access_key`, keeping the existing connection.
    pub(crate) fn set_access_key(&mut self, access_key: &AccessKey) {
        access_key.clone().apply_to(&mut self.target);
    }

    /// Calls an operation that must succeed, and returns its output.
    pub async fn call_ok(&mut self, operation: &str, input: &Value) -> Result<Value> {
        self.call(operation, input).await?.output().with_context(|| operation.to_owned())
    }

    /// Creates a key and returns its id.
    pub(crate) async fn create_key(&mut self, input: &Value) -> Result<String> {
        let output = self.call_ok("CreateKey", input).await?;
        Ok(output["KeyMetadata"]["KeyId"].as_str().context("a key without id")?.to_owned())
    }

    /// Calls an operation.
    ///
    /// # Errors
    /// No complete response arrived; the operation may or may not have taken effect.
    pub async fn call(&mut self, operation: &str, input: &Value) -> Result<Reply> {
        let body = Bytes::from(serde_json::to_vec(input)?);
        let request = self.target.signed_kms_request(operation, body, &[])?;
        self.send(request).await
    }

    /// Sends a request unchanged.
    ///
    /// # Errors
    /// No complete response arrived; the operation may or may not have taken effect.
    pub async fn send(&mut self, request: Request<Full<Bytes>>) -> Result<Reply> {
        let request_timeout = self.request_timeout;
        let reply = tokio::time::timeout(request_timeout, self.round_trip(request)).await;
        let reply = reply.unwrap_or_else(|_| bail!("no reply within {request_timeout:?}"));
        if reply.is_err() {
            self.sender = None;
        }
        reply
    }

    async fn round_trip(&mut self, request: Request<Full<Bytes>>) -> Result<Reply> {
        let mut sender = match self.sender.take() {
            Some(sender) => sender,
            None => handshake(self.target.connect().await?).await?,
        };
        // The server closes connections that have been idle for too long.
        if sender.ready().await.is_err() {
            sender = handshake(self.target.connect().await?).await?;
        }
        let response = sender.send_request(request).await?;
        let (parts, body) = response.into_parts();
        let body = body.collect().await?.to_bytes();
        self.sender = Some(sender);
        Ok(Reply { status: parts.status.as_u16(), headers: parts.headers, body })
    }
}

/// Opens an HTTP/1.1 connection without TLS.
pub async fn connect(address: SocketAddr) -> Result<SendRequest<Full<Bytes>>> {
    handshake(TokioIo::new(open_tcp(address).await?)).await
}

async fn open_tcp(address: SocketAddr) -> Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

async fn handshake<S: Stream + 'static>(stream: TokioIo<S>) -> Result<SendRequest<Full<Bytes>>> {
    let (sender, connection) = http1::handshake(stream).await?;
    // The task's result can be ignored: a connection error also fails the pending request.
    tokio::spawn(connection);
    Ok(sender)
}

impl Reply {
    /// Returns the output of a successful response.
    pub fn output(&self) -> Result<Value> {
        if self.status != 200 {
            bail!("{} {}", self.status, String::from_utf8_lossy(&self.body));
        }
        if self.body.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&self.body).context("the reply is no JSON")
    }

    /// Returns `OK`, the AWS error code, or the HTTP status if there is no code.
    pub fn code(&self) -> String {
        if self.status == 200 {
            return "OK".into();
        }
        let body = serde_json::from_slice::<Value>(&self.body).unwrap_or_default();
        match body["__type"].as_str() {
            Some(code) => code.to_owned(),
            None => format!("HTTP {}", self.status),
        }
    }

    pub fn request_id(&self) -> Option<&str> {
        self.header("x-amzn-requestid")
    }

    /// Returns the log index at which the request was evaluated.
    pub fn log_index(&self) -> Option<u64> {
        self.header("x-keystead-index")?.parse().ok()
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

#[derive(Clone)]
pub(crate) struct AccessKey {
    pub(crate) id: String,
    pub(crate) secret: String,
    pub(crate) session_token: Option<String>,
}

impl AccessKey {
    /// Parses the shell `export` lines that `keystead` prints.
    pub(crate) fn from_exports(text: &str) -> Result<Self> {
        let export = |name: &str| {
            let start = format!("export {name}='");
            let value = text.lines().find_map(|line| line.strip_prefix(&start));
            value.and_then(|value| value.strip_suffix('\'')).map(str::to_owned)
        };
        Ok(Self {
            id: export("AWS_ACCESS_KEY_ID").context("no access key printed")?,
            secret: export("AWS_SECRET_ACCESS_KEY").context("no secret printed")?,
            session_token: None,
        })
    }

    /// Makes `target` use this access key.
    pub(crate) fn apply_to(self, target: &mut Target) {
        target.access_key_id = self.id;
        target.secret_access_key = self.secret;
        target.session_token = self.session_token;
    }
}
