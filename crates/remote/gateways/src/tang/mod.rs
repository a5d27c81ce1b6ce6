//! A Tang server for Clevis, with which machines unlock their disks.
//!
//! Its callers are anonymous, so it runs in its own process as an ordinary client of the cluster.
//! It holds neither key material nor state. `contributing/decisions.md#15-tang-is-a-gateway` has the design.

mod api;
mod cluster;
pub mod jose;
mod rate_limit;
mod refusal;
mod route;
mod service;

pub use cluster::Cluster;
pub use rate_limit::RateLimit;
pub use service::TangService;
