//! The copies of the state that a node keeps: scheduled backups and the archive.
#![forbid(unsafe_code)]

pub mod archive;
pub mod backup_copies;
pub mod backup_folder;
mod backup_owner;
pub mod backup_search;
pub mod destination;
pub mod maintenance;
pub mod restore_check;
pub mod schedule;
pub mod scheduled_backups;
pub mod state_copies;
