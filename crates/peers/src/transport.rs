//! The transport of signed messages to peers.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use keystead_region::error::RegionError;
use keystead_state::RegionPeer;

use super::wire::Signed;
use super::{ExchangeError, NewRegionPeer, PeerExchange, add_peer, ensure_region_identity};

/// Sends signed messages to a peer and returns its responses. The transport is not trusted.
#[async_trait::async_trait]
pub trait RegionTransport: Send + Sync {
    /// Sends a `Greeting`, which opens a session, and returns the peer's `Welcome`.
    async fn greet(&self, peer: &RegionPeer, greeting: Signed) -> Result<Signed, ExchangeError>;

    /// Sends a `Delivery` to the peer's node that sent the `Welcome`, and returns its `Receipt`.
    async fn deliver(&self, peer: &RegionPeer, delivery: Signed) -> Result<Signed, ExchangeError>;

    /// Sends a `Question` about a replica key and returns the peer's `Answer`.
    ///
    /// # Errors
    /// The peer does not respond, or its release lacks this call ([`ExchangeError::PeerTooOld`]).
    async fn ask_about_replica(
        &self,
        peer: &RegionPeer,
        question: Signed,
    ) -> Result<Signed, ExchangeError>;
}

/// A transport between Regions in the same process.
pub struct LocalRegionTransport {
    regions: Vec<Weak<PeerExchange>>,
}

impl LocalRegionTransport {
    pub fn new(regions: &[Arc<PeerExchange>]) -> Self {
        Self { regions: regions.iter().map(Arc::downgrade).collect() }
    }

    /// Makes the Regions of one process peers of each other, unless they already are.
    pub fn connect(regions: &[Arc<PeerExchange>]) -> BoxFuture<'_, Result<(), RegionError>> {
        Box::pin(async move {
            let transport: Arc<dyn RegionTransport> = Arc::new(Self::new(regions));
            let servers = || regions.iter().map(|exchange| exchange.region());
            for exchange in regions {
                exchange.set_transport(Arc::clone(&transport));
                let region = exchange.region();
                for peer in servers().filter(|peer| peer.name() != region.name()) {
                    let identity = ensure_region_identity(peer).await?;
                    let cluster = peer.view().cluster_id().ok_or(RegionError::NotInitialised)?;
                    let (authority, endpoints) = (Vec::new(), Vec::new());
                    let name = peer.name().clone();
                    let peer = NewRegionPeer {
                        region: name,
                        cluster,
                        public_keys: identity,
                        ca_certificate: authority,
                        endpoints,
                    };
                    add_peer(region, peer).await?;
                }
            }
            Ok(())
        })
    }

    fn find(&self, peer: &RegionPeer) -> Result<Arc<PeerExchange>, ExchangeError> {
        let mut regions = self.regions.iter().filter_map(Weak::upgrade);
        let found = regions.find(|exchange| *exchange.region().name() == peer.region);
        found.ok_or_else(|| ExchangeError::Peer(format!("{} is not served here", peer.region)))
    }
}

#[async_trait::async_trait]
impl RegionTransport for LocalRegionTransport {
    async fn greet(&self, peer: &RegionPeer, greeting: Signed) -> Result<Signed, ExchangeError> {
        self.find(peer)?.answer_greeting(&greeting).await
    }

    async fn deliver(&self, peer: &RegionPeer, delivery: Signed) -> Result<Signed, ExchangeError> {
        self.find(peer)?.receive_delivery(&delivery).await
    }

    async fn ask_about_replica(
        &self,
        peer: &RegionPeer,
        question: Signed,
    ) -> Result<Signed, ExchangeError> {
        self.find(peer)?.answer_replica_query(&question).await
    }
}
