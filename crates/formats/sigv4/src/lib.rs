//! AWS Signature Version 4, in headers and in query strings: signs and verifies requests.
//!
//! This crate does no I/O and reads no clock: the caller passes the time, Regions and services. The
//! work is bounded by the length of the request: every header is canonicalised at most once.
//! Errors are reported in the order of these steps:
//!
//! 1. [`parse`]: a missing or malformed `Authorization` header or date;
//! 2. [`Authorization::check`]: Region, service, scope date, clock skew, session token presence;
//! 3. the caller's lookup of the secret: [`Rejection::InvalidToken`] if it is unknown;
//! 4. [`verify`]: unsigned headers, the body's hash, the signature.
#![forbid(unsafe_code)]

mod authorization;
mod canonical;
mod date;
mod key;
mod presigned;
mod rejection;
mod repeated_start;
mod request;
mod sign;
mod verify;

pub use authorization::{Authorization, parse, scoped_region, scoped_service};
pub use canonical::{PathRule, canonical_request, string_to_sign};
pub use date::AmzDate;
pub use key::SigningKey;
pub use presigned::QuerySignature;
pub use rejection::{AbsentHeader, ErrorCodes, Rejection};
pub use request::{ReceivedRequest, Request, header_text, header_value_text};
pub use sign::{Credentials, SignError, sign};
pub use verify::{CONTENT_HASH_HEADER, verify, verify_forwarded, verify_received};

/// The algorithm's name, first word of the `Authorization` header and of the string to sign.
pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// Last part of every credential scope.
pub const SCOPE_TERMINATOR: &str = "aws4_request";
/// The maximum difference between a request's date and the verifier's clock, in seconds.
pub const MAX_SKEW_SECONDS: i64 = 5 * 60;

/// The credential scope and the path rule that a signature must use.
#[derive(Debug, Clone, Copy)]
pub struct ExpectedScope<'a> {
    pub regions: &'a [&'a str],
    /// The signing names of the accepted services, such as `kms`.
    pub services: &'a [&'a str],
    /// How the signer canonicalised the URI path.
    pub path_rule: PathRule,
}

impl<'a> ExpectedScope<'a> {
    /// Accepts these Regions and services, with the normalised path that all services but S3 use.
    pub fn new(regions: &'a [&'a str], services: &'a [&'a str]) -> Self {
        Self { regions, services, path_rule: PathRule::Normalized }
    }
}
