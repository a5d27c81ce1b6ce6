//! Peer Regions, and the positions of the message streams to and from them.

use keystead_types::{ClusterId, Region, UnixMillis};

/// The keys with which this Region authenticates itself to its peers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionIdentity {
    /// The public signing keys; see [`RegionPublicKeys`](keystead_crypto::region::RegionPublicKeys).
    pub public_keys: Vec<u8>,
    /// The private signing keys, encrypted under the keyring's key for the purpose "credential".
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
    /// Those of the endpoints that the peer has announced as its members'. Only these are removed
    /// automatically.
    pub member_endpoints: Vec<String>,
    pub connected_at: UnixMillis,
}

/// How far the two ordered streams of messages, to a peer and from it, have advanced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerStreams {
    /// The id of the stream to the peer; see [`new_stream_id`].
    pub outgoing_stream_id: [u8; 16],
    /// The sequence number of the last outgoing message; 0 if there is none.
    pub sent_sequence: u64,
    /// The [`command_tag`](crate::Revision::command_tag) of the last message the peer confirmed.
    pub confirmed_tag: u64,
    /// The id of the stream from the peer; `None` until that stream is known.
    pub incoming_stream_id: Option<[u8; 16]>,
    /// The sequence number of the last incoming message that was applied.
    pub received_sequence: u64,
    /// The command tag of the last incoming message that was applied.
    pub received_tag: u64,
    /// The id of this Region's open request that the peer resend all shared state (a full sync).
    pub sync_request: Option<[u8; 16]>,
    /// Whether the full sync was requested because the peer is new, not because of a rollback.
    pub is_initial_sync: bool,
    /// The id of the peer's last request for a full sync that this Region answered.
    pub answered_sync_request: Option<[u8; 16]>,
}

impl PeerStreams {
    pub(crate) fn for_new_peer(random: [u8; 16]) -> Self {
        Self {
            outgoing_stream_id: new_stream_id(random, 1),
            sent_sequence: 0,
            confirmed_tag: 0,
            incoming_stream_id: None,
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

/// Extracts the generation from a stream id. Each new stream to the same peer has a greater one.
pub(crate) fn stream_generation(name: &[u8; 16]) -> u64 {
    let (generation, _) = name.split_first_chunk().unwrap_or((&[0; 8], &[]));
    u64::from_be_bytes(*generation)
}

/// Builds a stream id: `u64 generation ‖ 8 random bytes`.
pub(crate) fn new_stream_id(random: [u8; 16], generation: u64) -> [u8; 16] {
    let mut name = random;
    name[..8].copy_from_slice(&generation.to_be_bytes());
    name
}
