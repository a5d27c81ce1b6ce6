//! The messages, limits and errors of version 1 of AWS's External Key Store (XKS) Proxy API. Nodes
//! are clients of this API, and `keystead xks serve` is a server.

#![forbid(unsafe_code)]

mod error;
mod messages;

pub use error::{ErrorName, ErrorResponse};
pub use messages::*;

/// The service name in the SigV4 credential scope.
pub const SIGV4_SERVICE: &str = "kms-xks-proxy";
/// The base path of the API, after an optional prefix.
pub const BASE_PATH: &str = "/kms/xks/v1";
pub const AES_GCM: &str = "AES_GCM";
pub const AES_256: &str = "AES_256";
pub const SHA_256: &str = "SHA_256";
pub const ENABLED: &str = "ENABLED";
/// The key usages that an external key must have.
pub const REQUIRED_KEY_USAGES: [&str; 2] = ["ENCRYPT", "DECRYPT"];

// Limits, in bytes before base64.
pub const MAX_PAYLOAD_BYTES: usize = 4300;
pub const MAX_AAD_BYTES: usize = 8192;
pub const MAX_METADATA_BYTES: usize = 20;
pub const IV_LENGTHS: [usize; 2] = [12, 16];
/// The maximum size of an HTTP body. Every valid message is smaller.
pub const MAX_BODY_BYTES: usize = 64 * 1024;

/// Returns whether a string is a valid external key id.
pub fn is_key_id(text: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    // The id is a segment of the URI path, where `.` and `..` have a special meaning.
    (1..=128).contains(&text.len()) && text.bytes().all(allowed) && !matches!(text, "." | "..")
}

#[cfg(test)]
mod tests;
