//! The connection to an OTLP collector.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response};
use keystead_background::spawn_for_request;
use keystead_net::cause::innermost_message;
use keystead_net::{client, tls, trusted_cas};
use opentelemetry_http::hyper::HyperClient;
use opentelemetry_http::{HttpClient, HttpError};
use rustls::sign::SingleCertAndKey;
use tokio::runtime::Handle;

use crate::plan::Destination;
use crate::reply::{self, PartialSuccess};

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
    #[error("cannot load the client certificate for the OTLP collector")]
    Identity(#[from] keystead_net::tls_error::TlsError),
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
    /// Whether the log already has a partial success. A collector may answer so to every export.
    has_objected: AtomicBool,
}

impl CollectorClient {
    /// Reads the destination's files. The client connects when it has something to send.
    pub(crate) fn new(to: &Destination) -> Result<Self, CollectorError> {
        let (ca, headers) = (to.ca_file.as_deref(), to.headers_file.as_deref());
        let from_file =
            |path| trusted_cas::from_file(path).ok_or(CollectorError::CaFile(path.into()));
        let roots = ca.map(from_file).transpose()?.unwrap_or_else(trusted_cas::from_system);
        let mut config = trusted_cas::client_config(roots)?;
        if let Some((chain, key)) = &to.identity {
            let own = tls::load_certified_key(chain, key, &tls::provider())?;
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(own));
        }
        Ok(Self {
            client: Arc::new(HyperClient::new(client::connector(config), to.timeout, None)),
            headers: headers.map(read_headers).transpose()?.unwrap_or_default(),
            runtime: Handle::current(),
            is_failing: AtomicBool::new(false),
            has_objected: AtomicBool::new(false),
        })
    }
}

#[async_trait::async_trait]
impl HttpClient for CollectorClient {
    async fn send_bytes(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        request.headers_mut().extend(self.headers.clone());
        let (client, url) = (self.client.clone(), request.uri().clone());
        // The exporter calls this on a thread of its own, which has no runtime.
        let sending = {
            let _runtime = self.runtime.enter();
            spawn_for_request(async move { client.send_bytes(request).await })
        };
        let response = sending.await?;
        let failure = match &response {
            Ok(response) if response.status().is_success() => {
                let objection = reply::partial_success(response);
                let is_repeated = self.has_objected.swap(objection.is_some(), Ordering::Relaxed);
                if let Some(PartialSuccess { rejected, message }) = objection
                    && !is_repeated
                {
                    tracing::warn!(
                        %url, rejected, reason = message,
                        "the OTLP collector objects to a part of the data"
                    );
                }
                None
            }
            Ok(response) => Some(reply::refusal(response)),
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
    let text = keystead_files::text::read(path).map_err(CollectorError::HeadersFile)?;
    let lines = (1..).zip(text.lines().map(str::trim));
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
