//! The other incarnations of this cluster that a node has met lately.
//!
//! The members from before a recovery may return, and go on as a second cluster. TLS keeps the two
//! apart, but both answer for the same keys. Each side sees the other's certificates, which the same
//! CA has signed, so each can tell its operator.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use keystead_types::Incarnation;
use parking_lot::{Mutex, MutexGuard};

/// Members call each other every second, so an incarnation that is silent for this long is gone.
const MEMORY: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub(super) struct OtherIncarnations(Mutex<BTreeMap<u64, Instant>>);

impl OtherIncarnations {
    pub(super) fn note(&self, incarnation: Incarnation) {
        if self.recent().insert(incarnation.0, Instant::now()).is_none() {
            tracing::error!(%incarnation, "a node of another timeline of this cluster is running");
        }
    }

    pub(super) fn list(&self) -> Vec<Incarnation> {
        self.recent().keys().copied().map(Incarnation).collect()
    }

    fn recent(&self) -> MutexGuard<'_, BTreeMap<u64, Instant>> {
        let mut met = self.0.lock();
        met.retain(|_, at| at.elapsed() < MEMORY);
        met
    }
}
