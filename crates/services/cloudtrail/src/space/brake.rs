//! Holds back further drops while the last one has freed no space.
//!
//! Snapshots keep deleted files, and some file systems free their space late. Another program may
//! also have taken the space at once, so the node tries again after ever longer pauses.

use std::time::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_secs(10);
const PAUSE_FACTOR: u32 = 4;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Brake {
    /// The last drop, until the disk shows its effect.
    pending: Option<PendingDrop>,
}

#[derive(Debug, Clone, Copy)]
struct PendingDrop {
    bytes: u64,
    least_free_bytes: u64,
    at: Instant,
    pause: Duration,
}

impl Brake {
    pub fn allows_drop(self, now: Instant) -> bool {
        self.pending.is_none_or(|last| now.duration_since(last.at) >= last.pause)
    }

    pub fn note_drop(&mut self, bytes: u64, free_before: u64, at: Instant) {
        if bytes > 0 {
            let pause =
                self.pending.map_or(FIRST_PAUSE, |last| last.pause.saturating_mul(PAUSE_FACTOR));
            self.pending = Some(PendingDrop { bytes, least_free_bytes: free_before, at, pause });
        }
    }

    /// A drop has helped once the free space has risen by more than half of its size.
    pub fn note_free_space(&mut self, free_bytes: u64) {
        let Some(last) = &mut self.pending else { return };
        last.least_free_bytes = last.least_free_bytes.min(free_bytes);
        if free_bytes - last.least_free_bytes > last.bytes / 2 {
            self.pending = None;
        }
    }
}
