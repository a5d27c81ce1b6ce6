//! Backups: the whole state of a Region at one log index, encrypted.

// The fuzz targets also compile `format.rs`, so it must not use the rest of this crate.
mod format;
mod stream;
#[cfg(test)]
mod tests;

pub use format::{Backup, BackupError, BackupInfo, proto, write};
pub use stream::stream;
pub(crate) use stream::stream_output;
