//! AWS Signature Version 4, in headers and in query strings: parsing, and the canonical form of a request.
//!
//! This module has no I/O, clock or secrets. The caller supplies the time, the Regions and the
//! services, and computes the signature. The work is bounded by the length of the request: every
//! header is canonicalised at most once.

mod authorization;
mod canonical;
mod date;
mod presigned;
mod rejection;

use http::HeaderMap;

pub use authorization::{Authorization, parse, scoped_region, scoped_service};
pub use canonical::{AbsentHeader, PathRule, canonical_request, string_to_sign};
pub use date::AmzDate;
pub use presigned::Presigned;
pub use rejection::{Codes, Rejection};

/// The algorithm's name, first word of the `Authorization` header and of the string to sign.
pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// Last part of every credential scope.
pub const TERMINATOR: &str = "aws4_request";
/// The maximum difference between a request's date and the verifier's clock, in seconds.
pub const MAX_SKEW_SECONDS: i64 = 5 * 60;

/// A request as it came from the wire.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// Method, as sent.
    pub method: &'a str,
    /// Path, as sent: not decoded.
    pub path: &'a str,
    /// Query string without the `?`, as sent: not decoded. Empty when there is none.
    pub query: &'a str,
    /// All headers.
    pub headers: &'a HeaderMap,
    /// The `:authority` of an HTTP/2 request, which replaces `host`.
    pub authority: Option<&'a str>,
    /// The signature in the query string, if the endpoint accepts presigned requests.
    pub presigned: Option<&'a Presigned>,
    /// The whole body.
    pub body: &'a [u8],
}

/// The credential scope and the path rule that a signature must use.
#[derive(Debug, Clone, Copy)]
pub struct ExpectedScope<'a> {
    /// The accepted Regions.
    pub regions: &'a [&'a str],
    /// The signing names of the accepted services, such as `kms`.
    pub services: &'a [&'a str],
    /// How the signer treated the path.
    pub path: PathRule,
}

impl<'a> ExpectedScope<'a> {
    /// Accepts these Regions and services, with the normalised path that all services but S3 use.
    pub fn new(regions: &'a [&'a str], services: &'a [&'a str]) -> Self {
        Self { regions, services, path: PathRule::Normalized }
    }
}
