//! Replaces the state in a data directory, and keeps the old one beside it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keystead_crypto::random;
use keystead_crypto::seal::Seal;
use keystead_raft::traits::Store;
use keystead_raft::{Member, NodeMetadata, RocksStore, offline};
use keystead_region::clock;
use keystead_types::{Incarnation, KeyId, NodeId, lower_hex};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use super::error::RecoveryError;
use super::incarnation::{Beginning, NewIdentity};
use super::source::RecoverySource;
use crate::boot::{DATABASE_DIR, SNAPSHOTS_DIR};
use crate::cluster::IDENTITY_DIR;
use crate::diverged_state;

/// The prefix of a directory name. Recovery builds the new store in that directory and then swaps
/// the two stores, so the directory ends up with the old store.
const OLD_DATA_DIR_PREFIX: &str = "before-recovery";
/// Begins with `OLD_DATA_DIR_PREFIX`, so that recovery and erasure know these directories too.
const DAMAGED_DATA_DIR_PREFIX: &str = "before-recovery-damaged-database";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveredNode {
    /// The id of the cluster's only node.
    pub node: NodeId,
    pub incarnation: Incarnation,
    pub salvaged_keys: Vec<KeyId>,
    /// The directory that keeps the data from before the recovery, if there was any.
    pub old_data_dir: Option<PathBuf>,
    /// What the operator must do, because a step after the swap of the stores has failed.
    pub left_to_do: Option<String>,
}

impl RecoverySource {
    /// Formats a data directory for the only node of a new incarnation. The earlier data in that
    /// directory is moved aside.
    ///
    /// # Errors
    /// See [`RecoveryError`]. An error leaves `folder` unchanged.
    pub fn recover_into(
        mut self,
        folder: &Path,
        member: Member,
        seals: &[Seal],
        beginning: Beginning,
    ) -> Result<RecoveredNode, RecoveryError> {
        let incarnation = Incarnation(u64::from_be_bytes(random::bytes()?).max(1));
        let node = NodeId(u64::from_be_bytes(random::bytes()?));
        let new = NewIdentity { incarnation, node, now: clock::now() };
        let salvaged_keys = self.begin_incarnation(new, seals, beginning)?;
        let aside = folder.join(format!("{OLD_DATA_DIR_PREFIX}-{incarnation}"));
        if let Err(error) = self.replace_store(folder, &aside, node, member) {
            // Without the old snapshots, `aside` has only the new store, so it is safe to remove.
            let undone = move_if_present(SNAPSHOTS_DIR, &aside, folder);
            if let Err(error) = undone.and_then(|()| fs::remove_dir_all(&aside)) {
                tracing::warn!(%error, path = %aside.display(), "what was begun stays behind");
            }
            return Err(error);
        }
        let left_to_do = finish_setting_aside(folder, &aside).err().map(|error| {
            format!(
                "The recovery has taken effect, but its last step failed: {error}. Move {} into {}, \
                 and run `sync`.",
                folder.join(IDENTITY_DIR).display(),
                aside.display()
            )
        });
        // This removes only an empty directory.
        let old_data_dir = fs::remove_dir(&aside).is_err().then_some(aside);
        Ok(RecoveredNode { node, incarnation, salvaged_keys, old_data_dir, left_to_do })
    }

    fn replace_store(
        &self,
        folder: &Path,
        aside: &Path,
        node: NodeId,
        member: Member,
    ) -> Result<(), RecoveryError> {
        let draft = aside.join(DATABASE_DIR);
        fs::create_dir_all(&draft)?;
        let store = RocksStore::open(&draft)?;
        self.write_to(&store, node, member)?;
        store.close()?;
        drop(store);
        // The snapshots go first. They may be of a longer history, and would then replace the new state.
        move_if_present(SNAPSHOTS_DIR, folder, aside)?;
        Ok(swap_stores(&draft, &folder.join(DATABASE_DIR))?)
    }
}

