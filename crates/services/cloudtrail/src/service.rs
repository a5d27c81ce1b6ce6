//! [`CloudTrail`], which the other modules of this crate extend.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use keystead_audit::AuditTrail;
use keystead_audit_store::Store;
use keystead_background::spawn_blocking;
use keystead_object_store::S3Location;
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_types::{AccountId, NodeId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;

use crate::counter::Counters;
use crate::delivered::Delivered;
use crate::recorded_uses::{UntrackedRecords, track_request};
use crate::uploads::Uploads;

/// How many searches, proofs and verifications read this node's files at one time.
const MAX_READERS: usize = 2;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeliveryOptions {
    pub location: S3Location,
    pub interval: Duration,
}

/// What a node tells the cluster about its trail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Serving,
    /// It has closed its trail for a handover. If it is still a member at this time, it serves again.
    Leaving(Instant),
    Stopped,
}

pub struct CloudTrail {
    pub(crate) region: Arc<RegionServer>,
    pub(crate) trail: Arc<AuditTrail>,
    pub(crate) delivery: Option<DeliveryOptions>,
    pub(crate) readers: Arc<Semaphore>,
    /// How many searches each account is running.
    pub(crate) searches: Mutex<HashMap<AccountId, usize>>,
    /// When the node started, in seconds.
    pub(crate) started: u64,
    /// Held while the node reports its trail.
    pub(crate) stage: tokio::sync::Mutex<Stage>,
    /// Held while the store gets a key.
    pub(crate) key_change: tokio::sync::Mutex<()>,
    /// Held during a delivery.
    pub(crate) delivering: tokio::sync::Mutex<Uploads>,
    pub(crate) delivered: Option<Delivered>,
    pub(crate) delivery_failure: Mutex<Option<String>>,
    pub(crate) counters: Arc<Mutex<Counters>>,
    /// Held while the node reports its counts.
    pub(crate) count_report: tokio::sync::Mutex<()>,
    pub(crate) untracked: Arc<UntrackedRecords>,
    /// The number of the last change whose author this node has added to its tracker of uses.
    pub(crate) last_tracked_change: Mutex<u64>,
    /// When each member last let a question about last uses time out.
    pub(crate) member_timeouts: Mutex<HashMap<NodeId, tokio::time::Instant>>,
    /// Whether this process has come across tampering that the store does not remember.
    pub(crate) has_seen_damage: AtomicBool,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

impl CloudTrail {
    pub fn new(
        region: Arc<RegionServer>,
        trail: Arc<AuditTrail>,
        delivery: Option<DeliveryOptions>,
    ) -> Arc<Self> {
        let untracked = Arc::new(trail.store().map(UntrackedRecords::new).unwrap_or_default());
        let tracked_region = region.clone();
        let counters =
            Counters::new(untracked.clone(), move |line| track_request(&tracked_region, line));
        Arc::new(Self {
            region,
            trail,
            delivered: delivery.as_ref().map(|options| Delivered::new(options.location.clone())),
            delivery,
            readers: Arc::new(Semaphore::new(MAX_READERS)),
            searches: Mutex::default(),
            started: clock::now().seconds(),
            stage: Stage::Serving.into(),
            key_change: ().into(),
            delivering: Uploads::default().into(),
            delivery_failure: Mutex::default(),
            counters: Arc::new(Mutex::new(counters)),
            count_report: ().into(),
            untracked,
            last_tracked_change: Mutex::default(),
            member_timeouts: Mutex::default(),
            has_seen_damage: false.into(),
        })
    }

    /// Runs `work` on a thread that may block.
    pub(crate) async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let trail = self.trail.clone();
        spawn_blocking(move || work(store_of(&trail)?)).await?
    }

    /// Like [`Self::with_store`], for work that gives way to requests.
    pub(crate) async fn with_store_in_background<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.with_store(|store| keystead_background::in_slices(|| work(store))).await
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
