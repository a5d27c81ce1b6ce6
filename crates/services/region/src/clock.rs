//! The node's clocks.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use keystead_raft::traits::{Clock, SystemClock};
use keystead_test_hooks::{shift_clock, skew_clock};
use keystead_types::UnixMillis;

/// Returns the wall-clock time against which requests are evaluated.
pub fn now() -> UnixMillis {
    UnixMillis(shift_clock(ServerClock.unix_millis().0))
}

/// The operating system's clocks, as Raft's `Clock`. Tests can skew the wall clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct ServerClock;

impl Clock for ServerClock {
    fn unix_millis(&self) -> UnixMillis {
        let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        UnixMillis(skew_clock(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)))
    }

    fn test_offset_ms(&self) -> u64 {
        shift_clock(0)
    }

    fn time_suspended(&self) -> Duration {
        SystemClock.time_suspended()
    }
}
