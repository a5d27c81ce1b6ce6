//! Selects the protocol that serves a request.

use http::{HeaderMap, Method, Request, Uri};

pub(super) const JWKS_PATH: &str = "/.well-known/jwks.json";
pub(super) const CBOR_PATH_PREFIX: &str = "/service/";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    Jwks,
    Grpc,
    /// The AWS query protocol of IAM and STS. The parameters are in the URL or in a form body.
    Query,
    AwsJson,
    Cbor,
    Transit,
    NotFound,
}

impl Route {
    pub(super) fn for_request<B>(request: &Request<B>, has_transit: bool) -> Self {
        let (path, headers) = (request.uri().path(), request.headers());
        match *request.method() {
            _ if path.ends_with(JWKS_PATH) => Self::Jwks,
            _ if is_grpc(headers) => Self::Grpc,
            _ if has_transit && path.starts_with(keystead_transit::PATH_PREFIX) => Self::Transit,
            Method::POST if path.starts_with(CBOR_PATH_PREFIX) => Self::Cbor,
            _ if path != "/" => Self::NotFound,
            Method::GET if has_action(request.uri()) => Self::Query,
            Method::POST if is_form(headers) => Self::Query,
            Method::POST => Self::AwsJson,
            _ => Self::NotFound,
        }
    }
}

pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    has_content_type(headers, "application/grpc")
}

/// Whether the body is a form. Some clients label AWS JSON as a form; `X-Amz-Target` reveals that.
pub(super) fn is_form(headers: &HeaderMap) -> bool {
    has_content_type(headers, "application/x-www-form-urlencoded")
        && !headers.contains_key("x-amz-target")
}

fn has_content_type(headers: &HeaderMap, prefix: &str) -> bool {
    let given = headers.get(http::header::CONTENT_TYPE).map(|value| value.as_bytes());
    given.is_some_and(|given| given.starts_with(prefix.as_bytes()) && given.is_ascii())
}

fn has_action(url: &Uri) -> bool {
    url.query().unwrap_or_default().split('&').any(|pair| pair.starts_with("Action="))
}
