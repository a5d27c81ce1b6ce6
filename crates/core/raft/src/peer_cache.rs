//! Caches the handles used to call other members. A handle is replaced when the address changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_types::NodeId;
use parking_lot::Mutex;

use crate::membership::member::Member;
use crate::traits::{ConnectionPurpose, Peer, Transport};

/// Holds one handle for each member and [`ConnectionPurpose`].
pub(crate) struct PeerCache {
    transport: Arc<dyn Transport>,
    cache: Mutex<BTreeMap<(NodeId, ConnectionPurpose), CachedPeer>>,
}

struct CachedPeer {
    address: String,
    peer: Arc<dyn Peer>,
}

impl PeerCache {
    pub(crate) fn new(transport: Arc<dyn Transport>) -> Self {
        Self { transport, cache: Mutex::new(BTreeMap::new()) }
    }

    /// Returns a new handle for whichever node of this incarnation answers at an address.
    pub(crate) fn any_node_at(&self, address: &str) -> Box<dyn Peer> {
        self.transport.peer(None, address, ConnectionPurpose::Forwarding)
    }

    pub(crate) fn get(
        &self,
        id: NodeId,
        member: &Member,
        link: ConnectionPurpose,
    ) -> Arc<dyn Peer> {
        let mut cache = self.cache.lock();
        if let Some(found) = cache.get(&(id, link))
            && found.address == member.address
        {
            return Arc::clone(&found.peer);
        }
        let peer: Arc<dyn Peer> = Arc::from(self.transport.peer(Some(id), &member.address, link));
        let address = member.address.clone();
        cache.insert((id, link), CachedPeer { address, peer: Arc::clone(&peer) });
        peer
    }
}
