//! Assembles a node from its configuration, runs it and stops it.
#![forbid(unsafe_code)]

mod admin_listeners;
pub mod audit;
mod damaged_database;
pub mod declared;
pub mod dev;
pub mod earlier_cluster;
pub mod production;
pub mod remembered_seeds;
mod renewals;
pub mod serve;
pub mod setup;
pub mod signals;
mod start;
