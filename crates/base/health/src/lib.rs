//! The list of health conditions, and the findings that report them. This crate does no I/O.
//!
//! To add a condition, give it an entry in `list.rs`, and a probe in the server's `health/probes`.
//! Every view then shows it. Its test calls `see` of `tests/support/health.py`.
//! `scripts/checks/conditions --write` adds it to the manual.
#![forbid(unsafe_code)]

mod answer;
mod condition;
mod finding;
mod journal;
mod list;
mod service;
mod trends;

pub use answer::{Answer, NotAsked, Status};
pub use condition::{Scope, Severity};
pub use finding::{Command, Finding, NOTICE_MS, Place};
pub use journal::{Change, Journal};
pub use list::Condition;
pub use service::ServiceState;
pub use trends::Trends;
