//! The root key that a node has prepared for a rotation.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_crypto::keyring::RootKey;
use keystead_crypto::seal::SealedRoot;
use keystead_types::NodeId;

/// A root key that is not in use yet.
pub struct NextRootKey {
    pub id: String,
    pub sealed: Vec<SealedRoot>,
    pub root: Arc<RootKey>,
    /// The ids of the seals that existed when the key was prepared.
    pub replaced: Vec<String>,
    /// The members that the key is sent to. They may already have it.
    pub members: BTreeMap<NodeId, String>,
}
