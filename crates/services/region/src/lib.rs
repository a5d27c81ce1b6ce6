//! One Region on a node: its state, keys and accounts, and the services that requests share.
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no supervisor"))]

pub mod access_key;
pub mod accounts;
pub mod change_record;
pub mod clock;
mod command_details;
pub mod convert;
pub mod credential_uses;
pub mod error;
pub mod faults;
pub mod last_use;
pub mod materials;
pub mod metrics;
pub mod operator_call;
pub mod paging;
pub mod peer_queries;
pub mod peer_status;
pub mod policy_text;
mod propose;
pub mod quotas;
pub mod region;
pub mod security;
pub mod session_cache;
mod shared_iam;
mod signing_keys;
pub mod slow_work;
mod strict_archive;
pub mod throttle;
mod token_digests;
pub mod use_source;
pub mod uses;
pub mod watched;
