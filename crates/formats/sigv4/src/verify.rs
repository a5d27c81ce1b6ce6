//! Verifies the signature of a request.

use http::{HeaderMap, HeaderName};
use keystead_crypto::{constant_time_eq, digest};
use keystead_types::{UnixMillis, hash_text};

use crate::canonical::replace_by_string_to_sign;
use crate::{
    Authorization, ExpectedScope, PathRule, ReceivedRequest, Rejection, Request, SCOPE_TERMINATOR,
    SigningKey, canonical_request,
};

/// Verifies a signed request. It repeats [`Authorization::check`], which is cheap, and then checks
/// that all required headers are signed and that the signature covers the actual body.
///
/// `key` must be derived from the secret of `authorization.access_key_id` for the scope's date,
/// Region and service.
///
/// # Errors
/// If several checks fail, returns the error of the earliest. The crate documentation orders them.
pub fn verify(
    request: &Request<'_>,
    authorization: &Authorization<'_>,
    key: &SigningKey,
    now: UnixMillis,
    expect: &ExpectedScope<'_>,
) -> Result<(), Rejection> {
    authorization.check(now, expect)?;
    verify_with_body(request, || digest::sha256(request.body), authorization, key, expect)
}

/// Like [`verify`], for a request that remembers the hash of its body.
pub fn verify_received(
    received: &ReceivedRequest,
    authorization: &Authorization<'_>,
    key: &SigningKey,
    now: UnixMillis,
    expect: &ExpectedScope<'_>,
) -> Result<(), Rejection> {
    authorization.check(now, expect)?;
    verify_with_body(&received.as_request(), || received.body_hash(), authorization, key, expect)
}

fn verify_with_body(
    request: &Request<'_>,
    hash_body: impl FnOnce() -> [u8; 32],
    authorization: &Authorization<'_>,
    key: &SigningKey,
    expect: &ExpectedScope<'_>,
) -> Result<(), Rejection> {
    require_signed_headers(request, authorization)?;
    let body_hash = hash_text(&hash_body());
    let body_hash = body_hash.as_str();
    // The header is signed if it is present.
    if authorization.is_header_signed(CONTENT_HASH_HEADER) {
        check_declared_hash(request.headers, body_hash)?;
    }
    check_signature(request, authorization, key, body_hash, expect.path_rule)
}

/// Verifies a user's signed request that a service such as S3 passed on without its body. `payload`
/// is what the user signed for the body: its hash, or an S3 placeholder such as `UNSIGNED-PAYLOAD`.
///
/// # Errors
/// As [`verify`]; also if `payload` and [`CONTENT_HASH_HEADER`] differ or are both missing.
pub fn verify_forwarded(
    request: &Request<'_>,
    authorization: &Authorization<'_>,
    key: &SigningKey,
    payload: Option<&str>,
    expect: &ExpectedScope<'_>,
) -> Result<(), Rejection> {
    require_signed_headers(request, authorization)?;
    let declared = request.headers.get(CONTENT_HASH_HEADER).and_then(|value| value.to_str().ok());
    let payload = match (declared, payload) {
        (Some(declared), Some(payload)) if declared != payload => {
            return Err(Rejection::ContentHashMismatch);
        }
        (declared, payload) => declared.or(payload).ok_or(Rejection::ContentHashMismatch)?,
    };
    check_signature(request, authorization, key, payload, expect.path_rule)
}

fn check_signature(
    request: &Request<'_>,
    authorization: &Authorization<'_>,
    key: &SigningKey,
    payload: &str,
    path: PathRule,
) -> Result<(), Rejection> {
    let mut text = canonical_request(request, &authorization.signed_headers, payload, path)?;
    let Authorization { date, scope_date, region, service, .. } = authorization;
    let may_repeat =
        || request.query.is_empty() && !authorization.is_header_signed("amz-sdk-invocation-id");
    let hash = match authorization.session_token {
        Some(token) if may_repeat() => key.repeated_start.hash(&text, token),
        _ => digest::sha256(&text),
    };
    let scope = [*scope_date, region, service, SCOPE_TERMINATOR];
    replace_by_string_to_sign(&mut text, date, &scope, &hash);
    let expected = key.signature(&text);
    match constant_time_eq(expected.as_bytes(), authorization.signature.as_bytes()) {
        true => Ok(()),
        false => Err(Rejection::SignatureMismatch),
    }
}

/// The header that declares the hash of the body.
pub const CONTENT_HASH_HEADER: &str = "x-amz-content-sha256";

/// Checks that the host, the date and every `x-amz-*` header are signed: `x-amz-target` selects the
/// operation, and `x-amz-security-token` selects the session.
fn require_signed_headers(
    request: &Request<'_>,
    authorization: &Authorization<'_>,
) -> Result<(), Rejection> {
    if !authorization.is_header_signed("host") {
        return Err(Rejection::HostNotSigned);
    }
    let unsigned = request
        .headers
        .keys()
        .map(HeaderName::as_str)
        .filter(|name| name.starts_with("x-amz-") || *name == authorization.date.header_name)
        .find(|name| !authorization.is_header_signed(name));
    match unsigned {
        Some(name) => Err(Rejection::HeaderNotSigned(name.to_owned())),
        None => Ok(()),
    }
}

/// Checks that `x-amz-content-sha256`, if present, is the actual hash of the body.
fn check_declared_hash(headers: &HeaderMap, body_hash: &str) -> Result<(), Rejection> {
    for declared in headers.get_all(CONTENT_HASH_HEADER) {
        let declared = declared.as_bytes();
        if declared.starts_with(b"UNSIGNED-PAYLOAD") || declared.starts_with(b"STREAMING-") {
            return Err(Rejection::PayloadNotSigned);
        }
        if declared != body_hash.as_bytes() {
            return Err(Rejection::ContentHashMismatch);
        }
    }
    Ok(())
}
