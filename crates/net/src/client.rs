//! An HTTP/1.1 client with a connection pool. It follows no redirects and uses no proxy.

use std::error::Error;
use std::io;
use std::time::Duration;

use http::Request;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Bytes;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;

use crate::cause::root_cause;

/// The idle timeout of pooled connections, shorter than that of load balancers and firewalls.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The reason why a request got no valid response.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    #[error("{0}")]
    Unreachable(String),
    #[error("TLS: {0}")]
    Tls(String),
    #[error("the response is too long, or is not HTTP")]
    Malformed,
}

#[derive(Clone)]
pub struct PooledClient(Client<HttpsConnector<HttpConnector>, Full<Bytes>>);

impl PooledClient {
    /// Creates a client. If `name` is set, certificates must match it instead of the URL's host.
    pub fn new(tls: ClientConfig, name: Option<ServerName<'static>>) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        let mut connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
        if let Some(name) = name {
            connector = connector.with_server_name_resolver(FixedServerNameResolver::new(name));
        }
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT);
        Self(builder.build(connector.enable_http1().wrap_connector(tcp)))
    }

    /// Sends an idempotent request, and returns the status and at most `limit` bytes of body. It
    /// retries once if the connection breaks, as the server may have closed an idle one.
    pub async fn send(
        &self,
        request: Request<Full<Bytes>>,
        limit: usize,
    ) -> Result<(u16, Bytes), SendError> {
        let response = match self.0.request(request.clone()).await {
            Err(error) if !error.is_connect() => self.0.request(request).await,
            first => first,
        };
        let (head, body) = response.map_err(|error| classify(&error))?.into_parts();
        match Limited::new(body, limit).collect().await {
            Ok(body) => Ok((head.status.as_u16(), body.to_bytes())),
            Err(error) if error.is::<LengthLimitError>() => Err(SendError::Malformed),
            Err(error) => Err(SendError::Unreachable(error.to_string())),
        }
    }
}

fn classify(error: &legacy::Error) -> SendError {
    let mut next = error.source();
    while let Some(cause) = next {
        if cause.is::<rustls::Error>() {
            return SendError::Tls(cause.to_string());
        }
        if cause.downcast_ref().is_some_and(hyper::Error::is_parse) {
            return SendError::Malformed;
        }
        // `io::Error::source` skips the wrapped error, so use `get_ref`.
        next = match cause.downcast_ref().and_then(io::Error::get_ref) {
            Some(wrapped) => Some(wrapped),
            None => cause.source(),
        };
    }
    SendError::Unreachable(root_cause(error).unwrap_or_else(|| error.to_string()))
}
