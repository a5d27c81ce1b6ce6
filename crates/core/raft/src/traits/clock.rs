//! The clocks of a node.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use keystead_types::UnixMillis;
use tokio::time::Instant;

/// A source of time.
///
/// The monotonic clock and openraft's timers both use tokio's clock, so a test can pause both.
pub trait Clock: Send + Sync + fmt::Debug + 'static {
    /// The wall clock. It may jump in both directions.
    fn unix_millis(&self) -> UnixMillis;

    /// Zero, except in tests, which use it to skip days. The leader adds this offset to the time of
    /// each command after it has checked for clock skew.
    fn test_offset_ms(&self) -> u64 {
        0
    }

    /// The monotonic clock. It never runs backwards. It stands still while the host is suspended.
    fn monotonic(&self) -> Instant {
        Instant::now()
    }

    /// The total time for which the host has been suspended since it booted.
    fn time_suspended(&self) -> Duration {
        Duration::ZERO
    }

    /// The monotonic clock plus [`Self::time_suspended`], like Linux's `CLOCK_BOOTTIME`.
    fn boottime(&self) -> Instant {
        self.monotonic() + self.time_suspended()
    }
}

fn system_time_suspended() -> Duration {
    let read = |id| {
        let time = rustix::time::clock_gettime(id);
        let (seconds, nanos) = (u64::try_from(time.tv_sec), u32::try_from(time.tv_nsec));
        Duration::new(seconds.unwrap_or_default(), nanos.unwrap_or_default())
    };
    // Read in this order, so that the time between the two reads does not count as suspension.
    let with = read(rustix::time::ClockId::Boottime);
    with.saturating_sub(read(rustix::time::ClockId::Monotonic))
}

#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn unix_millis(&self) -> UnixMillis {
        // Treat a time before 1970 as 1970: both are wrong, and neither is worth an error here.
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        UnixMillis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    fn time_suspended(&self) -> Duration {
        system_time_suspended()
    }
}
