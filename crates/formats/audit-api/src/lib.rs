//! The messages with which clients search, follow and verify the audit trail of a cluster. The crate
//! `cloudtrail` answers them, and [`client`] sends them.
#![forbid(unsafe_code)]

pub mod client;
mod filter;
mod messages;
mod person;
mod usage;

use keystead_types::json_operation::JsonService;

pub use filter::Filter;
pub use keystead_audit_store::Caller;
pub use messages::{
    FOURTH_VERSION, Followed, HandOverStep, HandedOver, ListedGap, NEEDS_THIRD_VERSION, Request,
    SEARCH_OPERATION, SECOND_VERSION, Search, Searched, Status, THIRD_VERSION, Wanted,
};
pub use person::{Directory, SelectedPeople};
pub use usage::{Counted, Usage};

/// The part of CloudTrail's API that reads the trail.
pub const SERVICE: JsonService = JsonService {
    target_prefix: "CloudTrail_20131101.",
    signing_name: "cloudtrail",
    event_source: "cloudtrail.amazonaws.com",
};

/// Returns the header `x-amz-target` that sends a [`Request`] with an account's credentials.
pub fn search_target() -> String {
    format!("{}{SEARCH_OPERATION}", SERVICE.target_prefix)
}
