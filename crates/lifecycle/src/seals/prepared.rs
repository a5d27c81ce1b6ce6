//! Holds changes to the root key or its seals in memory until an operator confirms them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use keystead_crypto::keyring::RootKey;
use keystead_crypto::seal::WrappedRootKey;
use keystead_types::NodeId;

#[derive(Default)]
pub struct PreparedChanges {
    /// The root key that this node has prepared for a rotation.
    pub(super) next_root_key: Mutex<Option<Arc<NextRootKey>>>,
    /// The root key, wrapped by a new seal whose shares the operator has not confirmed yet.
    pub(super) unconfirmed_seal: Mutex<Option<WrappedRootKey>>,
    /// The seal files that were added on this node. The configuration may not name them yet.
    added_files: Mutex<Vec<PathBuf>>,
}

impl PreparedChanges {
    pub fn note_added_file(&self, path: PathBuf) {
        self.added_files.lock().unwrap_or_else(PoisonError::into_inner).push(path);
    }

    pub fn added_files(&self) -> Vec<PathBuf> {
        self.added_files.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// A root key that is not in use yet.
pub struct NextRootKey {
    pub id: String,
    pub wrapped_root_keys: Vec<WrappedRootKey>,
    pub root_key: Arc<RootKey>,
    /// The ids of the seals that existed when the key was prepared. The rotation replaces them.
    pub replaced_seal_ids: Vec<String>,
    /// The ids and names of the members when the key was prepared. Any of them may already have the
    /// key, so the rotation is refused if the members have changed.
    pub recipients: BTreeMap<NodeId, String>,
}
