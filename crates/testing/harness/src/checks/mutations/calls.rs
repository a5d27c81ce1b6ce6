//! Builds gRPC requests that sometimes have a wrong path or unusual headers.

use anyhow::Result;
use bytes::Bytes;
use fastrand::Rng;
use http::{HeaderName, HeaderValue, Request};
use http_body_util::Full;

use crate::client::Target;
use crate::grpc::{SERVICE_PATH, request};

/// The first two of these headers are harmless; the others change the meaning of a call.
const UNUSUAL_HEADERS: &[(&str, &str)] = &[
    ("grpc-timeout", "99999999H"),
    ("grpc-accept-encoding", "gzip,zstd,\u{7f}"),
    ("grpc-encoding", "gzip"),
    ("grpc-encoding", "nothing"),
    ("content-type", "application/grpc+json"),
    ("content-type", "application/grpc-web-text"),
    ("keystead-region", "nowhere-1"),
    ("keystead-request-id", "\t"),
    ("authorization", "Bearer "),
    ("authorization", "Bearer :"),
    ("authorization", "AWS4-HMAC-SHA256"),
];

/// A generated request and the facts needed to check its response.
#[derive(Debug, Clone)]
pub(super) struct GeneratedCall {
    pub(super) request: Request<Full<Bytes>>,
    /// Whether the path names an existing operation.
    pub(super) known_method: bool,
    pub(super) has_valid_token: bool,
}

/// Builds a request for `operation`, sometimes with a wrong path or an unusual header.
pub(super) fn build_call(
    rng: &mut Rng,
    target: &Target,
    operation: &str,
    body: Vec<u8>,
) -> Result<GeneratedCall> {
    let (known_method, path) = match rng.u8(..50) {
        0 => (false, format!("{SERVICE_PATH}{}", operation.to_lowercase())),
        1 => (false, format!("{SERVICE_PATH}{operation}{}", rng.alphanumeric())),
        2 => (false, format!("/keystead.admin.v1.AdminService/{operation}")),
        _ => (true, format!("{SERVICE_PATH}{operation}")),
    };
    let token = format!("Bearer {}:{}", target.access_key_id, target.secret_access_key);
    let mut request = request(target, &path, body)?;
    request.headers_mut().insert("authorization", HeaderValue::from_str(&token)?);
    if rng.u8(..30) == 0
        && let Some((name, value)) = rng.choice(UNUSUAL_HEADERS)
        && let Ok(value) = HeaderValue::from_str(value)
    {
        request.headers_mut().insert(HeaderName::from_static(name), value);
    }
    let has_valid_token = request.headers()["authorization"] == token.as_str();
    Ok(GeneratedCall { request, known_method, has_valid_token })
}
