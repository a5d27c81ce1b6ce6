//! The lifecycle of a node: start, seals, membership, new incarnations and scheduled work.
#![forbid(unsafe_code)]

pub mod backup;
pub mod boot;
pub mod cluster;
mod diverged_state;
pub mod erasure;
pub mod excluded_operators;
pub mod issuer_keys;
pub mod join_credential;
pub mod key_stores;
pub mod recovery;
pub mod renewal;
pub mod rewrap;
mod rotation;
pub mod salvage;
pub mod scheduler;
pub mod seals;
