//! Stored keys: data keys that clients keep here, each encrypted under a KMS key. See design decision 14.
//!
//! KMIP and the routes of KV 2 reach them only through a [`Scope`]. It encrypts and decrypts with
//! `Kms::invoke`, and authorises all other requests on the KMS key, too.
#![forbid(unsafe_code)]

pub mod action;
mod cryptography;
mod scope;

pub use cryptography::{Fetched, MAX_SECRET_BYTES, Use};
pub use keystead_state_machine::kv::KV_VERSION_MARK;
pub use scope::{CONTEXT_KEY, EVENT_SOURCE, Scope, Services, Step, update_of};
