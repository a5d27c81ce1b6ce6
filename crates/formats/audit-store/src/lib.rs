//! The files of the audit trail. A record is one line of JSON; this crate stores, finds and proves
//! lines. It has no async code, and takes the time of day from its callers.
//!
//! ```text
//! Store ─► Log (requests, changes, earlier) ─► Segment ─► records, journal, index
//!   └───► Store (inherited from a former member)
//! ```
//!
//! `docs/audit/audit-verification.md#formats-of-the-trail` specifies the files.
#![forbid(unsafe_code)]

mod alignment;
mod blocks;
mod change_id;
mod coverage;
mod drop_note;
mod evidence;
mod extent;
mod files;
mod gap;
mod import;
mod index;
mod integrity;
mod invisible;
mod journal;
mod leaf;
mod lines;
mod log;
mod log_file;
mod merkle;
mod note;
mod packed;
mod proof;
mod query;
mod record;
mod retention;
mod runs;
mod search;
mod segment;
mod store;
mod tally;
mod verify;

pub use blocks::Span;
pub use change_id::ChangeId;
pub use coverage::{AnchoredTree, FILES_MISSING, HeldTree, Holdings, Missing};
pub use extent::{Extent, ExtentKind};
pub use gap::{Acknowledgement, Gap};
pub use invisible::escape_invisible;
pub use leaf::Leaf;
pub use lines::LineSource;
pub use log::{Log, LogName, Position};
pub use log_file::log_file_to_lines;
pub use note::{Checkpoint, Signer, Verifier};
pub use proof::Proof;
pub use query::{Cursor, Found, Page, Query};
pub use record::credentials::{ACCESS_KEY_TYPE, short_fingerprint};
pub use record::latest::latest_of_each_caller;
pub use record::{Field, Record, Term, is_of_earlier_release, last_change, split_lines};
pub use retention::{DropReason, Dropped, Retention};
pub use runs::{DISORDER_SECONDS, Run, Runs};
pub use search::{Redaction, Search};
pub use store::{
    Anchor, ChangeLines, ClusterStage, DeliveredRecords, Deliveries, Incident, Round, SpaceToFree,
    Store, TrailFile,
};
pub use tally::{Caller, Count, DAY_SECONDS, Tally, used_keys};
pub use verify::{Adopted, Finding, FindingKind, Progress, Report};
