//! The archive: the committed log in places outside the site, with bases to apply it to. ADR 10 has
//! the format.
//!
//! ```text
//! log ─► writer ─► place ─► reader ─► replay ─► state, audit records
//!          ▲         │
//!          └── end ◄─┘      the witness of a starting node
//! ```

mod bases;
mod end;
mod folder;
// The fuzz targets also compile `names`, `replay` and `segment`. Of this crate, these may use only each
// other and the format of backups.
mod names;
mod reader;
mod replay;
mod search;
mod segment;
mod service;
mod settings;
mod status;
#[cfg(test)]
mod tests;
mod writer;

pub use folder::ArchiveFolder;
pub use names::ArchiveId;
pub use reader::{ArchiveReader, DAMAGED, ReadOptions, Restored};
pub use replay::{Finding, Replayed};
pub use search::{choose_archive, find_archives};
pub use service::{follow_strict_setting, run_archive};
pub use settings::{Archive, ArchivePlace, Retention};
pub use status::{PlaceStatus, Work};
pub use writer::write_forever;
