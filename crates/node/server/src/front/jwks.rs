//! `GET /.well-known/jwks.json`: serves an account's published public keys, unauthenticated.
//!
//! A verifier trusts every key in a set, so each account has its own set. With a shared set, any
//! account could sign the tokens of all others.

use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode, header};
use keystead_kms::published_keys;
use tonic::body::Body;

use super::response::{full_response, text_response};
use super::routes::JWKS_PATH;
use super::{Frontend, json};

/// For up to `max-age` seconds, a cache may still list a withdrawn key or omit a new key.
const CACHE_CONTROL_VALUE: &str = "public, max-age=60";

/// Serves an account's key set.
pub(super) async fn serve(front: &Frontend, head: &Parts) -> Response<Body> {
    let (method, prefix) =
        (&head.method, head.uri.path().strip_suffix(JWKS_PATH).unwrap_or_default());
    if method != Method::GET && method != Method::HEAD {
        let mut response = text_response(StatusCode::METHOD_NOT_ALLOWED, "Use GET.\n");
        response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    let account = match prefix.strip_prefix('/') {
        Some(id) => id.parse().ok(),
        None => front.options.jwks_account,
    };
    let (Some(account), Some(region)) = (account, front.regions.default()) else {
        let text = "Use /ACCOUNT/.well-known/jwks.json with an account id of 12 digits. \
                    The path without an account needs the setting jwks.account.\n";
        return text_response(StatusCode::NOT_FOUND, text);
    };
    let set = match published_keys::jwk_set(&region.server, account).await {
        Ok(set) => set,
        Err(error) => return json::error_response(&error, None),
    };
    let mut response = full_response(StatusCode::OK, "application/json", set.to_string().into());
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(CACHE_CONTROL_VALUE));
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    if method == Method::HEAD {
        *response.body_mut() = Body::empty();
    }
    response
}
