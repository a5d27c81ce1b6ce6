//! Group commit: one thread syncs the log once for all pending writes.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use keystead_background::EssentialTask;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::ack_watermark::{LogEnd, WatermarkStore};
use crate::failpoint::{self, crash_point};
use crate::health::Health;
use crate::latencies::Latencies;
use crate::traits::{Clock, Store};
use crate::types::{IoFlushed, Vote};

/// A write that waits for a sync.
pub(super) enum SyncWaiter {
    /// Entries that were appended.
    Append { callback: IoFlushed, entry_count: usize, log_end: LogEnd },
    /// A vote that was saved.
    Vote { vote: Vote, waiter: oneshot::Sender<io::Result<()>> },
}

/// Syncs after writes, and completes the waiters in the order of the writes.
///
/// If the store's calls block, a dedicated thread syncs, and writes that arrive during a sync share
/// the next sync. Otherwise there is no thread, and each write starts its own sync at once.
pub(super) struct Flusher {
    syncer: Arc<Syncer>,
    thread: Option<FlusherThread>,
}

struct FlusherThread {
    // `Flusher::stop` drops this sender, which ends the thread.
    waiter_tx: Mutex<Option<Sender<SyncWaiter>>>,
    handle: Mutex<Option<JoinHandle<()>>>,
}

struct Syncer {
    store: Arc<dyn Store>,
    watermarks: Arc<WatermarkStore>,
    health: Health,
    clock: Arc<dyn Clock>,
    latencies: Arc<Latencies>,
}

impl Flusher {
    pub(super) fn start(
        store: Arc<dyn Store>,
        watermarks: Arc<WatermarkStore>,
        health: Health,
        clock: Arc<dyn Clock>,
        latencies: Arc<Latencies>,
    ) -> io::Result<Self> {
        let blocks = store.is_blocking();
        let syncer = Arc::new(Syncer { store, watermarks, health, clock, latencies });
        let thread = if blocks { Some(FlusherThread::start(Arc::clone(&syncer))?) } else { None };
        Ok(Self { syncer, thread })
    }

    /// Completes `done` once everything written before this call is on disk.
    ///
    /// Callers must submit their waiters in the order in which they wrote.
    pub(super) fn submit(&self, done: SyncWaiter) {
        let Some(thread) = &self.thread else {
            return self.syncer.sync_without_thread(done);
        };
        let sender = thread.waiter_tx.lock();
        let refused = match &*sender {
            Some(sender) => sender.send(done).err().map(|error| error.0),
            None => Some(done),
        };
        if let Some(done) = refused {
            done.complete(Err(io::Error::other("the flusher has stopped")));
        }
    }

    /// Stops the thread after it has completed all waiters.
    pub(super) fn stop(&self) {
        let Some(thread) = &self.thread else { return };
        thread.waiter_tx.lock().take();
        let handle = thread.handle.lock().take();
        if let Some(handle) = handle {
            // The supervisor has caught any panic, and has reported it.
            let _ = handle.join();
        }
    }
}

impl FlusherThread {
    fn start(syncer: Arc<Syncer>) -> io::Result<Self> {
        let (waiter_tx, arrivals) = channel();
        let latch = syncer.health.task_latch();
        let flush = move || syncer.run(&arrivals);
        let handle = EssentialTask::LogFlusher.spawn_thread("keystead-flush", flush, latch)?;
        Ok(Self { waiter_tx: Mutex::new(Some(waiter_tx)), handle: Mutex::new(Some(handle)) })
    }
}

impl Syncer {
    fn run(&self, arrivals: &Receiver<SyncWaiter>) {
        while let Ok(first) = arrivals.recv() {
            EssentialTask::LogFlusher.panic_point();
            let mut waiting = vec![first];
            waiting.extend(arrivals.try_iter());
            self.sync_batch(waiting);
        }
    }

    fn sync_batch(&self, waiting: Vec<SyncWaiter>) {
        let began = self.clock.monotonic();
        self.latencies.begin_sync(began);
        self.finish_sync(began, waiting, || {
            crash_point(failpoint::SYNC_BEFORE);
            self.store.sync()?;
            crash_point(failpoint::SYNC_AFTER);
            Ok(())
        });
    }

    fn sync_without_thread(self: &Arc<Self>, done: SyncWaiter) {
        let (syncer, began) = (Arc::clone(self), self.clock.monotonic());
        self.latencies.begin_sync(began);
        self.store
            .sync_then(Box::new(move |synced| syncer.finish_sync(began, vec![done], || synced)));
    }

    fn finish_sync(
        &self,
        began: Instant,
        waiting: Vec<SyncWaiter>,
        sync: impl FnOnce() -> io::Result<()>,
    ) {
        let synced = self.health.run_critical("syncing the disk", sync);
        let synced = synced.and_then(|()| {
            self.health.run_critical("noting what is promised", || self.advance_watermark(&waiting))
        });
        let took = self.clock.monotonic().duration_since(began);
        self.latencies.record_sync(took);
        let entry_count: usize = waiting.iter().map(SyncWaiter::entry_count).sum();
        metrics::histogram!("keystead_raft_sync_duration_seconds").record(took);
        metrics::histogram!("keystead_raft_sync_batch_entries").record(entry_count as f64);
        metrics::histogram!("keystead_raft_sync_seconds").record(took.as_secs_f64());
        metrics::histogram!("keystead_raft_sync_batch").record(entry_count as f64);
        for done in waiting {
            done.complete(match &synced {
                Ok(()) => Ok(()),
                Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
            });
        }
    }

    /// Records the newest synced vote and log id in the watermark, before they are acknowledged.
    fn advance_watermark(&self, waiting: &[SyncWaiter]) -> io::Result<()> {
        let vote = waiting.iter().rev().find_map(SyncWaiter::vote);
        self.watermarks.advance(waiting.iter().filter_map(SyncWaiter::log_end), vote)
    }
}

impl SyncWaiter {
    fn entry_count(&self) -> usize {
        match self {
            Self::Append { entry_count, .. } => *entry_count,
            Self::Vote { .. } => 0,
        }
    }

    fn log_end(&self) -> Option<LogEnd> {
        match self {
            Self::Append { log_end: end, .. } => Some(*end),
            Self::Vote { .. } => None,
        }
    }

    fn vote(&self) -> Option<Vote> {
        match self {
            Self::Append { .. } => None,
            Self::Vote { vote, .. } => Some(*vote),
        }
    }

    fn complete(self, result: io::Result<()>) {
        match self {
            Self::Append { callback, .. } => callback.io_completed(result),
            Self::Vote { waiter, .. } => {
                // The receiver is gone if the node is stopping.
                let _ = waiter.send(result);
            }
        }
    }
}
