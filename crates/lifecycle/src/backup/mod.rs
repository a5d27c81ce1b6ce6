//! Backups: the whole state of a Region at one log index, encrypted.

mod destination;
// The fuzz targets also compile `format.rs`, so it must not use the rest of this crate.
mod format;
mod schedule;
mod stream;
#[cfg(test)]
mod tests;

pub use destination::{
    CopyDestination, CopyListing, CopyStatus, S3Location, is_dated_ahead, parse_creation_time,
};
pub use format::{Backup, BackupError, BackupInfo, proto, write};
pub use schedule::{SAMPLES_EXTENSION, Schedule};
pub use stream::stream;
