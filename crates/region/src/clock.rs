//! The node's clocks.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use keystead_raft::traits::{Clock, SystemClock};
use keystead_types::UnixMillis;

/// Returns the wall-clock time against which requests are evaluated.
pub fn now() -> UnixMillis {
    test_clock::shift(ServerClock.unix_millis())
}

/// The operating system's clocks, as Raft's `Clock`. Tests can skew the wall clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct ServerClock;

impl Clock for ServerClock {
    fn unix_millis(&self) -> UnixMillis {
        let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let millis = UnixMillis(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX));
        test_clock::skew(millis)
    }

    fn test_offset_ms(&self) -> u64 {
        test_clock::shift(UnixMillis(0)).0
    }

    fn time_suspended(&self) -> Duration {
        SystemClock.time_suspended()
    }
}

#[cfg(all(feature = "test-clock", not(debug_assertions)))]
compile_error!("the feature test-clock moves time and must not be in a release build");

#[cfg(feature = "test-clock")]
mod test_clock {
    use super::UnixMillis;

    /// Reads a number of seconds from the file that an environment variable names.
    fn read_offset_seconds(variable: &str) -> i64 {
        let text = std::env::var_os(variable).and_then(|path| std::fs::read_to_string(path).ok());
        text.and_then(|text| text.trim().parse().ok()).unwrap_or_default()
    }

    fn add_seconds(time: UnixMillis, seconds: i64) -> UnixMillis {
        UnixMillis(time.0.saturating_add_signed(seconds.saturating_mul(1000)))
    }

    /// Fast-forwards time equally on all nodes of a Region. Clock skew checks ignore this shift.
    pub(super) fn shift(time: UnixMillis) -> UnixMillis {
        add_seconds(time, read_offset_seconds("KEYSTEAD_TEST_CLOCK"))
    }

    /// Simulates a machine whose clock is wrong.
    pub(super) fn skew(time: UnixMillis) -> UnixMillis {
        add_seconds(time, read_offset_seconds("KEYSTEAD_TEST_CLOCK_OFFSET"))
    }
}

#[cfg(not(feature = "test-clock"))]
mod test_clock {
    use super::UnixMillis;

    pub(super) fn shift(time: UnixMillis) -> UnixMillis {
        time
    }

    pub(super) fn skew(time: UnixMillis) -> UnixMillis {
        time
    }
}
