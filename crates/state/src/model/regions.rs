//! Peer Regions, and the positions of the message streams to and from them.

use keystead_types::{ClusterId, Region, UnixMillis};

/// The keys with which this Region authenticates itself to its peers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionIdentity {
    /// The public signing keys; see [`RegionKeys`](keystead_crypto::region::RegionKeys).
    pub public_keys: Vec<u8>,
    /// The private signing keys, sealed for the purpose "credential".
    pub encrypted_private_keys: Vec<u8>,
    pub created: UnixMillis,
}

/// Another Region that an operator connected with this one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionPeer {
    pub region: Region,
    pub cluster: ClusterId,
    /// The peer's public signing keys.
    pub public_keys: Vec<u8>,
    /// The CA certificate that signs the certificates of the peer's nodes, in DER.
    pub ca_certificate: Vec<u8>,
    /// The peer's addresses, as `host:port`.
    pub endpoints: Vec<String>,
    pub connected_at: UnixMillis,
}

/// The positions of the message streams to and from a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RegionStream {
    pub outgoing_name: [u8; 16],
    /// The sequence number of the last outgoing message; 0 if there is none.
    pub sent_sequence: u64,
    /// The tag ([`Revision::tag`](crate::Revision::tag)) of the last confirmed outgoing message.
    pub confirmed_tag: u64,
    /// The name of the stream from the peer, once there is one.
    pub incoming_name: Option<[u8; 16]>,
    /// The sequence number of the last incoming message that was applied.
    pub received_sequence: u64,
    /// The tag of the last incoming message that was applied.
    pub received_tag: u64,
    /// The id of this Region's request for a full sync, until the peer has answered it.
    pub sync_request: Option<[u8; 16]>,
    /// Whether the full sync was requested because the peer is new, not because of a rollback.
    pub is_initial_sync: bool,
    /// The id of the peer's last request for a full sync that this Region answered.
    pub answered_sync_request: Option<[u8; 16]>,
}

impl RegionStream {
    pub(crate) fn for_new_peer(random: [u8; 16]) -> Self {
        Self {
            outgoing_name: stream_name(random, 1),
            sent_sequence: 0,
            confirmed_tag: 0,
            incoming_name: None,
            received_sequence: 0,
            received_tag: 0,
            sync_request: None,
            is_initial_sync: false,
            answered_sync_request: None,
        }
    }

    /// Returns whether this Region was rolled back and is still waiting for the peer's full sync.
    pub fn awaits_resync(&self) -> bool {
        self.sync_request.is_some() && !self.is_initial_sync
    }
}

/// Returns a stream name's generation, which increases with each new stream to the same peer.
pub(crate) fn stream_generation(name: &[u8; 16]) -> u64 {
    let (generation, _) = name.split_first_chunk().unwrap_or((&[0; 8], &[]));
    u64::from_be_bytes(*generation)
}

/// Builds a stream name: `u64 generation ‖ 8 random bytes`.
pub(crate) fn stream_name(random: [u8; 16], generation: u64) -> [u8; 16] {
    let mut name = random;
    name[..8].copy_from_slice(&generation.to_be_bytes());
    name
}
