//! The reasons why authentication fails, with AWS's messages.

use crate::SCOPE_TERMINATOR;
use keystead_api::query::FaultCode;
use keystead_api::{Error, ErrorCode};
use thiserror::Error;

/// The maximum number of signed headers, which is more than any client sends.
pub(crate) const MAX_SIGNED_HEADERS: usize = 100;
/// The maximum number of characters of client input that an error quotes.
const MAX_QUOTED_CHARS: usize = 256;

/// Why a request's signature is rejected. The `Display` text is sent to the client.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Rejection {
    /// No `Authorization` header.
    #[error("Missing Authentication Token")]
    MissingAuthentication,
    #[error("The request is signed in the Authorization header and in the query string.")]
    SignedTwice,
    #[error(
        "AWS query-string parameters must include '{0}'. Re-examine the query-string parameters."
    )]
    MissingQueryParameter(&'static str),
    #[error("Presigned requests are not supported. Sign the request with an Authorization header.")]
    Presigned,
    #[error("The '{0}' header must be present only once.")]
    RepeatedHeader(&'static str),
    #[error("The '{0}' header is too long or not printable ASCII.")]
    UnreadableHeader(&'static str),
    /// Another authorisation scheme or signature version.
    #[error("Unsupported AWS 'algorithm': '{0}'.")]
    UnsupportedAlgorithm(String),
    #[error(
        "Unsupported AWS 'algorithm': 'AWS4-ECDSA-P256-SHA256'. Keystead does not have SigV4a: set \
         AWS_AUTH_SCHEME_PREFERENCE=sigv4, or auth_scheme_preference = sigv4 in the profile."
    )]
    SigV4a,
    /// The `Authorization` header is one word. The error does not quote it: it may be a secret.
    #[error("Authorization header must be an algorithm, a space, and key=value pairs.")]
    NoAlgorithm,
    /// A part of the header lacks `=`. The error does not quote the header: it has the signature.
    #[error("Invalid key=value pair (missing equal-sign) in Authorization header.")]
    NotKeyValue,
    #[error("Authorization header has a repeated or unknown parameter: '{0}'.")]
    UnexpectedParameter(String),
    /// The date or `Authorization` parameters are missing. Holds one sentence per missing part.
    #[error("{}", .0.join(" "))]
    MissingParts(Vec<&'static str>),
    /// The credential does not have five parts. The error does not quote it, because the client may
    /// have sent its secret access key, which can contain slashes, as the access key id.
    #[error(
        "Credential must have exactly 5 slash-delimited elements, e.g. \
         keyid/date/region/service/term. Check that the access key id is not the secret access key."
    )]
    MalformedCredential,
    #[error(
        "SignedHeaders must be at most {limit} header names, in lower case, sorted, each once.",
        limit = MAX_SIGNED_HEADERS
    )]
    MalformedSignedHeaders,
    #[error(
        "Date must be in ISO-8601 'basic format'. Got '{0}'. \
         See http://en.wikipedia.org/wiki/ISO_8601"
    )]
    MalformedDate(String),
    /// The last part of the scope is not `aws4_request`.
    #[error("Credential should be scoped with a valid terminator: '{SCOPE_TERMINATOR}'.")]
    WrongTerminator,
    /// The scope names a Region that this node does not serve.
    #[error("Credential should be scoped to a valid region.")]
    WrongRegion,
    /// The scope names another service. Holds the accepted services.
    #[error("Credential should be scoped to correct service: '{}'.", .0.join("' or '"))]
    WrongService(Vec<String>),
    /// The scope's day differs from the request's date.
    #[error(
        "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date from \
         HTTP: '{scope_day}' != '{request_day}', from '{request_time}'."
    )]
    WrongScopeDate { scope_day: String, request_day: String, request_time: String },
    /// The signature is too old. The three dates are in ISO 8601 basic form.
    #[error("Signature expired: {signed_at} is now earlier than {limit} ({now} - {})", format_duration(*.ttl_seconds))]
    Expired {
        signed_at: String,
        /// The earliest accepted date.
        limit: String,
        /// The verifier's clock.
        now: String,
        ttl_seconds: i64,
    },
    /// The signature is dated in the future. The three dates are in ISO 8601 basic form.
    #[error("Signature not yet current: {signed_at} is still later than {limit} ({now} + 5 min.)")]
    NotYetCurrent {
        signed_at: String,
        /// The latest accepted date.
        limit: String,
        /// The verifier's clock.
        now: String,
    },
    /// An unknown access key, or a session token that does not belong to the key.
    #[error("The security token included in the request is invalid.")]
    InvalidToken,
    #[error("The security token included in the request is expired")]
    ExpiredToken,
    #[error("'Host' or ':authority' must be a 'SignedHeader' in the AWS Authorization.")]
    HostNotSigned,
    #[error("'{0}' must be a 'SignedHeader' in the AWS Authorization.")]
    HeaderNotSigned(String),
    #[error("'{0}' is a 'SignedHeader' in the AWS Authorization but not in the request.")]
    SignedHeaderAbsent(String),
    /// `UNSIGNED-PAYLOAD` or a chunked signature.
    #[error("Unsigned and streaming payloads are not supported. Sign the whole body.")]
    PayloadNotSigned,
    #[error("The provided 'x-amz-content-sha256' header does not match what was computed.")]
    ContentHashMismatch,
    /// The secret is wrong, or the request was changed after signing.
    #[error(
        "The request signature we calculated does not match the signature you provided. Check \
         your AWS Secret Access Key and signing method. Consult the service documentation for \
         details."
    )]
    SignatureMismatch,
}

