//! The audit trail of one Region on one node: events in CloudTrail's format, and their writer.
//!
//! ```text
//! request ──────────────► AuditTrail ─► writer ─┬─► plain file, sinks   what this node did
//!    └─► Raft log ─► View ────┘                 ├─► log `requests`      the same, for searches
//!                                               └─► log `changes`       the changes of all members
//! ```
#![forbid(unsafe_code)]

mod archived_records;
mod as_text;
mod change;
mod event;
mod gate;
pub mod identity;
mod ids;
mod io_error;
mod json;
mod operator;
mod outputs;
mod parameters;
mod patched_object;
mod plain_file;
mod queue;
mod recent;
mod reserve;
mod sink;
mod strangers;
mod text;
mod trail;
mod writer;

pub use archived_records::ArchivedRecords;
pub use as_text::AsText;
pub use change::{change_line, first_changes, key_event};
pub use event::{Commit, Event, EventType, KMS_SOURCE, SourceAddress, TlsDetails};
pub use gate::Gate;
pub use ids::{event_id, owner_event_id, random_event_id};
pub use operator::Operator;
pub use parameters::Parameters;
pub use plain_file::{Rotation, UNBOUNDED_FILE_WARNING};
pub use recent::RecentEvents;
pub use sink::{LossyStderr, Sink};
pub use text::escape_invisible;
pub use trail::{AuditTrail, NotRecorded, SpaceSettings, TrailOptions};
