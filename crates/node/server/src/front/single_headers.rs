//! The headers that affect a decision, and so need one clear value. If a node took the first of two
//! values, a proxy in front of it might have checked the other.

use std::net::IpAddr;

use http::{HeaderMap, HeaderValue};
use keystead_api::{Error, ErrorCode};
use keystead_auth::credentials::ROLE_ARN_METADATA;
use keystead_auth::token_proof;
use keystead_grpc::REGION_METADATA;
use keystead_review_api::IF_POLICY_HEADER;
use keystead_types::tang;

use super::routes::Route;

/// The header that AWS SDKs set to the same value in all retries of one call.
pub(super) const INVOCATION_ID_HEADER: &str = "amz-sdk-invocation-id";

/// The gRPC metadata key with the same purpose as [`INVOCATION_ID_HEADER`].
pub(super) const GRPC_REQUEST_ID_HEADER: &str = "keystead-request-id";

/// Whether the header is optional and is read as ASCII, so that other bytes would make it seem absent.
#[inline]
pub(super) fn must_be_ascii(name: &str) -> bool {
    matches!(
        name,
        "x-amz-source-account"
            | "x-amz-source-arn"
            | "x-vault-token"
            | IF_POLICY_HEADER
            | REGION_METADATA
            | ROLE_ARN_METADATA
            | token_proof::GRPC_METADATA_KEY
    )
}

pub(super) fn not_ascii(name: &str) -> Error {
    Error::new(ErrorCode::ValidationException, format!("The header '{name}' must be ASCII."))
}

pub(super) fn parse_tang_client(value: &HeaderValue) -> Result<IpAddr, Error> {
    value.to_str().ok().and_then(|text| text.parse().ok()).ok_or_else(|| {
        let text = format!("The header '{}' must be an IP address.", tang::CLIENT_HEADER);
        Error::new(ErrorCode::ValidationException, text)
    })
}

fn must_have_one_value(name: &str, route: Route) -> bool {
    match name {
        // On the other routes, the check of the signature refuses it with AWS's error.
        "authorization" => matches!(route, Route::Grpc | Route::Transit),
        "smithy-protocol" => route == Route::Cbor,
        "referer" | "x-amz-target" | "x-vault-namespace" | "x-vault-wrap-ttl" => true,
        INVOCATION_ID_HEADER | GRPC_REQUEST_ID_HEADER | tang::CLIENT_HEADER => true,
        _ => must_be_ascii(name),
    }
}

/// Refuses a repetition with another value. The same value may be repeated, as Ceph does with its token.
pub(super) fn check_repetitions(headers: &HeaderMap, route: Route) -> Result<(), Error> {
    if headers.len() == headers.keys_len() {
        return Ok(());
    }
    for (name, value) in headers {
        if must_have_one_value(name.as_str(), route) && headers.get(name) != Some(value) {
            let text = format!("The header '{name}' is repeated with different values.");
            return Err(Error::new(ErrorCode::ValidationException, text));
        }
    }
    Ok(())
}
