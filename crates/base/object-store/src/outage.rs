//! Spaces out the requests of a node to a bucket that it cannot reach, as when connections are refused.
//!
//! All tasks wait in one queue, so whichever request comes next finds out whether the bucket is back.
//! Its answer releases the others at once.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

/// The longest pause between two requests, and so the longest that a node overlooks the bucket's return.
pub const MAX_OUTAGE_PAUSE: Duration = Duration::from_secs(2);
/// A shorter outage, such as a restart of the store, slows nothing.
const LASTING_OUTAGE: Duration = Duration::from_secs(5);
/// A pause is the length of the outage so far, divided by this.
const OUTAGE_PER_PAUSE: u32 = 10;
/// How often the first waiting request checks whether another one has got an answer.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(crate) struct Outage {
    /// `None` if the last request got an answer.
    failures: Mutex<Option<Failures>>,
    /// When the last request left the queue. Tokio's mutex is fair, so each task gets its turn.
    last_turn: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Clone, Copy)]
struct Failures {
    first_at: Instant,
    last_at: Instant,
}

impl Outage {
    /// Waits until a request may be sent.
    pub async fn admit(&self) {
        if !self.is_lasting() {
            return;
        }
        let mut last_turn = self.last_turn.lock().await;
        while let Some((pause, turn)) = self.pause().zip(*last_turn) {
            let rest = pause.saturating_sub(turn.elapsed());
            if rest.is_zero() {
                break;
            }
            sleep(rest.min(POLL_INTERVAL)).await;
        }
        *last_turn = Some(Instant::now());
    }

    pub fn is_lasting(&self) -> bool {
        self.pause().is_some()
    }

    pub fn note_failure(&self) {
        let now = Instant::now();
        self.failures().get_or_insert(Failures { first_at: now, last_at: now }).last_at = now;
    }

    pub fn end(&self) {
        *self.failures() = None;
    }

    fn pause(&self) -> Option<Duration> {
        let Failures { first_at, last_at } = (*self.failures())?;
        let length = last_at - first_at;
        (length >= LASTING_OUTAGE).then(|| MAX_OUTAGE_PAUSE.min(length / OUTAGE_PER_PAUSE))
    }

    fn failures(&self) -> MutexGuard<'_, Option<Failures>> {
        self.failures.lock()
    }
}
