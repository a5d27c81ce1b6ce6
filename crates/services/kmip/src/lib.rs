//! Serves KMIP 1.0 to 1.4, with stored keys as its managed objects. See design decision 14.
//!
//! [`answer`] takes the bytes of one request message, and returns those of the response. The caller has
//! the connection, and knows the client.
#![forbid(unsafe_code)]

mod attributes;
mod bookmarks;
pub mod certificate;
mod fault;
mod fields;
pub mod import;
mod key_block;
mod message;
mod object;
mod operations;

pub use bookmarks::Bookmarks;
pub use fault::Fault;
pub use message::{Answer, MAX_REQUEST_BYTES, answer, refusal, request_length};
pub use object::{Summary, is_object};

/// The value of `RequestContext::protocol`.
pub const PROTOCOL: &str = "kmip";
