//! The clock that provides all timestamps of a run.

use std::time::Instant;

/// Measures the time since the run began.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clock(Instant);

impl Clock {
    pub(super) fn start() -> Self {
        Self(Instant::now())
    }

    pub(super) fn elapsed_nanos(self) -> u64 {
        u64::try_from(self.0.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    pub(super) fn elapsed_seconds(self) -> f64 {
        self.0.elapsed().as_secs_f64()
    }
}
