//! Queries to peer Regions.

use std::collections::BTreeMap;

use keystead_state_machine::{RegionPeer, View};
use keystead_types::{KeyId, KeyState};

/// The properties of a replica key that are not shared with its related keys.
#[derive(Debug)]
pub struct ReplicaDetails {
    pub state: KeyState,
    pub policy: String,
    pub tags: BTreeMap<String, String>,
    pub aliases: Vec<String>,
}

#[async_trait::async_trait]
pub trait PeerQueries: Send + Sync {
    /// Describes the peer's replica of `key`. Returns `None` if the peer's version is too old.
    async fn describe_replica(
        &self,
        view: &View,
        peer: &RegionPeer,
        key: KeyId,
    ) -> Result<Option<ReplicaDetails>, String>;

    /// Returns whether the peer responds and accepts this Region as a peer.
    async fn is_reachable(&self, view: &View, peer: &RegionPeer) -> bool;
}
