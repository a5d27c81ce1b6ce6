//! The protocol by which Regions synchronise their multi-Region keys.
//!
//! A Region's leader delivers the queued messages (its outbox) to each peer. It sends a `Greeting`,
//! and the peer's `Welcome` returns public keys. The leader encrypts the messages to those keys,
//! and removes each message from the outbox once the peer has applied it. The protocol is secure
//! even if the connection is not; see `proto/keystead/region/v1`.
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no supervisor"))]

mod endpoints;
mod grpc;
mod listener;
mod material_wrapping;
mod receive;
mod replica_query;
mod send;
mod session;
mod signed_message;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;
mod transport;

use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use keystead_api::Error;
use keystead_crypto::keyring::Purpose;
use keystead_crypto::region::{RegionIdentity, RegionPublicKeys};
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, Reason, command};
use keystead_state_machine::{RegionPeer, View};
use keystead_types::{ClusterId, Region};
use session::Sessions;

pub use endpoints::MAX_ENDPOINTS;
pub use grpc::GrpcRegionTransport;
pub use keystead_region::peer_queries::ReplicaDetails;
pub use listener::{RegionListener, RegionListenerError};
pub use send::replication_lag;
pub use transport::{LocalRegionTransport, RegionTransport};

/// The messages, the server and the client of `proto/keystead/region/v1`.
pub mod wire {
    #![allow(unused_qualifications, clippy::pedantic)]
    tonic::include_proto!("keystead.region.v1");
}

/// The AAD for encrypting the Region's private signing keys. Secret access keys are encrypted under
/// the same key with their id as AAD, so this value must not be a valid access key id.
const IDENTITY_AAD: &[u8] = b"region identity";

/// Why an exchange between two Regions failed.
#[derive(Debug, thiserror::Error)]
pub enum ExchangeError {
    #[error("this node has only just started")]
    Starting,
    #[error("this region has no identity yet")]
    NoIdentity,
    #[error("the other region is not connected with this one")]
    UnknownPeer,
    /// A signed message has a wrong signature, sender or recipient, or does not match the request.
    #[error("a statement of the peer does not hold")]
    InvalidMessage,
    /// The session is unknown, used or expired.
    #[error("there is no such session")]
    InvalidSession,
    /// An encrypted payload cannot be decrypted or decoded.
    #[error("a letter of the peer cannot be read")]
    InvalidPayload,
    /// The cryptographic library or the random generator failed.
    #[error("the cryptography failed")]
    Crypto,
    /// A command was not acknowledged, or the read barrier failed.
    #[error(transparent)]
    Region(#[from] Error),
    /// The state rejected a command.
    #[error("the state refuses it: {0}")]
    Rejected(Reason),
    #[error("the other Region runs an older release that does not support this request")]
    PeerTooOld,
    /// The peer is unreachable, or rejected the request.
    #[error("{0}")]
    Peer(String),
}

pub struct NewRegionPeer {
    pub region: Region,
    pub cluster: ClusterId,
    /// The peer's public signing keys.
    pub public_keys: Vec<u8>,
    /// The CA certificate that signs the certificates of the peer's nodes, as DER.
    pub ca_certificate: Vec<u8>,
    /// The peer's addresses, as `host:port`.
    pub endpoints: Vec<String>,
}

/// Returns the Region's public signing keys. Generates the keys first if the Region has none.
pub fn ensure_region_identity(
    server: &RegionServer,
) -> BoxFuture<'_, Result<Vec<u8>, RegionError>> {
    Box::pin(async move {
        if let Some(identity) = server.view().region_identity() {
            return Ok(identity.public_keys.clone());
        }
        let identity = RegionIdentity::generate()?;
        let (public, private) = (identity.encode_public_keys()?, identity.encode()?);
        let sealed_private =
            server.keyring().encrypt_value(Purpose::Credential, IDENTITY_AAD, &private)?;
        let create = proto::CreateRegionIdentity { public, sealed_private };
        // If another node created an identity first, that one is kept.
        server.propose_system(command::Operation::CreateRegionIdentity(create)).await?;
        let view = server.view();
        let identity = view.region_identity().ok_or(RegionError::NotInitialised)?;
        Ok(identity.public_keys.clone())
    })
}

/// Adds another Region as a peer, or updates its endpoints.
pub fn add_peer(
    server: &RegionServer,
    peer: NewRegionPeer,
) -> BoxFuture<'_, Result<(), RegionError>> {
    Box::pin(async move {
        let view = server.view();
        let is_same = |known: &&Arc<RegionPeer>| {
            (known.cluster, &known.public_keys) == (peer.cluster, &peer.public_keys)
                && (&known.ca_certificate, &known.endpoints)
                    == (&peer.ca_certificate, &peer.endpoints)
        };
        if view.region_peer(&peer.region).filter(is_same).is_some() {
            return Ok(());
        }
        RegionPublicKeys::parse(&peer.public_keys).map_err(|_| RegionError::InvalidPeerKeys)?;
        let record = proto::RegionPeerRecord {
            region: peer.region.to_string(),
            cluster_id: peer.cluster.bytes().to_vec(),
            identity: peer.public_keys,
            authority: peer.ca_certificate,
            endpoints: peer.endpoints,
            member_endpoints: Vec::new(),
            added_ms: 0,
        };
        let stream = keystead_crypto::random::bytes::<16>()?.to_vec();
        let add = proto::AddRegionPeer { peer: Some(record), stream };
        server.propose_system_checked(command::Operation::AddRegionPeer(add)).await
    })
}

/// This node's side of the protocol between Regions. It sends to and receives from all peers.
pub struct PeerExchange {
    region: Arc<RegionServer>,
    transport: OnceLock<Arc<dyn RegionTransport>>,
    identity: OnceLock<Arc<RegionIdentity>>,
    sessions: Sessions,
}

impl PeerExchange {
    pub fn new(region: Arc<RegionServer>) -> Arc<Self> {
        let (transport, identity) = (OnceLock::new(), OnceLock::new());
        Arc::new(Self { region, transport, identity, sessions: Sessions::default() })
    }

    pub fn region(&self) -> &Arc<RegionServer> {
        &self.region
    }

    /// Sets the transport to the peers. Only the first call has an effect.
    pub fn set_transport(&self, transport: Arc<dyn RegionTransport>) {
        let _ = self.transport.set(transport);
    }

    /// Returns the Region's private signing keys. Decrypts them on the first call.
    fn region_identity(&self, view: &View) -> Result<Arc<RegionIdentity>, ExchangeError> {
        if let Some(identity) = self.identity.get() {
            return Ok(Arc::clone(identity));
        }
        let stored = view.region_identity().ok_or(ExchangeError::NoIdentity)?;
        let private = self
            .region
            .keyring()
            .decrypt_value(Purpose::Credential, IDENTITY_AAD, &stored.encrypted_private_keys)
            .map_err(|_| ExchangeError::Crypto)?;
        let identity = RegionIdentity::decode(&private).map_err(|_| ExchangeError::Crypto)?;
        Ok(Arc::clone(self.identity.get_or_init(|| Arc::new(identity))))
    }
}
