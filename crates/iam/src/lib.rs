//! The operations of AWS IAM and STS, and declared state.
#![forbid(unsafe_code)]

pub mod declared;
mod iam;
mod query_call;
pub mod service;
mod sts;
mod unsupported;
