//! Copies backups to a directory, which may be mounted from another machine.
//!
//! The directory is never created, so that an unmounted disk is noticed.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use keystead_types::NodeId;

/// Copies a file atomically: it gets its final name only when it is complete and synced.
pub(super) fn copy_atomically(from: &Path, path: &Path, node: NodeId) -> io::Result<()> {
    // Use the node id in the temporary name: several members may copy the same backup here.
    let draft = path.with_extension(format!("{node}.part"));
    let copied = fs::copy(from, &draft)
        .and_then(|_| File::open(&draft)?.sync_all())
        .and_then(|()| fs::rename(&draft, path));
    if copied.is_err() {
        // Remove the partial copy, so that it does not keep the disk full.
        drop(fs::remove_file(&draft));
    }
    copied?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}
