//! The messages of the admin API and its client.
#![forbid(unsafe_code)]

pub mod client;
pub mod first_byte;
mod redacted_debug;

/// An operator's certificate that has this URI beside its name is a reader's. Releases up to 0.4.0
/// refuse a certificate with two names, so none of them takes a reader for an operator.
pub const READER_URI: &str = "urn:keystead:reader";

/// The messages, the server and the client, generated from `proto/keystead/admin/v1`.
#[allow(unused_qualifications, clippy::all, clippy::pedantic)]
pub mod proto {
    include!(concat!(env!("OUT_DIR"), "/keystead.admin.v1.rs"));
}

#[cfg(test)]
mod tests;
