//! [`CloudTrail`], which the other modules of this crate extend.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use keystead_audit::AuditTrail;
use keystead_audit_store::Store;
use keystead_lifecycle::backup::S3Location;
use keystead_region::region::RegionServer;
use keystead_types::AccountId;
use tokio::sync::Semaphore;

/// How many searches, proofs and verifications read this node's files at one time.
const MAX_READERS: usize = 2;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeliveryOptions {
    pub location: S3Location,
    pub interval: Duration,
}

pub struct CloudTrail {
    pub(crate) region: Arc<RegionServer>,
    pub(crate) trail: Arc<AuditTrail>,
    pub(crate) delivery: Option<DeliveryOptions>,
    pub(crate) readers: Arc<Semaphore>,
    /// How many searches each account is running.
    pub(crate) searches: Mutex<HashMap<AccountId, usize>>,
}

impl CloudTrail {
    pub fn new(
        region: Arc<RegionServer>,
        trail: Arc<AuditTrail>,
        delivery: Option<DeliveryOptions>,
    ) -> Arc<Self> {
        let (readers, searches) = (Arc::new(Semaphore::new(MAX_READERS)), Mutex::default());
        Arc::new(Self { region, trail, delivery, readers, searches })
    }

    /// Runs `work` on a thread that may block.
    pub(crate) async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let trail = self.trail.clone();
        tokio::task::spawn_blocking(move || work(store_of(&trail)?)).await?
    }

    pub(crate) fn store(&self) -> io::Result<&Store> {
        store_of(&self.trail)
    }
}

fn store_of(trail: &AuditTrail) -> io::Result<&Store> {
    trail
        .store()
        .ok_or_else(|| io::Error::other("an ephemeral node keeps its records only in memory"))
}
