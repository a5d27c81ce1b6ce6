//! Servers that translate other protocols into calls to a cluster.
#![forbid(unsafe_code)]

mod connection;
pub mod kubernetes;
pub mod monitoring;
mod node;
pub mod tang;
pub mod xks;
