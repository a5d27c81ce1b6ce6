//! Copies in a folder, such as one of another machine.
//!
//! The folder itself is never created: a disk that is not mounted must not be mistaken for it.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use keystead_types::NodeId;

/// Copies a file. It has its name only once it is whole and on disk.
pub(super) fn put(from: &Path, path: &Path, node: NodeId) -> io::Result<()> {
    // Members that share `backup.folder` copy the same backup.
    let draft = path.with_extension(format!("{node}.part"));
    let copied = fs::copy(from, &draft)
        .and_then(|_| File::open(&draft)?.sync_all())
        .and_then(|()| fs::rename(&draft, path));
    if copied.is_err() {
        // Else a full disk stays full.
        drop(fs::remove_file(&draft));
    }
    copied?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}
