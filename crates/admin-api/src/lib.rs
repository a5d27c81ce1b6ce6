//! The messages of the admin API and its client.
#![forbid(unsafe_code)]

pub mod client;
pub mod first_byte;
mod redacted_debug;

/// The messages, the server and the client, generated from `proto/keystead/admin/v1`.
#[allow(unused_qualifications, clippy::all, clippy::pedantic)]
pub mod proto {
    include!(concat!(env!("OUT_DIR"), "/keystead.admin.v1.rs"));
}
