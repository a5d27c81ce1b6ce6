//! Fetches small documents from issuers: one GET, no redirects, bounded in size and time.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode, Uri, header};
use http_body_util::Full;
use keystead_net::bearer_secrets::parse_secure_url;
use keystead_net::client::{self, RequestError};
use keystead_types::Issuer;
use rustls::ClientConfig;

use super::json::Json;

pub(super) const MAX_DOCUMENT_BYTES: usize = 512 * 1024;
/// The timeout for fetching one document.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The `Accept` header. Kubernetes serves its keys only as `jwk-set+json` (RFC 7517, 8.5).
const MEDIA_TYPES: &str = "application/json, application/jwk-set+json";

/// Why a document could not be fetched. This error is logged, but never sent to clients.
#[derive(Debug, thiserror::Error)]
pub(super) enum FetchError {
    #[error("cannot fetch keys from {0}: must be an https URL, or http on the loopback address")]
    InsecureUrl(String),
    #[error("cannot connect: {0}")]
    Connect(String),
    #[error("the answer cannot be read: {0}")]
    Http(String),
    #[error("the answer has status {0}")]
    Status(StatusCode),
    #[error("the answer is too large, or was cut off")]
    Body,
    #[error("no answer within {TIMEOUT:?}")]
    Timeout,
    #[error("not a discovery document of this issuer")]
    InvalidDiscoveryDocument,
}

/// Parses a URL from which keys may be fetched.
pub(super) fn parse_jwks_url(text: &str) -> Result<Uri, FetchError> {
    parse_secure_url(text).ok_or_else(|| FetchError::InsecureUrl(text.to_owned()))
}

/// Reads the URL of an issuer's keys from its discovery document (OIDC Discovery, section 4).
pub(super) async fn discover_jwks_uri(
    issuer: &Issuer,
    tls: &ClientConfig,
    token: Option<&str>,
) -> Result<Uri, FetchError> {
    let url = issuer.url();
    let at =
        parse_jwks_url(&format!("{}/.well-known/openid-configuration", url.trim_end_matches('/')))?;
    let document = Json::parse_object(&get(&at, tls, token).await?)
        .ok_or(FetchError::InvalidDiscoveryDocument)?;
    let text = |name: &str| document.get(name).and_then(Json::as_str);
    if text("issuer") != Some(url.as_str()) {
        return Err(FetchError::InvalidDiscoveryDocument);
    }
    validate_jwks_uri(&at, text("jwks_uri").ok_or(FetchError::InvalidDiscoveryDocument)?)
}

/// Validates the `jwks_uri` of a discovery document. An HTTPS issuer must not name an HTTP URL:
/// those are loopback URLs, so a remote issuer could make this node call local services.
fn validate_jwks_uri(issuer: &Uri, keys: &str) -> Result<Uri, FetchError> {
    let url = parse_jwks_url(keys)?;
    let insecure = issuer.scheme_str() == Some("https") && url.scheme_str() != Some("https");
    if insecure { Err(FetchError::InsecureUrl(keys.to_owned())) } else { Ok(url) }
}

/// Whether a URL has the same scheme, host and port as the issuer.
pub(super) fn is_same_origin(url: &Uri, issuer: &Issuer) -> bool {
    let own = issuer.url().parse::<Uri>().ok();
    own.is_some_and(|own| own.scheme() == url.scheme() && own.authority() == url.authority())
}

/// Fetches the document at a URL, and sends `token` as a bearer token if there is one.
pub(super) async fn get(
    url: &Uri,
    tls: &ClientConfig,
    token: Option<&str>,
) -> Result<Bytes, FetchError> {
    let bad = || FetchError::InsecureUrl(url.to_string());
    let authority = url.authority().ok_or_else(bad)?;
    let mut request = Request::get(url)
        .header(header::HOST, authority.as_str())
        .header(header::ACCEPT, MEDIA_TYPES)
        .header(header::USER_AGENT, "keystead");
    if let Some(token) = token {
        let mut value = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_| bad())?;
        value.set_sensitive(true);
        request = request.header(header::AUTHORIZATION, value);
    }
    let request = request.body(Full::default()).map_err(|_| bad())?;
    let fetching = async {
        let response =
            client::send_once(tls.clone(), request).await.map_err(|error| match error {
                RequestError::Connect(why) | RequestError::Handshake(why) => {
                    FetchError::Connect(why)
                }
                RequestError::NoTls => FetchError::Connect("this port does not use TLS".to_owned()),
                RequestError::Response(why) => FetchError::Http(why),
            })?;
        if response.status() != StatusCode::OK {
            return Err(FetchError::Status(response.status()));
        }
        let response = client::read_body(response, MAX_DOCUMENT_BYTES).await;
        Ok(response.map_err(|_| FetchError::Body)?.into_body())
    };
    tokio::time::timeout(TIMEOUT, fetching).await.map_err(|_| FetchError::Timeout)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn https_issuer_cannot_name_an_http_jwks_uri() {
        let (secure, local) = ("https://idp.example.com/", "http://127.0.0.1:1/");
        let names = |issuer: &str, keys| validate_jwks_uri(&issuer.parse().unwrap(), keys).is_ok();
        assert!(names(secure, secure) && names(local, secure) && names(local, local));
        assert!(!names(secure, local));
    }

    #[test]
    fn key_urls_must_be_https_or_loopback() {
        for url in [
            "https://idp.example.com/keys?a=b",
            "https://127.0.0.1:8443/",
            "http://127.0.0.1:1/keys",
            "http://[::1]:1/keys",
            "http://localhost/keys",
        ] {
            assert!(parse_jwks_url(url).is_ok(), "{url}");
        }
        for url in [
            "http://idp.example.com/keys",
            "http://127.0.0.1.example.com/keys",
            "http://localhost@example.com/keys",
            "https://me@idp.example.com/keys",
            "file:///etc/passwd",
            "/keys",
            "",
        ] {
            assert!(parse_jwks_url(url).is_err(), "{url}");
        }
    }
}
