//! Decides whether a failed request is repeated, and when. There is no jitter, because a cluster has
//! few nodes and simulations must be repeatable.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::error::{ErrorKind, Result, StorageError};

const FIRST_DELAY: Duration = Duration::from_millis(50);
const MAX_DELAY: Duration = Duration::from_secs(2);
/// A call fails after this time without progress, even if the store answers other calls.
const MAX_STALL: Duration = Duration::from_secs(60);

/// How long a caller keeps trying.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Patience {
    throttled_attempts: u32,
    unanswered_attempts: u32,
    /// No further attempt starts after this time.
    time: Duration,
}

impl Patience {
    /// A node's tasks report a failure soon, and try again by themselves.
    pub const NODE: Self =
        Self { throttled_attempts: 3, unanswered_attempts: 3, time: Duration::from_secs(4) };
    pub const COMMAND: Self = Self {
        throttled_attempts: u32::MAX,
        unanswered_attempts: 8,
        time: Duration::from_secs(25),
    };
}

/// The failures of one call since it last made progress.
pub(crate) struct Retries {
    patience: Patience,
    started_at: Instant,
    counted_since: Instant,
    throttled: u32,
    unanswered: u32,
    was_refused: bool,
    delay: Duration,
}

impl Retries {
    pub fn new(patience: Patience) -> Self {
        Self {
            patience,
            started_at: Instant::now(),
            counted_since: Instant::now(),
            throttled: 0,
            unanswered: 0,
            was_refused: false,
            delay: FIRST_DELAY,
        }
    }

    /// Notes when the store last served another call. A store that is busy but alive gets more time.
    pub fn note_success(&mut self, at: Instant) {
        if at > self.counted_since && self.started_at.elapsed() < MAX_STALL {
            self.counted_since = at;
            self.unanswered = 0;
        }
    }

    /// Returns the delay before the next attempt, or `None` to give up.
    pub fn delay_after(&mut self, failure: ErrorKind) -> Option<Duration> {
        let has_attempts = match failure {
            // One more attempt follows at once, with credentials that were read again.
            ErrorKind::Refused if !self.was_refused => {
                self.was_refused = true;
                return Some(Duration::ZERO);
            }
            ErrorKind::Throttled => {
                self.throttled += 1;
                self.throttled < self.patience.throttled_attempts
            }
            ErrorKind::NoAnswer => {
                self.unanswered += 1;
                self.unanswered < self.patience.unanswered_attempts
            }
            _ => false,
        };
        if !has_attempts || self.counted_since.elapsed() >= self.patience.time {
            return None;
        }
        let delay = self.delay;
        self.delay = MAX_DELAY.min(delay * 2);
        Some(delay)
    }
}

pub(crate) async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T>>,
) -> Result<T> {
    timeout(limit, request).await.unwrap_or_else(|_| {
        let message = format!("timed out: no answer within {} s", limit.as_secs());
        Err(StorageError::new(ErrorKind::NoAnswer, message))
    })
}
