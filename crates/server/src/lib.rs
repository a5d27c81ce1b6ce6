//! The listeners of clients and operators, and readiness.
//!
//! A [`Front`] accepts requests in all protocols and passes each to the services of one
//! [`ServedRegion`]. Only [`build_info`] is process-wide: Regions use no global state.
#![forbid(unsafe_code)]

pub mod admin;
pub mod build_info;
mod explain;
mod front;
mod gauges;
mod operations_port;
mod readiness;
mod served_region;

pub use explain::{CorrectedStatement, corrected_statements};
pub use front::{Front, FrontOptions, is_from_page, serve_sealed_until};
pub use operations_port::OperationsPort;
pub use readiness::Readiness;
pub use served_region::{RegionOptions, ServedRegion};
