//! The list of health conditions, and the findings that report them. This crate does no I/O.
//!
//! To add a condition, give it an entry in `list.rs`, and a probe in the server's `health/probes`.
//! Every view then shows it. Its test calls `see` of `tests/support/health.py`.
#![forbid(unsafe_code)]

mod condition;
mod finding;
mod list;

pub use condition::{Scope, Severity};
pub use finding::{Command, Finding, NOTICE_MS, Place};
pub use list::Condition;
