//! Selects the protocol that serves a request.

use http::request::Parts;
use http::{HeaderMap, Method};

use super::request::header_text;

pub(super) const JWKS_PATH: &str = "/.well-known/jwks.json";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    Jwks,
    Grpc,
    /// The AWS query protocol of IAM and STS. The parameters are in the URL or in a form body.
    Query,
    AwsJson,
    NotFound,
}

/// A predicate, and the route for the requests that match it.
type Rule = (fn(&Parts) -> bool, Route);

/// The first rule that matches decides.
const RULES: [Rule; 6] = [
    (|head| head.uri.path().ends_with(JWKS_PATH), Route::Jwks),
    (|head| is_grpc(&head.headers), Route::Grpc),
    (|head| head.uri.path() != "/", Route::NotFound),
    (|head| head.method == Method::GET && has_action_in_url(head), Route::Query),
    (|head| head.method != Method::POST, Route::NotFound),
    (|head| is_form(&head.headers), Route::Query),
];

impl Route {
    pub(super) fn for_request(head: &Parts) -> Self {
        RULES.iter().find(|(matches, _)| matches(head)).map_or(Self::AwsJson, |(_, route)| *route)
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
    header_text(headers, http::header::CONTENT_TYPE).is_some_and(|given| given.starts_with(prefix))
}

fn has_action_in_url(head: &Parts) -> bool {
    head.uri.query().unwrap_or_default().split('&').any(|pair| pair.starts_with("Action="))
}
