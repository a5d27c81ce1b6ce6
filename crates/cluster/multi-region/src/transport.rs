//! The transport of signed messages to peers.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use keystead_region::error::RegionError;
use keystead_state_machine::RegionPeer;
use parking_lot::Mutex;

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

    /// Returns a transport that can try an endpoint without disturbing the sessions of this one, or
    /// `None` if this transport uses no endpoints.
    fn with_own_connections(&self) -> Option<Box<dyn RegionTransport>> {
        None
    }
}

/// A transport between Regions in the same process.
#[derive(Default)]
pub struct LocalRegionTransport {
    regions: Mutex<Vec<Weak<PeerExchange>>>,
}

impl LocalRegionTransport {
    pub fn new(regions: &[Arc<PeerExchange>]) -> Self {
        Self { regions: Mutex::new(regions.iter().map(Arc::downgrade).collect()) }
    }

    /// Adds a Region, and makes it and the earlier ones peers of each other, unless they already are.
    pub fn connect<'a>(
        self: &'a Arc<Self>,
        new: &'a Arc<PeerExchange>,
    ) -> BoxFuture<'a, Result<(), RegionError>> {
        Box::pin(async move {
            let earlier = self.regions();
            self.regions.lock().push(Arc::downgrade(new));
            new.set_transport(self.clone());
            let pairs = earlier.iter().flat_map(|other| [(new, other), (other, new)]);
            for (one, other) in pairs.collect::<Vec<_>>() {
                let (region, peer) = (one.region(), other.region());
                let peer = NewRegionPeer {
                    region: peer.name().clone(),
                    public_keys: ensure_region_identity(peer).await?,
                    cluster: peer.view().cluster_id().ok_or(RegionError::NotInitialised)?,
                    ca_certificate: Vec::new(),
                    endpoints: Vec::new(),
                };
                add_peer(region, peer).await?;
            }
            Ok(())
        })
    }

    fn regions(&self) -> Vec<Arc<PeerExchange>> {
        let regions = self.regions.lock();
        regions.iter().filter_map(Weak::upgrade).collect()
    }

    fn find(&self, peer: &RegionPeer) -> Result<Arc<PeerExchange>, ExchangeError> {
        let mut regions = self.regions().into_iter();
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
