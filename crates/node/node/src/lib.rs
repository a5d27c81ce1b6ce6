//! Assembles a node from its configuration, runs it and stops it.
#![forbid(unsafe_code)]

pub mod audit;
pub mod config_files;
pub mod declared;
pub mod dev;
pub mod earlier_cluster;
pub mod production;
pub mod remembered_seeds;
pub mod serve;
pub mod setup;
pub mod signals;
