//! Wall clocks: the true time, and each host's clock, which a fault may skew.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use keystead_raft::traits::Clock;
use keystead_types::UnixMillis;
use tokio::time::Instant;

/// The true time at the start of the simulation.
const START_TIME: UnixMillis = UnixMillis(1_800_000_000_000);

pub(super) fn true_time(sim_start: Instant) -> UnixMillis {
    let passed = sim_start.elapsed().as_millis();
    START_TIME.plus(u64::try_from(passed).unwrap_or(u64::MAX))
}

#[derive(Debug, Clone)]
pub(super) struct HostClock {
    sim_start: Instant,
    offset_ms: Arc<AtomicI64>,
}

impl HostClock {
    /// Creates a clock that shows the true time.
    pub(super) fn new(sim_start: Instant) -> Self {
        Self { sim_start, offset_ms: Arc::default() }
    }

    pub(super) fn set_offset(&self, by_ms: i64) {
        self.offset_ms.store(by_ms, Ordering::Relaxed);
    }
}

impl Clock for HostClock {
    fn unix_millis(&self) -> UnixMillis {
        let off = self.offset_ms.load(Ordering::Relaxed);
        UnixMillis(true_time(self.sim_start).0.saturating_add_signed(off))
    }
}
