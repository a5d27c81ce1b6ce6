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

    /// Reads the database and the snapshot from the disk, at a low priority, and compares them with
    /// their checksums. A damaged snapshot is no error, because the node builds a new one.
    pub fn verify_files(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let core = &self.core;
            let store = Arc::clone(&core.store);
            let verified = spawn_at_low_priority(move || store.verify_files()).await?;
            if core.is_stopping() {
                // The store may have been closed during the check.
                return Ok(());
            }
            verified?;

            let snapshots = Arc::clone(&core.snapshots);
            let is_damaged = spawn_at_low_priority(move || snapshots.is_damaged_now()).await?;
            // A failure to write the snapshot would stop the node.
            if is_damaged && !core.disk.is_full(core.clock.monotonic()) {
                // This fails only if the node has stopped.
                let _ = core.raft.trigger().snapshot().await;
            }
            Ok(())
        })
    }
}
