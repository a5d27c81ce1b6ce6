//! Tracks which peer Regions have responded to this process.

use crate::clock;
use keystead_state::{Key, View};
use keystead_types::{Region, UnixMillis};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// The last known status of a peer Region.
#[derive(Debug, Clone, Default)]
pub struct PeerNews {
    /// The time of the last valid response.
    pub heard: Option<UnixMillis>,
    /// The error of the last exchange, if that exchange failed.
    pub failure: Option<String>,
    /// The time since which the peer has been unreachable.
    pub silent_since: Option<UnixMillis>,
    /// The log index at the first valid response. An older View lacks the effects of that response.
    first_heard_at: Option<u64>,
}

/// How long after startup requests for multi-Region keys wait for the peers to respond.
const HEARING: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(20);
/// How long the keys of a rolled-back Region wait for updates from its peers.
const CATCHING_UP: Duration = Duration::from_secs(30);

/// The status of all peer Regions, as this process has observed it.
pub struct PeersHeard {
    started: Instant,
    news: Mutex<BTreeMap<Region, PeerNews>>,
    /// When this process learned that its Region was rolled back.
    behind_since: OnceLock<Instant>,
}

impl Default for PeersHeard {
    fn default() -> Self {
        Self::new()
    }
}

impl PeersHeard {
    pub fn new() -> Self {
        Self { started: Instant::now(), news: Mutex::default(), behind_since: OnceLock::new() }
    }

    /// Records a valid response from a peer; `view` must include the effects of that response. If
    /// the peer was unreachable, returns since when.
    pub fn note_heard(&self, region: &Region, view: &View) -> Option<UnixMillis> {
        let mut news = self.lock();
        let news = news.entry(region.clone()).or_default();
        news.heard = Some(clock::now());
        news.failure = None;
        news.first_heard_at.get_or_insert(view.applied());
        news.silent_since.take()
    }

    /// Records a failed exchange with a peer. Returns `true` if the peer has just become
    /// unreachable.
    pub fn note_failure(&self, region: &Region, failure: &str) -> bool {
        let mut news = self.lock();
        let news = news.entry(region.clone()).or_default();
        news.failure = Some(failure.to_owned());
        let is_new = news.silent_since.is_none();
        news.silent_since.get_or_insert_with(clock::now);
        is_new
    }

    /// Returns how long a peer has been unreachable, in milliseconds.
    pub fn silent_for(&self, region: &Region) -> u64 {
        self.of(region).silent_since.map_or(0, |since| clock::now().0.saturating_sub(since.0))
    }

    /// Returns the last known status of a peer.
    pub fn of(&self, region: &Region) -> PeerNews {
        self.lock().get(region).cloned().unwrap_or_default()
    }

    /// After startup, waits until the Regions of the related keys have responded, or until
    /// `STARTUP_WAIT` has passed. Returns whether the caller needs a newer View.
    pub async fn wait(&self, view: &View, key: &Key) -> bool {
        let mut waited = false;
        while self.started.elapsed() < HEARING && self.first_heard_at(view, key).is_none() {
            tokio::time::sleep(LOOK).await;
            waited = true;
        }
        waited || self.first_heard_at(view, key).is_some_and(|index| view.applied() < index)
    }

    /// Returns whether `view` includes a response to this process from every peer that has a
    /// related key and that this Region has ever met. Until then, this Region may have been rolled
    /// back, and another Region may have the primary key. Lost Regions are not waited for.
    pub fn know(&self, view: &View, key: &Key) -> bool {
        self.first_heard_at(view, key).is_some_and(|index| view.applied() >= index)
    }

    /// Returns the log index by which all awaited peers of `key` had responded, if they all have.
    fn first_heard_at(&self, view: &View, key: &Key) -> Option<u64> {
        let Some(relatives) = key.multi_region.as_deref() else { return Some(0) };
        let mut met = view.region_peers().map(|peer| &peer.region).filter(|region| {
            let there = relatives.replica(region).is_some_and(|replica| replica.holds.is_some());
            (there || relatives.primary == **region) && view.has_met(region)
        });
        met.try_fold(0, |latest, region| Some(self.of(region).first_heard_at?.max(latest)))
    }

    /// Returns whether a key of a rolled-back Region still waits for its related keys. The wait
    /// lasts at most 30 seconds, because their Regions may be unreachable.
    pub fn is_catching_up(&self, view: &View, key: &Key) -> bool {
        view.is_behind(key) && self.behind_since.get_or_init(Instant::now).elapsed() < CATCHING_UP
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Region, PeerNews>> {
        self.news.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
