//! The audit trail of a whole cluster: searches over all members and their coverage, usage counts, anchors,
//! handovers, CloudTrail's API, and delivery to S3.
//! The trail of one node is in the crates `audit` and `audit-store`.
#![forbid(unsafe_code)]

mod account_view;
mod acknowledgements;
mod anchoring;
mod api;
mod change_copies;
mod cluster;
mod counter;
mod counting;
mod coverage;
mod delivered;
mod delivery;
mod filter;
mod gap_list;
mod handover;
mod incidents;
mod keys;
mod last_uses;
mod member;
mod questions;
mod recorded_uses;
mod release;
mod search;
mod service;
mod space;
mod unreported_uses;
mod upkeep;
mod uploads;
mod usage;

pub use api::{OPERATIONS, operation_of_target, output_schema};
pub use service::{CloudTrail, DeliveryOptions};
pub use space::{Shortage, ShortageKind};
