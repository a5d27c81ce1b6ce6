//! Hands records from requests to the writer, in batches.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use keystead_audit_store::Leaf;
use keystead_state_machine::View;
use keystead_types::NodeId;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::SetOnce;

/// A request fails if its record is not written within this time.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_SPARE_BYTES: usize = 256 * 1024;
const MAX_QUEUED_BYTES: usize = 32 << 20;

type BatchResult = Arc<SetOnce<Result<(), Arc<str>>>>;

/// What the writer does in one round.
#[derive(Default)]
pub(crate) struct Batch {
    /// Records of this node.
    pub lines: Vec<u8>,
    /// The hashes of as many of `lines` as have one, from the start. The writer hashes the rest.
    pub leaves: Vec<Leaf>,
    /// Those of `lines` that record a change which is not in the replicated state.
    pub local_changes: Vec<u8>,
    /// This node and its latest View, whose records of changes are to be written.
    pub view: Option<(NodeId, Arc<View>)>,
    /// Whether to check that the files can be written, even if there are no records.
    pub checks: bool,
    pub reopens: bool,
    /// Whether to put the records on disk before the batch counts as written.
    pub syncs: bool,
    pub is_last: bool,
    pub result: BatchResult,
}

impl Batch {
    /// Drops the rest at once, because a View must not outlive its batch.
    fn into_buffers(self) -> (Vec<u8>, Vec<Leaf>) {
        (self.lines, self.leaves)
    }
}

#[derive(Default)]
struct State {
    batch: Batch,
    has_work: bool,
    writing_since: Option<Instant>,
    is_closed: bool,
}

#[derive(Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    has_work: Condvar,
    pub has_failed: AtomicBool,
}

/// Wakes the writer when it is dropped, also if the request that holds it is cancelled.
struct Wakeup<'a>(&'a Queue);

impl Drop for Wakeup<'_> {
    fn drop(&mut self) {
        self.0.has_work.notify_one();
    }
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Adds to the next batch. Returns its result, and whether the writer must be woken.
    fn add(&self, fill: impl FnOnce(&mut Batch)) -> Result<(BatchResult, bool), Arc<str>> {
        let mut state = self.lock();
        let is_stuck = state.writing_since.is_some_and(|since| since.elapsed() > WRITE_TIMEOUT);
        if is_stuck || state.batch.lines.len() > MAX_QUEUED_BYTES {
            self.has_failed.store(true, Ordering::Relaxed);
            return Err("its disk does not answer in time".into());
        }
        if state.is_closed {
            return Err("the node is stopping".into());
        }
        fill(&mut state.batch);
        state.is_closed = state.batch.is_last;
        let is_first = !std::mem::replace(&mut state.has_work, true);
        Ok((state.batch.result.clone(), is_first && state.writing_since.is_none()))
    }

    /// Adds to the next batch without waiting for it.
    pub fn push(&self, fill: impl FnOnce(&mut Batch)) {
        if self.add(fill).is_ok() {
            self.has_work.notify_one();
        }
    }

    /// Adds to the next batch, and waits until that is written.
    pub async fn submit(&self, fill: impl FnOnce(&mut Batch)) -> Result<(), Arc<str>> {
        let (result, must_wake) = self.add(fill)?;
        if must_wake {
            // Let the other requests that are ready join the batch: a wakeup costs more than a record.
            let _wakeup = Wakeup(self);
            tokio::task::yield_now().await;
        }
        let written = tokio::time::timeout(WRITE_TIMEOUT, result.wait()).await;
        written.map_or_else(|_| Err("its disk does not answer in time".into()), Clone::clone)
    }

    /// For the writer: waits for the next batch. After `timeout` it may be empty. The batch after it
    /// uses the buffers of `spare`.
    pub fn next_batch(&self, timeout: Duration, spare: Batch) -> Batch {
        let (mut lines, mut leaves) = spare.into_buffers();
        lines.clear();
        lines.shrink_to(MAX_SPARE_BYTES);
        leaves.clear();
        leaves.shrink_to(MAX_SPARE_BYTES / size_of::<Leaf>());
        let mut state = self.lock();
        state.writing_since = None;
        self.has_work.wait_while_for(&mut state, |state| !state.has_work, timeout);
        (state.has_work, state.writing_since) = (false, Some(Instant::now()));
        std::mem::replace(&mut state.batch, Batch { lines, leaves, ..Batch::default() })
    }
}
