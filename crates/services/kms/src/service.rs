//! The [`Kms`] service: a Region, plus the resources that only KMS operations need.

use std::sync::Arc;

use keystead_audit::AuditTrail;
use keystead_key_stores::{Backends, KeyStoreClients};
use keystead_nitro::TrustedCas;
use keystead_region::peer_queries::PeerQueries;
use keystead_region::region::RegionServer;
use keystead_region::slow_work::SlowWorkPool;

#[derive(Default)]
pub struct KmsOptions {
    /// The proxies and HSMs that custom key stores may use.
    pub backends: Backends,
    pub attestation_cas: Option<Arc<TrustedCas>>,
}

/// The KMS of one Region. [`Kms::invoke`] calls an operation.
pub struct Kms {
    pub(crate) region: Arc<RegionServer>,
    pub(crate) audit: Arc<AuditTrail>,
    pub(crate) peers: Arc<dyn PeerQueries>,
    pub(crate) attestation_cas: Option<Arc<TrustedCas>>,
    /// Threads for slow private key operations, such as RSA.
    pub(crate) private_key_pool: SlowWorkPool,
    pub key_stores: Arc<KeyStoreClients>,
}

impl Kms {
    pub fn new(
        region: Arc<RegionServer>,
        audit: Arc<AuditTrail>,
        peers: Arc<dyn PeerQueries>,
        KmsOptions { backends, attestation_cas: attestation_roots }: KmsOptions,
    ) -> Self {
        let key_stores = Arc::new(KeyStoreClients::new(backends));
        let private_key_pool = SlowWorkPool::on_all_cores();
        Self {
            region,
            audit,
            peers,
            attestation_cas: attestation_roots,
            private_key_pool,
            key_stores,
        }
    }
}
