//! Saves a node's diverged state (one that differs from the cluster's) as a local backup file.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use keystead_crypto::keyring::Keyring;
use keystead_files::atomic::Draft;
use keystead_raft::traits::DivergedStateStore;
use keystead_state_machine::View;
use parking_lot::Mutex;

use crate::backup;

pub(crate) const FILE_PREFIX: &str = "diverged-";

#[derive(Debug)]
pub(crate) struct DivergedStateFiles {
    /// The data directory. The mutex is held while a backup is written.
    data_dir: Mutex<PathBuf>,
    keyring: Arc<Keyring>,
}

impl DivergedStateFiles {
    pub(crate) fn new(folder: PathBuf, keyring: Arc<Keyring>) -> Self {
        Self { data_dir: Mutex::new(folder), keyring }
    }
}

impl DivergedStateStore for DivergedStateFiles {
    fn save(&self, name: &str, view: &View, term: u64) -> io::Result<PathBuf> {
        let folder = self.data_dir.lock();
        let path = folder.join(format!("{FILE_PREFIX}{name}.backup"));
        if path.exists() {
            return Ok(path);
        }
        let write = || {
            let mut draft = Draft::named(&path, path.with_added_extension("part"))?;
            backup::write(view, term, &self.keyring, draft.file())?;
            draft.place()
        };
        write().map_err(|error| {
            io::Error::new(error.kind(), format!("{}: {error}", path.display()))
        })?;
        tracing::info!(path = %path.display(), "kept a backup of the diverged state");
        Ok(path)
    }
}