/// Moves the state and the certificate of a stopped node into a new directory inside `folder`, and returns
/// that. The node can then join as a new member.
pub fn set_aside(folder: &Path) -> Result<PathBuf, RecoveryError> {
    set_aside_as(OLD_DATA_DIR_PREFIX, folder)
}

/// Like [`set_aside`], for a node that heals. After a power cut before the database has moved, the
/// node finds the damage again. After a later one, it has no state and joins.
pub fn set_damaged_data_aside(folder: &Path) -> Result<PathBuf, RecoveryError> {
    set_aside_as(DAMAGED_DATA_DIR_PREFIX, folder)
}

/// Lists the directories that [`set_damaged_data_aside`] has made.
pub fn damaged_data(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = leftover_data(folder)?;
    found.retain(|path| {
        path.file_name().unwrap_or_default().to_string_lossy().starts_with(DAMAGED_DATA_DIR_PREFIX)
    });
    found.sort();
    Ok(found)
}

fn set_aside_as(prefix: &str, folder: &Path) -> Result<PathBuf, RecoveryError> {
    let aside = folder.join(format!("{prefix}-{}", lower_hex(&random::bytes::<8>()?)));
    fs::create_dir(&aside)?;
    File::open(folder)?.sync_all()?;
    // The snapshots go first, because a new member would install one that is left.
    move_if_present(SNAPSHOTS_DIR, folder, &aside)?;
    move_if_present(DATABASE_DIR, folder, &aside)?;
    finish_setting_aside(folder, &aside)?;
    Ok(aside)
}

fn finish_setting_aside(folder: &Path, aside: &Path) -> io::Result<()> {
    move_if_present(IDENTITY_DIR, folder, aside)?;
    File::open(aside)?.sync_all()?;
    File::open(folder)?.sync_all()
}

fn move_if_present(name: &str, from: &Path, to: &Path) -> io::Result<()> {
    if from.join(name).try_exists()? {
        fs::rename(from.join(name), to.join(name))?;
        File::open(to)?.sync_all()?;
        File::open(from)?.sync_all()?;
    }
    Ok(())
}

/// Reads who a stopped node is and what it has recorded against its own state, and changes nothing.
/// Returns `None` if the directory belongs to no cluster.
pub fn inspect(folder: &Path) -> Result<Option<(NodeMetadata, offline::Doubts)>, RecoveryError> {
    let database = folder.join(DATABASE_DIR);
    if !database.try_exists()? {
        return Ok(None);
    }
    let store: Arc<dyn Store> = Arc::new(RocksStore::open_read_only(&database)?);
    let Some(node) = NodeMetadata::read(&*store)? else { return Ok(None) };
    Ok(Some((node, offline::Doubts::read(&store)?)))
}

/// Whether a directory has the new store of a recovery that was killed before the swap. No node ever ran on it.
pub fn is_unfinished_recovery(folder: &Path) -> bool {
    let Ok(Some((node, _))) = inspect(folder) else { return false };
    folder.ends_with(format!("{OLD_DATA_DIR_PREFIX}-{}", node.incarnation))
}

/// Lists the old data in `folder` that was set aside by a recovery or by a divergence repair.
pub fn leftover_data(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name();
        if [OLD_DATA_DIR_PREFIX, diverged_state::FILE_PREFIX]
            .iter()
            .any(|start| name.to_string_lossy().starts_with(start))
        {
            found.push(entry.path());
        }
    }
    Ok(found)
}

/// Swaps the new store with the old one, if that exists. The swap is atomic, so the data directory
/// always has a store.
fn swap_stores(draft: &Path, database: &Path) -> io::Result<()> {
    if !database.exists() {
        return fs::rename(draft, database);
    }
    renameat_with(CWD, draft, CWD, database, RenameFlags::EXCHANGE).map_err(|error| match error {
        Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP => io::Error::other(
            "its file system cannot exchange two folders in one step: copy the data directory to one \
            that can, such as ext4 or XFS, and recover there",
        ),
        error => error.into(),
    })
}
