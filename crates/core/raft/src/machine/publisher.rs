//! Publishes the current View to the rest of the process.

use std::sync::Arc;

use arc_swap::ArcSwap;
use keystead_state_machine::{StateDigest, View};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::digests::RecentDigests;
use crate::types::LogId;

/// Holds the current View, and lets tasks wait until a given log index has been applied.
#[derive(Debug)]
pub(crate) struct ViewPublisher {
    current: ArcSwap<PublishedView>,
    changed: Notify,
    digests: Mutex<RecentDigests>,
}

/// A View, and the index of its last applied entry, which is `None` if nothing was applied.
#[derive(Debug)]
struct PublishedView {
    view: Arc<View>,
    applied_index: Option<u64>,
}

impl PublishedView {
    fn new(view: View, applied: Option<LogId>) -> Self {
        Self { view: Arc::new(view), applied_index: applied.map(|log_id| log_id.index) }
    }
}

impl ViewPublisher {
    pub(crate) fn new(view: View, applied: Option<LogId>) -> Self {
        let mut digests = RecentDigests::default();
        if let Some(applied) = applied {
            digests.push(applied.index, view.digest());
        }
        let current = ArcSwap::from_pointee(PublishedView::new(view, applied));
        Self { current, changed: Notify::new(), digests: Mutex::new(digests) }
    }

    pub(crate) fn view(&self) -> Arc<View> {
        Arc::clone(&self.current.load().view)
    }

    /// Index of the last applied entry. The View includes it.
    pub(crate) fn applied_index(&self) -> Option<u64> {
        self.current.load().applied_index
    }

    /// Returns the state's digest at a log index, if this process applied that index recently.
    pub(crate) fn digest_at(&self, index: u64) -> Option<StateDigest> {
        self.digests().at(index)
    }

    fn digests(&self) -> MutexGuard<'_, RecentDigests> {
        self.digests.lock()
    }

    /// Publishes a View that comes from a snapshot or a repair, not from applying log entries.
    pub(super) fn replace(&self, view: View, applied: Option<LogId>) {
        let digest = applied.map(|applied| (applied.index, view.digest()));
        self.publish(view, applied, digest.as_slice());
    }

    /// Publishes a new View. `digests` has the log index and state digest after each new entry.
    pub(super) fn publish(
        &self,
        view: View,
        applied: Option<LogId>,
        digests: &[(u64, StateDigest)],
    ) {
        let mut recent = self.digests();
        digests.iter().for_each(|(index, digest)| recent.push(*index, *digest));
        drop(recent);
        let current = PublishedView::new(view, applied);
        metrics::gauge!("keystead_raft_applied_index")
            .set(current.applied_index.unwrap_or(0) as f64);
        self.current.store(Arc::new(current));
        self.changed.notify_waiters();
    }

    /// Waits until the View includes this index, and returns the View.
    pub(crate) async fn wait_for(&self, index: u64) -> Arc<View> {
        loop {
            // This future sees every later notification, even before it is polled.
            let changed = self.changed.notified();
            let current = self.current.load();
            if current.applied_index.is_some_and(|applied| applied >= index) {
                return Arc::clone(&current.view);
            }
            drop(current);
            changed.await;
        }
    }
}
