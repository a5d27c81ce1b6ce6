//! The audit trail of a whole cluster: searches over all members, anchors, CloudTrail's API, and
//! delivery to S3. The trail of one node is in the crates `audit` and `audit-store`.
#![forbid(unsafe_code)]

mod account_view;
mod anchoring;
mod api;
mod cluster;
mod delivery;
mod filter;
mod keys;
mod member;
mod release;
mod service;
mod upkeep;

pub use api::operation_of_target;
pub use service::{CloudTrail, DeliveryOptions};
