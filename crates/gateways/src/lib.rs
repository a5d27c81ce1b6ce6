//! Servers that translate other protocols into calls to a cluster.
#![forbid(unsafe_code)]

pub mod kubernetes;
pub mod xks;
