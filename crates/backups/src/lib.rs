//! The copies of the state that a node keeps: scheduled backups and the archive.
//!
//! Scheduled backups, their copies and the archive's bases share one loop (`upkeep`) and one rule for
//! what goes (`retention`).
#![forbid(unsafe_code)]

pub mod archive;
pub mod backup_name;
pub mod drill;
mod retention;
mod test_outcome;
mod upkeep;
pub mod destination;
pub mod maintenance;
pub mod restore_check;
pub mod schedule;
pub mod scheduled;
pub mod state_copies;
