//! An HTTP client that behaves like AWS tools.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper_util::rt::TokioIo;
use keystead_net::pem;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a response. No operation returns this much.
pub const MAX_RESPONSE_BYTES: usize = 4 * 1024 * 1024;

/// An error response from the service.
#[derive(Debug)]
pub struct ServiceError {
    /// The AWS error code.
    pub code: String,
    pub message: String,
}

impl std::fmt::Display for ServiceError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.message.is_empty() {
            write!(f, "{}", self.code)
        } else {
            write!(f, "{}: {}", self.code, self.message)
        }
    }
}

impl std::error::Error for ServiceError {}

/// Sends a request and returns the status and the body of the response.
pub async fn exchange(endpoint: &Uri, request: Request<Full<Bytes>>) -> Result<(u16, Bytes)> {
    let response = response_to(endpoint, request).await?;
    Ok((response.status().as_u16(), response.into_body()))
}

/// Sends a request and returns the whole response.
pub async fn response_to(endpoint: &Uri, request: Request<Full<Bytes>>) -> Result<Response<Bytes>> {
    tokio::time::timeout(TIMEOUT, send_without_timeout(endpoint, request))
        .await
        .map_err(|_| anyhow!("no answer from {endpoint} within {TIMEOUT:?}"))?
}

async fn send_without_timeout(
    endpoint: &Uri,
    request: Request<Full<Bytes>>,
) -> Result<Response<Bytes>> {
    if is_https(endpoint) {
        send(connect_tls(endpoint, tls_config()?).await?, request).await
    } else {
        send(connect(endpoint).await?, request).await.with_context(|| {
            format!("call {endpoint}; if the server has a certificate, use https://")
        })
    }
}

pub fn is_https(endpoint: &Uri) -> bool {
    endpoint.scheme_str() == Some("https")
}

fn host(endpoint: &Uri) -> Result<&str> {
    Ok(endpoint.host().context("the endpoint has no host")?.trim_matches(['[', ']']))
}

async fn connect(endpoint: &Uri) -> Result<TcpStream> {
    let port = endpoint.port_u16().unwrap_or(if is_https(endpoint) { 443 } else { 80 });
    let stream = TcpStream::connect((host(endpoint)?, port)).await;
    let stream = stream.with_context(|| format!("connect to {endpoint}"))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

pub async fn connect_tls(
    endpoint: &Uri,
    tls: rustls::ClientConfig,
) -> Result<TlsStream<TcpStream>> {
    let name = ServerName::try_from(host(endpoint)?.to_owned())?;
    let connected = TlsConnector::from(Arc::new(tls)).connect(name, connect(endpoint).await?).await;
    connected.with_context(|| {
        format!("TLS handshake with {endpoint} (AWS_CA_BUNDLE names the file of a private CA)")
    })
}

/// Encodes fields as a form body.
pub fn form<'a>(fields: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    fields
        .map(|(name, value)| format!("{name}={}", percent_encode(value)))
        .collect::<Vec<_>>()
        .join("&")
}

fn percent_encode(value: &str) -> String {
    let unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let text = |byte: u8| match unreserved(byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    value.bytes().map(text).collect()
}

/// Returns a string member of a JSON object, or an empty string.
pub fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}

async fn send<S>(stream: S, request: Request<Full<Bytes>>) -> Result<Response<Bytes>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let connection = tokio::spawn(connection);
    let (head, body) = sender.send_request(request).await?.into_parts();
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
    connection.abort();
    let body = body.map_err(|error| anyhow!("the answer cannot be read: {error}"))?;
    Ok(Response::from_parts(head, body.to_bytes()))
}

/// Returns a TLS configuration that trusts the CAs in `AWS_CA_BUNDLE`, or else the system's.
pub fn tls_config() -> Result<rustls::ClientConfig> {
    let mut roots = rustls::RootCertStore::empty();
    match std::env::var_os("AWS_CA_BUNDLE") {
        Some(path) => {
            let path = Path::new(&path);
            let failed = || format!("read AWS_CA_BUNDLE {}", path.display());
            for certificate in CertificateDer::pem_file_iter(path).with_context(failed)? {
                let certificate = certificate.map_err(|error| anyhow!(pem::describe_error(&error)));
                roots.add(certificate.with_context(failed)?)?;
            }
            ensure!(!roots.is_empty(), "AWS_CA_BUNDLE {} has no certificate", path.display());
        }
        None => {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    Ok(rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_values_are_percent_encoded() {
        let fields = [("a", "a-._~Z9/+=& é"), ("b", "")];
        assert_eq!(form(fields.into_iter()), "a=a-._~Z9%2F%2B%3D%26%20%C3%A9&b=");
    }
}
