//! The audit trail: one event in CloudTrail's format for each request, written before the response.
#![forbid(unsafe_code)]

mod as_text;
mod event;
mod file;
pub mod identity;
mod operator;
mod parameters;
mod recent;
mod sink;
mod trail;

pub use as_text::AsText;
pub use event::{Event, EventType, KMS_SOURCE, SourceAddress, TlsDetails};
pub use operator::Operator;
pub use parameters::Parameters;
pub use recent::RecentEvents;
pub use sink::Sink;
pub use trail::AuditTrail;
