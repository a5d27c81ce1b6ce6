//! The archive: the committed log in places outside the site, with bases to apply it to. Design decision 10 has
//! the format.
//!
//! ```text
//! log ─► node ─► place ─► reader ─► replay ─► state, audit records
//!         ▲        │
//!         └────────┘      the end, and other histories
//! ```
//!
//! The fuzz targets also compile `claims`, `contents`, `histories`, `names`, `replay`, `replayed` and
//! `segment`. These may use only each other and the format of backups.

mod claims;
mod conflict;
mod contents;
mod folder;
mod histories;
mod listing;
mod names;
mod node;
mod reader;
#[cfg(test)]
mod reader_tests;
mod reading;
mod replay;
mod replayed;
mod roll_call;
mod search;
mod segment;
mod settings;
mod status;
#[cfg(test)]
mod tests;

pub use conflict::{ConflictKind, HistoryConflict};
pub use folder::ArchiveFolder;
pub use names::{ArchiveId, SegmentName};
pub use node::{answer_roll_calls, follow_strict_setting, spawn_archive, write_forever};
pub use reader::{ArchiveReader, ArchiveTestError};
pub use reading::{ReadOptions, Restored, drop_superseded};
pub use replayed::{Finding, Replayed, Stop};
pub use roll_call::RollCall;
pub use search::{find_archive, find_archives, stray_links};
pub use settings::{Archive, ArchivePlace, Retention};
pub use status::PlaceStatus;
