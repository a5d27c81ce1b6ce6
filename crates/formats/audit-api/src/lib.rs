//! The messages with which clients search, follow and verify the audit trail of a cluster. The crate
//! `cloudtrail` answers them, and [`client`] sends them.
#![forbid(unsafe_code)]

pub mod client;
mod filter;
mod messages;
mod person;
mod usage;

pub use filter::Filter;
pub use keystead_audit_store::Caller;
pub use messages::{
    FOURTH_VERSION, Followed, HandOverStep, HandedOver, ListedGap, NEEDS_THIRD_VERSION, Request,
    SEARCH_OPERATION, SECOND_VERSION, Search, Searched, Status, THIRD_VERSION, Wanted,
};
pub use person::{Directory, SelectedPeople};
pub use usage::{Counted, Usage};

/// What stands before the operation in the header `x-amz-target` of CloudTrail's API.
pub const TARGET_PREFIX: &str = "CloudTrail_20131101.";
