//! What a process has heard of the peers of its region.

use crate::clock;
use keystead_state::{Key, View};
use keystead_types::{Region, UnixMillis};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// What a node last heard of a peer.
#[derive(Debug, Clone, Default)]
pub struct PeerNews {
    /// When it last gave a good answer.
    pub heard: Option<UnixMillis>,
    /// Why it was not told anything when that was last tried, if it was not.
    pub failure: Option<String>,
    /// Since when it has not been reached.
    pub silent_since: Option<UnixMillis>,
    /// The log index at its first good answer. An older view lacks what that answer has told.
    first_heard_at: Option<u64>,
}

/// For so long a process that has just started lets multi-Region keys wait for word of the peers.
const HEARING: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(20);
/// How long the keys of a region that was rolled back wait for what its peers know of them.
const CATCHING_UP: Duration = Duration::from_secs(30);

/// What a process has heard of all peers.
pub struct PeersHeard {
    started: Instant,
    news: Mutex<BTreeMap<Region, PeerNews>>,
    /// Since when this process has known that its region was rolled back.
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

    /// Notes that a peer gave a good answer, whose consequences `view` has. Since when it had not, if it
    /// was silent.
    pub fn note_heard(&self, region: &Region, view: &View) -> Option<UnixMillis> {
        let mut news = self.lock();
        let news = news.entry(region.clone()).or_default();
        news.heard = Some(clock::now());
        news.failure = None;
        news.first_heard_at.get_or_insert(view.applied());
        news.silent_since.take()
    }

    /// Notes why a peer was not reached. Whether it was reached the last time.
    pub fn note_failure(&self, region: &Region, failure: &str) -> bool {
        let mut news = self.lock();
        let news = news.entry(region.clone()).or_default();
        news.failure = Some(failure.to_owned());
        let is_new = news.silent_since.is_none();
        news.silent_since.get_or_insert_with(clock::now);
        is_new
    }

    /// For how long a peer has not been reached, in milliseconds.
    pub fn silent_for(&self, region: &Region) -> u64 {
        self.of(region).silent_since.map_or(0, |since| clock::now().0.saturating_sub(since.0))
    }

    /// What was last heard of a peer.
    pub fn of(&self, region: &Region) -> PeerNews {
        self.lock().get(region).cloned().unwrap_or_default()
    }

    /// Waits, in a process that has just started, until the Regions of a key's relatives have been heard
    /// of, or there was time enough for it. Whether the caller needs a newer view then.
    pub async fn wait(&self, view: &View, key: &Key) -> bool {
        let mut waited = false;
        while self.started.elapsed() < HEARING && self.first_heard_at(view, key).is_none() {
            tokio::time::sleep(LOOK).await;
            waited = true;
        }
        waited || self.first_heard_at(view, key).is_some_and(|index| view.applied() < index)
    }

    /// Whether this process has heard of all peers that have a relative of the key, and that its region
    /// ever met. Until it has, the region may have been rolled back, and another one may have the primary.
    /// A Region that is lost is not waited for. A view from before the answers does not know them.
    pub fn know(&self, view: &View, key: &Key) -> bool {
        self.first_heard_at(view, key).is_some_and(|index| view.applied() >= index)
    }

    /// The log index at which the last of these peers first answered, if all of them have.
    fn first_heard_at(&self, view: &View, key: &Key) -> Option<u64> {
        let Some(relatives) = key.multi_region.as_deref() else { return Some(0) };
        let mut met = view.region_peers().map(|peer| &peer.region).filter(|region| {
            let there = relatives.replica(region).is_some_and(|replica| replica.holds.is_some());
            (there || relatives.primary == **region) && view.has_met(region)
        });
        met.try_fold(0, |latest, region| Some(self.of(region).first_heard_at?.max(latest)))
    }

    /// Whether a key of a region that was rolled back still waits for its relatives: for half a minute at
    /// most, as they may be out of reach.
    pub fn is_catching_up(&self, view: &View, key: &Key) -> bool {
        view.is_behind(key) && self.behind_since.get_or_init(Instant::now).elapsed() < CATCHING_UP
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Region, PeerNews>> {
        self.news.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
