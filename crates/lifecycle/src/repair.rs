//! Repairs a member whose state has diverged, and keeps that state as a backup.
//!
//! The member may hold the only copy of a key that it acknowledged before the difference was found.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use keystead_raft::{RepairError, Repaired};
use keystead_region::region::RegionServer;
use keystead_types::NodeId;

use crate::backup;

/// The names of these backups in the data directory begin with it.
pub(crate) const KEPT: &str = "before-repair";

/// Why a node was not repaired.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// Its own state could not be kept.
    #[error("cannot write {0}, which keeps the present state: {1}; nothing was changed")]
    Keep(PathBuf, io::Error),
    /// The other state could not be taken.
    #[error(transparent)]
    Repair(#[from] RepairError),
}

/// Gives this node the state of `source`, or of the majority. Also returns the backup of its former state,
/// if it has a data directory.
///
/// # Errors
/// See [`Failure`].
pub fn repair(
    server: Arc<RegionServer>,
    source: Option<NodeId>,
) -> BoxFuture<'static, Result<(Repaired, Option<PathBuf>), Failure>> {
    Box::pin(async move {
        let fetched = server.node().fetch_state(source).await?;
        let keeping = Arc::clone(&server);
        let kept = tokio::task::spawn_blocking(move || keep(&keeping)).await;
        let kept = kept.map_err(|error| RepairError::from(io::Error::other(error)))??;
        let repaired = server.node().replace_state(fetched).await?;
        server.forget_lost_material(&server.view());
        Ok((repaired, kept))
    })
}

fn keep(server: &RegionServer) -> Result<Option<PathBuf>, Failure> {
    let Some(folder) = &server.folder else { return Ok(None) };
    let view = server.view();
    // With the digest in the name, a second repair at the same index cannot overwrite the first state.
    let digest = view.digest().to_string();
    let path = folder.join(format!("{KEPT}-{}-{}.backup", view.applied(), &digest[..8]));
    let draft = path.with_added_extension("part");
    let write = |draft: &Path| {
        let mut options = File::options();
        let file = options.write(true).create(true).truncate(true).mode(0o600).open(draft)?;
        backup::write(&view, server.node().status().term, server.keyring(), &file)?;
        file.sync_all()?;
        fs::rename(draft, &path)?;
        File::open(folder)?.sync_all()
    };
    if let Err(error) = write(&draft) {
        // Its name says that it is incomplete, if it cannot be removed.
        let _ = fs::remove_file(&draft);
        return Err(Failure::Keep(path, error));
    }
    Ok(Some(path))
}
