//! The connection to an OTLP collector.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response};
use keystead_net::cause::innermost_message;
use keystead_net::{client, trusted_cas};
use opentelemetry_http::hyper::HyperClient;
use opentelemetry_http::{HttpClient, HttpError};
use tokio::runtime::Handle;

/// The timeout for sending one batch to the collector.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Why the connection to a collector cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum CollectorError {
    #[error("otlp.ca_file: cannot read PEM certificates from {}", .0.display())]
    CaFile(PathBuf),
    /// The message omits the file's name, as an operator may have put a secret header in its place.
    #[error("cannot read the file that otlp.headers_file names")]
    HeadersFile(#[source] std::io::Error),
    /// The message omits the text of the line, because it may be a secret.
    #[error("otlp.headers_file: line {1} of {path} is not `Name: value`", path = .0.display())]
    MalformedHeader(PathBuf, usize),
    #[error("cannot set up TLS for the OTLP collector")]
    Tls(#[from] rustls::Error),
    #[error("cannot set up OTLP; check the variables that begin with OTEL_")]
    Exporter(#[from] opentelemetry_otlp::ExporterBuildError),
}

/// An OTLP exporter's HTTP client. Exporters run outside Tokio, so it spawns requests on `runtime`.
#[derive(Debug)]
pub(crate) struct CollectorClient {
    client: Arc<dyn HttpClient>,
    /// The configured headers. All are marked as sensitive, so that `Debug` does not show them.
    headers: HeaderMap,
    runtime: Handle,
    is_failing: AtomicBool,
}

impl CollectorClient {
    /// Reads the CA and headers files. The client connects when it has something to send.
    pub(crate) fn new(ca: Option<&Path>, headers: Option<&Path>) -> Result<Self, CollectorError> {
        let from_file =
            |path| trusted_cas::from_file(path).ok_or(CollectorError::CaFile(path.into()));
        let roots = ca.map(from_file).transpose()?.unwrap_or_else(trusted_cas::from_system);
        let connector = client::connector(trusted_cas::client_config(roots)?);
        Ok(Self {
            client: Arc::new(HyperClient::new(connector, TIMEOUT, None)),
            headers: headers.map(read_headers).transpose()?.unwrap_or_default(),
            runtime: Handle::current(),
            is_failing: AtomicBool::new(false),
        })
    }
}

#[async_trait::async_trait]
impl HttpClient for CollectorClient {
    async fn send_bytes(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        request.headers_mut().extend(self.headers.clone());
        let (client, url) = (self.client.clone(), request.uri().clone());
        let response = self.runtime.spawn(async move { client.send_bytes(request).await }).await?;
        let failure = match &response {
            Ok(response) if response.status().is_success() => None,
            Ok(response) => Some(format!("status {}", response.status())),
            Err(error) => Some(innermost_message(&**error)),
        };
        match (self.is_failing.swap(failure.is_some(), Ordering::Relaxed), failure) {
            (false, Some(error)) => tracing::warn!(
                %url, error,
                "cannot send to the OTLP collector; check it and otlp.endpoint"
            ),
            (true, None) => tracing::info!(%url, "the OTLP collector accepts data again"),
            _ => {}
        }
        response
    }
}

fn read_headers(path: &Path) -> Result<HeaderMap, CollectorError> {
    let text = std::fs::read_to_string(path).map_err(CollectorError::HeadersFile)?;
    let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim));
    lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .map(|(number, line)| {
            parse_header(line).ok_or(CollectorError::MalformedHeader(path.into(), number))
        })
        .collect()
}

fn parse_header(line: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = line.split_once(':')?;
    let mut value = HeaderValue::from_str(value.trim()).ok()?;
    value.set_sensitive(true);
    Some((name.trim().parse().ok()?, value))
}
