//! The files of the audit trail. A record is one line of JSON; this crate stores, finds and proves
//! lines. It has no async code, and takes the time of day from its callers.
//!
//! ```text
//! Store ─► Log (requests, changes, earlier) ─► Segment ─► records, journal, index
//! ```
//!
//! `docs/audit-formats.md` specifies the files.
#![forbid(unsafe_code)]

mod alignment;
mod blocks;
mod files;
mod import;
mod index;
mod journal;
mod lines;
mod log;
mod merkle;
mod note;
mod packed;
mod proof;
mod query;
mod record;
mod retention;
mod search;
mod segment;
mod store;
mod verify;

pub use files::replace_file;
pub use journal::ChangeId;
pub use lines::LineSource;
pub use log::{Log, LogName, Position};
pub use note::{Checkpoint, Signer, Verifier};
pub use proof::Proof;
pub use query::{Cursor, Found, Gap, Page, Query};
pub use record::{Field, Record, Term, is_of_earlier_release, last_change, split_lines};
pub use retention::{DropReason, Dropped, Retention};
pub use search::{Redaction, Search};
pub use store::{Anchor, Store};
pub use verify::{Finding, FindingKind, Progress, Report};
