//! A client of KMS and STS for the commands and the gateways. It finds its endpoint and credentials
//! as AWS tools do.
#![forbid(unsafe_code)]

mod client;
mod credentials;
pub mod profile;
pub mod sts;
pub mod transport;

pub use client::{Client, now, signed_post};
pub use transport::{ServiceError, error_code, json_string_field};