/// The error codes of one rejection: one for AWS JSON, and one for the query protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ErrorCodes {
    /// The code for AWS JSON. Its HTTP status is always 400.
    pub json: &'static str,
    pub query: &'static str,
    pub query_status: u16,
}

impl Rejection {
    pub(crate) fn of_algorithm(algorithm: &str) -> Self {
        match algorithm {
            "AWS4-ECDSA-P256-SHA256" => Self::SigV4a,
            _ => Self::UnsupportedAlgorithm(truncate_for_error(algorithm)),
        }
    }

    /// Whether this happens to tests that were written for an emulator, which checks no signature.
    pub fn is_usual_in_test_suites(&self) -> bool {
        matches!(
            self,
            Self::InvalidToken
                | Self::SignatureMismatch
                | Self::WrongRegion
                | Self::Expired { .. }
                | Self::NotYetCurrent { .. }
                | Self::HeaderNotSigned(_)
        )
    }

    pub fn protocol_codes(&self) -> ErrorCodes {
        let (code, fault) = (self.code(), FaultCode::from(self.code()));
        ErrorCodes { json: code.as_str(), query: fault.as_str(), query_status: fault.http_status() }
    }

    /// Returns the AWS JSON error code, from which the query protocol's code is derived.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::MissingAuthentication => ErrorCode::MissingAuthenticationTokenException,
            Self::Presigned
            | Self::SignedTwice
            | Self::MissingQueryParameter(_)
            | Self::RepeatedHeader(_)
            | Self::UnreadableHeader(_)
            | Self::UnsupportedAlgorithm(_)
            | Self::SigV4a
            | Self::NoAlgorithm
            | Self::NotKeyValue
            | Self::UnexpectedParameter(_)
            | Self::MissingParts(_)
            | Self::MalformedCredential
            | Self::MalformedSignedHeaders
            | Self::MalformedDate(_) => ErrorCode::IncompleteSignatureException,
            Self::WrongTerminator
            | Self::WrongRegion
            | Self::WrongService(_)
            | Self::WrongScopeDate { .. }
            | Self::Expired { .. }
            | Self::NotYetCurrent { .. }
            | Self::HostNotSigned
            | Self::HeaderNotSigned(_)
            | Self::SignedHeaderAbsent(_)
            | Self::PayloadNotSigned
            | Self::ContentHashMismatch
            | Self::SignatureMismatch => ErrorCode::InvalidSignatureException,
            Self::InvalidToken => ErrorCode::UnrecognizedClientException,
            Self::ExpiredToken => ErrorCode::ExpiredTokenException,
        }
    }
}

impl From<Rejection> for Error {
    fn from(rejection: Rejection) -> Self {
        Self::new(rejection.code(), rejection.to_string())
    }
}

/// A header that should be part of the signature is not in the request.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the request has no '{0}' header")]
pub struct AbsentHeader(pub String);

impl From<AbsentHeader> for Rejection {
    fn from(AbsentHeader(name): AbsentHeader) -> Self {
        Self::SignedHeaderAbsent(truncate_for_error(&name))
    }
}

/// Formats a duration as AWS does.
fn format_duration(seconds: i64) -> String {
    if seconds % 60 == 0 { format!("{} min.", seconds / 60) } else { format!("{seconds} sec.") }
}

/// Truncates client input for an error message. The input is always ASCII.
pub(crate) fn truncate_for_error(text: &str) -> String {
    text.chars().take(MAX_QUOTED_CHARS).collect()
}
