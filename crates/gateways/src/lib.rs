//! Servers that translate other protocols into calls to a cluster.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the crates of this workspace use it")]

pub mod kubernetes;
pub mod xks;
