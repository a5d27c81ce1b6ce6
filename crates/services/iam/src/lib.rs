//! The operations of AWS IAM and STS. `declared` makes accounts and IAM match a declaration.
#![forbid(unsafe_code)]

pub mod declared;
mod iam;
mod query_call;
pub mod service;
mod sts;
mod unsupported;

pub use sts::CERTIFICATE_SESSION_SECONDS;
