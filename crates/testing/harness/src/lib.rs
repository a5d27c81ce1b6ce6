//! For tests only: real nodes in separate processes, well-behaved and misbehaving clients, and the
//! checks that `keystead-harness` runs with them.
//!
//! A check calls `keystead` over the network, as users do, and inspects responses, files, system
//! calls and memory. Each check takes a random seed and reports its measurements.
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "tests need no supervisor")]

pub mod checkers;
pub mod checks;
pub mod client;
pub mod cluster;
pub mod damage;
pub mod grpc;
pub mod history;
pub mod inputs;
pub mod kms;
pub mod mutate;
pub mod node;
pub mod process;
pub mod proxy;
mod query;
pub mod secret_scanner;
pub mod sim;
pub mod strace;
pub mod tls;
