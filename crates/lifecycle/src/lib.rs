//! The lifecycle of a node: start, seals, membership, backups, recovery and scheduled work.
#![forbid(unsafe_code)]

pub mod archive;
#[cfg(any(feature = "kms-seal", feature = "s3"))]
mod aws_defaults;
pub mod backup;
pub mod backup_copies;
pub mod backup_folder;
mod backup_owner;
pub mod backup_search;
pub mod boot;
pub mod cluster;
mod diverged_state;
pub mod erasure;
pub mod issuer_keys;
pub mod join_credential;
pub mod key_stores;
pub mod maintenance;
pub mod recovery;
pub mod restore_check;
pub mod rewrap;
mod rotation;
pub mod s3;
pub mod salvage;
pub mod scheduled_backups;
pub mod scheduler;
pub mod seals;
