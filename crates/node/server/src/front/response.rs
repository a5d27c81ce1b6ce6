//! What the responses of all protocols share.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use http_body_util::Full;
use keystead_types::RequestId;
use tonic::body::Body;

/// An idle connection keeps the map of its last response, so a larger one is not reused.
const MAX_REUSED_HEADERS: usize = 24;

/// Takes the header map of a request for its response. hyper then uses it for the next request.
pub(super) fn reuse(headers: &mut HeaderMap) -> HeaderMap {
    if headers.capacity().max(headers.len()) > MAX_REUSED_HEADERS {
        return HeaderMap::new();
    }
    headers.clear();
    std::mem::take(headers)
}

/// Adds headers that name the leader and the log index of the View that the request used.
pub(super) fn add_index_and_leader_headers(
    headers: &mut HeaderMap,
    index: Option<u64>,
    leader: Option<String>,
) {
    if let Some(Ok(index)) =
        index.map(|index| HeaderValue::from_str(itoa::Buffer::new().format(index)))
    {
        headers.insert(const { HeaderName::from_static("x-keystead-index") }, index);
    }
    if let Some(leader) = leader.and_then(|leader| HeaderValue::try_from(leader).ok()) {
        headers.insert(const { HeaderName::from_static("x-keystead-leader") }, leader);
    }
}

/// Adds the headers that every response has: no caching, and the request id.
pub(super) fn add_common_headers(response: &mut Response<Body>, request_id: Option<RequestId>) {
    let headers = response.headers_mut();
    let no_cache =
        const { HeaderValue::from_static("no-cache, no-store, must-revalidate, private") };
    headers.insert(header::CACHE_CONTROL, no_cache);
    headers.insert(header::EXPIRES, const { HeaderValue::from_static("0") });
    headers.insert(header::PRAGMA, const { HeaderValue::from_static("no-cache") });
    let id = request_id.and_then(|id| HeaderValue::from_bytes(id.text().as_bytes()).ok());
    if let Some(id) = id {
        headers.insert(const { HeaderName::from_static("x-amzn-requestid") }, id);
    }
}

pub(super) fn full_response(
    status: StatusCode,
    content_type: &'static str,
    body: Bytes,
) -> Response<Body> {
    with_headers(
        status,
        HeaderMap::from_iter([(header::CONTENT_TYPE, HeaderValue::from_static(content_type))]),
        body,
    )
}

pub(super) fn with_headers(status: StatusCode, headers: HeaderMap, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body)));
    (*response.status_mut(), *response.headers_mut()) = (status, headers);
    response
}

pub(super) fn text_response(status: StatusCode, text: &'static str) -> Response<Body> {
    full_response(status, "text/plain; charset=utf-8", Bytes::from_static(text.as_bytes()))
}
