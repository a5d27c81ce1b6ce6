//! The operations of AWS KMS, and the steps that they share.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the crates of this workspace use it")]

pub mod actions;
pub mod call;
pub mod handle;
pub mod import_token;
pub mod managed_keys;
pub mod operations;
pub mod propose;
pub mod published;
pub mod publishing;
mod recipient;
pub mod registry;
mod steps;
