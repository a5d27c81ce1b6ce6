//! Changes of the root key or its seals that wait on this node for an operator's confirmation.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use keystead_crypto::keyring::RootKey;
use keystead_crypto::seal::WrappedRootKey;
use keystead_types::NodeId;

#[derive(Default)]
pub struct PreparedChanges {
    /// The root key that this node has prepared for a rotation.
    pub(super) next_root_key: Mutex<Option<Arc<NextRootKey>>>,
    /// The root key, wrapped by a new seal whose shares the operator has not confirmed yet.
    pub(super) unconfirmed_seal: Mutex<Option<WrappedRootKey>>,
}

/// A root key that is not in use yet.
pub struct NextRootKey {
    pub id: String,
    pub wrapped_root_keys: Vec<WrappedRootKey>,
    pub root_key: Arc<RootKey>,
    /// The ids of the seals that existed when the key was prepared.
    pub replaced_seal_ids: Vec<String>,
    /// The members that the key is sent to. They may already have it.
    pub recipients: BTreeMap<NodeId, String>,
}
