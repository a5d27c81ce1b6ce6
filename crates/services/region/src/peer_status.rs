//! Tracks which peer Regions have responded to this process.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use keystead_state_machine::{Key, View};
use keystead_types::{Region, UnixMillis};
use parking_lot::{Mutex, MutexGuard};

use crate::clock;

/// The last known status of a peer Region.
#[derive(Debug, Clone, Default)]
pub struct PeerStatus {
    /// The time of the last valid response.
    pub last_response: Option<UnixMillis>,
    /// The error of the last exchange, if that exchange failed.
    pub last_error: Option<String>,
    pub unreachable_since: Option<UnixMillis>,
    /// The log index applied after the first valid response. Older Views do not reflect it.
    first_response_index: Option<u64>,
}

/// For this long after startup, a request for a multi-Region key waits for the peers to respond.
const STARTUP_WAIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long the keys of a rolled-back Region wait for updates from its peers.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

/// The status of all peer Regions, as this process has observed it.
pub struct PeerTracker {
    started: Instant,
    status: Mutex<BTreeMap<Region, PeerStatus>>,
    /// When this process learned that its Region was rolled back.
    rollback_seen_at: OnceLock<Instant>,
}

impl Default for PeerTracker {
    fn default() -> Self {
        Self::new()
    }
}

impl PeerTracker {
    pub fn new() -> Self {
        Self {
            started: Instant::now(),
            status: Mutex::default(),
            rollback_seen_at: OnceLock::new(),
        }
    }

    /// Records a valid response from a peer; `view` must include the effects of that response. If
    /// the peer was unreachable until now, returns the start of the outage.
    pub fn record_success(&self, region: &Region, view: &View) -> Option<UnixMillis> {
        let mut status = self.lock();
        let status = status.entry(region.clone()).or_default();
        status.last_response = Some(clock::now());
        status.last_error = None;
        status.first_response_index.get_or_insert(view.applied_index());
        status.unreachable_since.take()
    }

    /// Records a failed exchange with a peer. Returns `true` if the peer has just become
    /// unreachable.
    pub fn record_failure(&self, region: &Region, failure: &str) -> bool {
        let mut status = self.lock();
        let status = status.entry(region.clone()).or_default();
        status.last_error = Some(failure.to_owned());
        let is_new = status.unreachable_since.is_none();
        status.unreachable_since.get_or_insert_with(clock::now);
        is_new
    }

    pub fn unreachable_for_ms(&self, region: &Region) -> u64 {
        self.status_of(region)
            .unreachable_since
            .map_or(0, |since| clock::now().0.saturating_sub(since.0))
    }

    pub fn status_of(&self, region: &Region) -> PeerStatus {
        self.lock().get(region).cloned().unwrap_or_default()
    }

    /// After startup, waits until the Regions of the related keys have responded, or until
    /// `STARTUP_WAIT` has passed. Returns whether the caller needs a newer View.
    pub async fn wait_for_peers(&self, view: &View, key: &Key) -> bool {
        let mut waited = false;
        while self.started.elapsed() < STARTUP_WAIT && self.required_view_index(view, key).is_none()
        {
            tokio::time::sleep(POLL_INTERVAL).await;
            waited = true;
        }
        waited
            || self.required_view_index(view, key).is_some_and(|index| view.applied_index() < index)
    }

    /// Returns whether `view` reflects a response, since startup, from each peer with a related
    /// key. Before that, this Region cannot rule out that it was rolled back and that the primary
    /// has moved. Ignores Regions lost in a failover, and peers that never exchanged a message.
    pub fn peers_have_responded(&self, view: &View, key: &Key) -> bool {
        self.required_view_index(view, key).is_some_and(|index| view.applied_index() >= index)
    }

    /// Returns the log index that a View needs for `peers_have_responded` to hold, or `None` if a
    /// peer has not responded yet.
    fn required_view_index(&self, view: &View, key: &Key) -> Option<u64> {
        let Some(relatives) = key.multi_region.as_deref() else { return Some(0) };
        let mut met = view.region_peers().map(|peer| &peer.region).filter(|region| {
            let there =
                relatives.replica(region).is_some_and(|replica| replica.known_revision.is_some());
            (there || relatives.primary == **region) && view.has_exchanged_messages(region)
        });
        met.try_fold(0, |latest, region| {
            Some(self.status_of(region).first_response_index?.max(latest))
        })
    }

    /// Returns whether this Region was rolled back and `key` must still wait for updates from its
    /// related keys. The wait ends after `CATCH_UP_TIMEOUT`, as their Regions may be unreachable.
    pub fn is_catching_up(&self, view: &View, key: &Key) -> bool {
        view.key_awaits_full_sync(key)
            && self.rollback_seen_at.get_or_init(Instant::now).elapsed() < CATCH_UP_TIMEOUT
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Region, PeerStatus>> {
        self.status.lock()
    }
}
