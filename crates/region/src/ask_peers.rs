//! Queries to peer Regions.

use std::collections::BTreeMap;

use keystead_state::{RegionPeer, View};
use keystead_types::{KeyId, KeyState};

/// The properties of a replica key that are not shared with its related keys.
#[derive(Debug)]
pub struct ReplicaStanding {
    pub state: KeyState,
    pub policy: String,
    pub tags: BTreeMap<String, String>,
    pub aliases: Vec<String>,
}

/// Client for queries to peer Regions.
#[async_trait::async_trait]
pub trait AskPeers: Send + Sync {
    /// Returns the peer's replica of `key`, or `None` if the peer's release lacks this query.
    ///
    /// # Errors
    /// A sentence that says why the query failed.
    async fn ask_about(
        &self,
        view: &View,
        peer: &RegionPeer,
        key: KeyId,
    ) -> Result<Option<ReplicaStanding>, String>;

    /// Returns whether the peer responds and accepts this Region as a peer.
    async fn answers(&self, view: &View, peer: &RegionPeer) -> bool;
}
