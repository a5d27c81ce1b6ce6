//! A host's simulated disk: synced data survives a crash, and syncs take time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fmt, io};

use fastrand::Rng;
use keystead_raft::SimStore;
use keystead_raft::traits::{Batch, Column, KeyRange, Order, Row, Store, SyncCallback};
use tokio::sync::mpsc;
use tokio::time::sleep;

/// The upper bound on the number of batches that a damaged disk loses.
const MAX_LOST_BATCHES: usize = 32;
const MAX_SYNC_DELAY: Duration = Duration::from_millis(8);

/// A [`SimStore`] whose syncs take simulated time. One sync serves all waiting callers.
pub(super) struct Disk {
    store: Arc<SimStore>,
    sync_waiters: mpsc::UnboundedSender<SyncCallback>,
    /// The milliseconds that each sync takes besides its random delay.
    extra_sync_ms: Arc<AtomicU64>,
}

impl Disk {
    pub(super) fn new(store: SimStore, rng: Rng) -> Self {
        let store = Arc::new(store);
        let (sync_waiters, arrivals) = mpsc::unbounded_channel();
        let extra_sync_ms = Arc::default();
        tokio::spawn(serve_syncs(Arc::clone(&store), arrivals, Arc::clone(&extra_sync_ms), rng));
        Self { store, sync_waiters, extra_sync_ms }
    }

    pub(super) fn set_extra_sync_ms(&self, milliseconds: u64) {
        self.extra_sync_ms.store(milliseconds, Ordering::Relaxed);
    }

    /// Returns the contents after a power failure, which keeps a random prefix of unsynced writes.
    pub(super) fn after_crash(&self, rng: &mut Rng) -> SimStore {
        self.store.after_crash(rng.usize(0..=self.store.unsynced_batch_count()))
    }

    /// Returns the contents after the disk has lost some of its most recently synced writes.
    pub(super) fn after_damage(&self, rng: &mut Rng) -> SimStore {
        self.store.after_damage(rng.usize(1..MAX_LOST_BATCHES))
    }

    /// Returns all that was written, as a snapshot of a frozen file system has it.
    pub(super) fn contents(&self) -> SimStore {
        self.store.after_crash(self.store.unsynced_batch_count())
    }

    pub(super) fn fail_next_sync(&self) {
        self.store.fail_nth_sync(1);
    }
}

async fn serve_syncs(
    store: Arc<SimStore>,
    mut arrivals: mpsc::UnboundedReceiver<SyncCallback>,
    extra_sync_ms: Arc<AtomicU64>,
    rng: Rng,
) {
    let mut rng = rng;
    while let Some(first) = arrivals.recv().await {
        let mut sync_waiters = vec![first];
        while let Ok(next) = arrivals.try_recv() {
            sync_waiters.push(next);
        }
        let extra = Duration::from_millis(extra_sync_ms.load(Ordering::Relaxed));
        sleep(extra + MAX_SYNC_DELAY.mul_f64(rng.f64().powi(3))).await;
        let failure = store.sync().err().map(|error| (error.kind(), error.to_string()));
        for done in sync_waiters {
            done(match &failure {
                None => Ok(()),
                Some((kind, why)) => Err(io::Error::new(*kind, why.clone())),
            });
        }
    }
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Disk")
            .field("unsynced", &self.store.unsynced_batch_count())
            .finish_non_exhaustive()
    }
}

impl Store for Disk {
    fn write(&self, batch: Batch) -> io::Result<()> {
        self.store.write(batch)
    }

    fn sync(&self) -> io::Result<()> {
        self.store.sync()
    }

    fn sync_then(&self, done: SyncCallback) {
        // Sending fails only at the end of the simulation, when no task waits for the result.
        let _ = self.sync_waiters.send(done);
    }

    fn write_watermark(&self, note: &[u8], durable: bool) -> io::Result<()> {
        self.store.write_watermark(note, durable)
    }

    fn read_watermark(&self) -> io::Result<Option<Vec<u8>>> {
        self.store.read_watermark()
    }

    fn get(&self, column: Column, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.store.get(column, key)
    }

    fn scan(
        &self,
        column: Column,
        range: KeyRange,
        order: Order,
        limit: usize,
    ) -> io::Result<Vec<Row>> {
        self.store.scan(column, range, order, limit)
    }

    fn is_blocking(&self) -> bool {
        self.store.is_blocking()
    }

    fn close(&self) -> io::Result<()> {
        self.store.close()
    }
}
