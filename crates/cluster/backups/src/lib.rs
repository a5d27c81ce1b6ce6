//! The copies of the state that a node keeps: scheduled backups and the archive.
//!
//! Scheduled backups, their copies and the archive's bases share one loop (`upkeep`) and one rule for
//! what goes (`retention`).
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no supervisor"))]

pub mod archive;
pub mod backup_name;
pub mod destination;
pub mod drill;
pub mod maintenance;
pub mod restore_check;
mod retention;
pub mod schedule;
pub mod scheduled;
pub mod state_copies;
mod test_outcome;
mod upkeep;
