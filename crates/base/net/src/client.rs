//! The HTTP/1.1 client for calls to other services. It follows no redirects, and uses only the
//! proxy of `outbound`. Callers set the timeouts.

use std::error::Error;
use std::io;
use std::time::Duration;

use http::{Request, Response, Uri};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Bytes, Incoming};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
pub use hyper_util::client::legacy::connect::capture_connection;
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tower::{BoxError, ServiceExt};

use crate::cause::{NO_TLS, explain_tls_error, innermost_message, is_answer_without_tls};
use crate::outbound::TcpConnector;

/// The idle timeout of pooled connections, shorter than that of load balancers and firewalls.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The step at which a request on a new connection failed, with the root cause.
#[derive(Debug)]
pub enum RequestError {
    Connect(String),
    /// The URL has `https`, but the server answered without TLS.
    NoTls,
    Handshake(String),
    Response(String),
}

/// The reason why a request on a pooled connection got no valid response.
#[derive(Debug, thiserror::Error)]
pub enum PooledRequestError {
    #[error("{0}")]
    Unreachable(String),
    #[error("TLS: {0}")]
    Tls(String),
    #[error("the response is too long, or is not HTTP")]
    Malformed,
}

#[derive(Clone)]
pub struct PooledClient(Client<HttpsConnector<TcpConnector>, Full<Bytes>>);

impl PooledClient {
    /// Creates a client. If `name` is set, certificates must match it instead of the URL's host.
    pub fn new(tls: ClientConfig, name: Option<ServerName<'static>>) -> Self {
        let mut connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
        if let Some(name) = name {
            connector = connector.with_server_name_resolver(FixedServerNameResolver::new(name));
        }
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT);
        Self(builder.build(connector.enable_http1().wrap_connector(TcpConnector)))
    }

    /// Sends an idempotent request and returns the status and body. Fails if the body exceeds
    /// `limit` bytes. Retries once if the connection breaks: servers close idle connections.
    pub async fn send(
        &self,
        request: Request<Full<Bytes>>,
        limit: usize,
    ) -> Result<(u16, Bytes), PooledRequestError> {
        let response = match self.0.request(request.clone()).await {
            Err(error) if !error.is_connect() => self.0.request(request).await,
            first => first,
        };
        let response = response.map_err(|error| to_send_error(&error))?;
        match read_body(response, limit).await {
            Ok(response) => Ok((response.status().as_u16(), response.into_body())),
            Err(error) if error.is::<LengthLimitError>() => Err(PooledRequestError::Malformed),
            Err(error) => Err(PooledRequestError::Unreachable(error.to_string())),
        }
    }
}

/// Sends a request on a new connection, and never repeats it.
pub async fn send_once(
    tls: ClientConfig,
    request: Request<Full<Bytes>>,
) -> Result<Response<Incoming>, RequestError> {
    let client =
        Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector(tls));
    client.request(request).await.map_err(|error| match error.source() {
        Some(cause) if error.is_connect() => connect_error(cause),
        _ => RequestError::Response(innermost_message(&error)),
    })
}

/// Reads the body of a response. Fails if it has more than `limit` bytes.
pub async fn read_body(
    response: Response<Incoming>,
    limit: usize,
) -> Result<Response<Bytes>, BoxError> {
    let (head, body) = response.into_parts();
    Ok(Response::from_parts(head, Limited::new(body, limit).collect().await?.to_bytes()))
}

/// Opens a connection for a caller that speaks a protocol other than HTTP/1.1.
pub async fn connect(
    tls: ClientConfig,
    url: Uri,
) -> Result<impl hyper::rt::Read + hyper::rt::Write + Unpin + Send, RequestError> {
    connector(tls).oneshot(url).await.map_err(|error| connect_error(&*error))
}

/// Returns a connector for `http` and `https` URLs.
pub fn connector(tls: ClientConfig) -> HttpsConnector<TcpConnector> {
    (TcpConnector, tls).into()
}

fn connect_error(error: &(dyn Error + 'static)) -> RequestError {
    if is_answer_without_tls(error) {
        return RequestError::NoTls;
    }
    // A failed TLS handshake is an `io::Error`. A failed TCP connect has a different error type.
    match error.is::<io::Error>() {
        true => RequestError::Handshake(
            explain_tls_error(error).map_or_else(|| innermost_message(error), str::to_owned),
        ),
        false => RequestError::Connect(innermost_message(error)),
    }
}

fn to_send_error(error: &legacy::Error) -> PooledRequestError {
    if is_answer_without_tls(error) {
        return PooledRequestError::Tls(NO_TLS.to_owned());
    }
    let mut next = error.source();
    while let Some(cause) = next {
        if cause.is::<rustls::Error>() {
            return PooledRequestError::Tls(cause.to_string());
        }
        if cause.downcast_ref().is_some_and(hyper::Error::is_parse) {
            return PooledRequestError::Malformed;
        }
        // `io::Error::source` skips the wrapped error, so use `get_ref`.
        next = match cause.downcast_ref().and_then(io::Error::get_ref) {
            Some(wrapped) => Some(wrapped),
            None => cause.source(),
        };
    }
    PooledRequestError::Unreachable(innermost_message(error))
}
