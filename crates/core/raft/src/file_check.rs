//! Checks whether a running node could start again from its files.

use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use keystead_background::{spawn_at_low_priority, spawn_blocking};

use crate::node::Node;

impl Node {
    /// Checks that the database is still in its place, and reads none of its files.
    pub fn check_files_exist(&self) -> BoxFuture<'static, io::Result<()>> {
        let store = Arc::clone(&self.core.store);
        Box::pin(async move { spawn_blocking(move || store.check_files_exist()).await? })
    }

    /// Fails if replication could not read this node's log. A successful [`Self::verify_files`] clears
    /// that failure.
    pub fn check_log_was_readable(&self) -> io::Result<()> {
        match self.core.log.read_failure() {
            Some(reason) => {
                Err(io::Error::other(format!("a read of its log has failed: {reason}")))
            }
            None => Ok(()),
        }
    }

    /// Reads the database from the disk, at a low priority, and compares it with its checksums.
    pub fn verify_files(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let store = Arc::clone(&self.core.store);
            let verified = spawn_at_low_priority(move || store.verify_files()).await?;
            if verified.is_ok() {
                self.core.log.forget_read_failure();
            }
            // A node that stops may have closed the store during the check.
            if self.core.is_stopping() { Ok(()) } else { verified }
        })
    }

    /// Compares the snapshot with its digest, at a low priority. This builds no new snapshot, so that
    /// the operator learns of the faulty disk.
    pub fn has_damaged_snapshot(&self) -> BoxFuture<'static, io::Result<bool>> {
        let snapshots = Arc::clone(&self.core.snapshots);
        Box::pin(spawn_at_low_priority(move || snapshots.is_damaged_now()))
    }
}
