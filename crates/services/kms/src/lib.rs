//! The operations of AWS KMS, and the steps that they share.
#![forbid(unsafe_code)]

pub mod actions;
pub mod call;
mod days_without_use;
pub mod import_token;
mod invoke;
pub mod managed_keys;
pub mod operations;
pub mod propose;
pub mod published_keys;
pub mod publishing;
mod recipient;
pub mod registry;
pub mod rehearsal;
mod request_steps;
mod service;
pub mod tagging;
pub mod tang;

pub use invoke::Input;
pub use service::{Kms, KmsOptions};
