//! How long this node's disk and network take at present. Timeouts allow for both.

use std::collections::BTreeMap;
use std::time::Duration;

use keystead_types::NodeId;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Latencies(Mutex<Samples>);

#[derive(Debug, Default)]
struct Samples {
    last_sync: Duration,
    syncing_since: Option<Instant>,
    /// The durations of the last three answered calls to each member.
    calls: BTreeMap<NodeId, [Duration; 3]>,
    round_trip: Duration,
}

impl Latencies {
    pub(crate) fn begin_sync(&self, now: Instant) {
        self.lock().syncing_since.get_or_insert(now);
    }

    pub(crate) fn record_sync(&self, took: Duration) {
        let mut samples = self.lock();
        (samples.last_sync, samples.syncing_since) = (took, None);
    }

    pub(crate) fn syncing_since(&self) -> Option<Instant> {
        self.lock().syncing_since
    }

    /// Records how long a member took to answer a call that needs no disk.
    pub(crate) fn record_call(&self, member: NodeId, took: Duration) {
        let mut samples = self.lock();
        let calls = samples.calls.entry(member).or_insert([took; 3]);
        *calls = [calls[1], calls[2], took];
        samples.update_round_trip();
    }

    /// Forgets the calls to nodes that have left the cluster.
    pub(crate) fn retain_members(&self, is_member: impl Fn(NodeId) -> bool) {
        let mut samples = self.lock();
        samples.calls.retain(|id, _| is_member(*id));
        samples.update_round_trip();
    }

    /// Returns the time of a round trip to the most distant member.
    pub(crate) fn round_trip(&self) -> Duration {
        self.lock().round_trip
    }

    /// Returns the time of one step of Raft: a member gets a request, syncs, and answers. It assumes
    /// that the member's disk is like this node's.
    pub(crate) fn step(&self) -> Duration {
        let samples = self.lock();
        samples.last_sync + samples.round_trip
    }

    fn lock(&self) -> MutexGuard<'_, Samples> {
        self.0.lock()
    }
}

impl Samples {
    fn update_round_trip(&mut self) {
        // The quickest call shows the distance. Others may have had to connect, or met a busy member.
        let distances = self.calls.values().filter_map(|calls| calls.iter().min());
        self.round_trip = distances.max().copied().unwrap_or_default();
        metrics::gauge!("keystead_raft_round_trip_seconds").set(self.round_trip);
    }
}
