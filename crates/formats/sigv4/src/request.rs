//! The parts of an HTTP request that a signature covers.

use std::sync::OnceLock;

use bytes::Bytes;
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Version};
use keystead_crypto::digest::sha256;

use crate::QuerySignature;

/// A request as it came from the wire.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// Method, as sent.
    pub method: &'a str,
    /// Path, as sent: not decoded.
    pub path: &'a str,
    /// Query string without the `?`, as sent: not decoded. Empty when there is none.
    pub query: &'a str,
    pub headers: &'a HeaderMap,
    /// The `:authority` of an HTTP/2 request. It takes the place of the `host` header.
    pub authority: Option<&'a str>,
    /// The signature in the query string, if the endpoint accepts presigned requests.
    pub presigned: Option<&'a QuerySignature>,
    pub body: &'a [u8],
}

/// A received request that owns its parts, so that it can be verified later.
#[derive(Clone)]
pub struct ReceivedRequest {
    pub head: Parts,
    pub presigned: Option<QuerySignature>,
    body: Bytes,
    body_hash: OnceLock<[u8; 32]>,
}

impl ReceivedRequest {
    pub fn new(head: Parts, body: Bytes) -> Self {
        Self { head, presigned: None, body, body_hash: OnceLock::new() }
    }

    pub fn body(&self) -> &Bytes {
        &self.body
    }

    pub fn set_body(&mut self, body: Bytes) {
        (self.body, self.body_hash) = (body, OnceLock::new());
    }

    /// Returns the SHA-256 of the body. Both the signature and the recognition of retries need it.
    pub fn body_hash(&self) -> [u8; 32] {
        *self.body_hash.get_or_init(|| sha256(&self.body))
    }

    pub fn as_request(&self) -> Request<'_> {
        let Parts { method, uri, version, headers, .. } = &self.head;
        Request {
            method: method.as_str(),
            path: uri.path(),
            query: uri.query().unwrap_or_default(),
            headers,
            authority: uri
                .authority()
                .map(Authority::as_str)
                .filter(|_| *version == Version::HTTP_2),
            presigned: self.presigned.as_ref(),
            body: &self.body,
        }
    }
}

/// Returns the first value of a header, if it is ASCII.
pub fn header_text(headers: &HeaderMap, name: impl http::header::AsHeaderName) -> Option<&str> {
    header_value_text(headers.get(name)?)
}

/// Like `HeaderValue::to_str`, but not byte by byte. No value has a control character except the tab.
#[inline]
pub fn header_value_text(value: &HeaderValue) -> Option<&str> {
    std::str::from_utf8(value.as_bytes()).ok().filter(|text| text.is_ascii())
}
