//! An in-memory store that tracks which writes are durable, and can inject failures.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::memory::MemColumns;
use crate::traits::{Batch, Column, KeyRange, Order, Row, Store};

/// How many of the most recently synced batches a damaged disk can lose.
const MAX_LOSABLE_BATCHES: usize = 64;
/// Limits the length of `State::watermarks`. See [`Store::write_watermark`].
const MAX_WATERMARKS: usize = 16;

/// A simulated disk.
///
/// Batches are readable at once and durable after a sync. [`SimStore::after_crash`] returns the disk
/// after a power failure, and [`SimStore::after_damage`] a disk that lost synced data.
#[derive(Debug, Default)]
pub struct SimStore {
    state: Mutex<State>,
    changed: Condvar,
    is_blocking: bool,
}

#[derive(Debug, Default)]
struct State {
    visible: MemColumns,
    // The synced data that even a damaged disk keeps. Newer synced batches are in `synced`.
    durable: MemColumns,
    synced: VecDeque<Batch>,
    unsynced: VecDeque<Batch>,
    // The last durable watermark, followed by all later ones.
    watermarks: Vec<Vec<u8>>,
    writes: u64,
    syncs: u64,
    fail_at_write: Option<u64>,
    fail_at_sync: Option<u64>,
    syncs_held: bool,
    syncs_waiting: u64,
    closed: bool,
}

impl SimStore {
    /// Creates an empty disk whose calls never block.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty disk whose `is_blocking` is true, so syncs run on the log's flusher thread.
    pub fn blocking() -> Self {
        Self { is_blocking: true, ..Self::default() }
    }

    /// Returns the disk after a power failure that spares the first `survivors` unsynced batches.
    pub fn after_crash(&self, survivors: usize) -> Self {
        let state = self.lock();
        let batches = state.synced.len().saturating_add(survivors);
        // Any watermark since the last durable write may survive. `survivors` picks which.
        let watermark = state.watermarks.get(survivors % state.watermarks.len().max(1));
        self.with_surviving_batches(&state, batches, watermark)
    }

    /// Returns the disk after the process was killed and the device lost data: the last `lost`
    /// synced batches and all unsynced batches.
    pub fn after_damage(&self, lost: usize) -> Self {
        let state = self.lock();
        self.with_surviving_batches(
            &state,
            state.synced.len().saturating_sub(lost),
            state.watermarks.last(),
        )
    }

    fn with_surviving_batches(
        &self,
        state: &State,
        batches: usize,
        watermark: Option<&Vec<u8>>,
    ) -> Self {
        let mut durable = state.durable.clone();
        for batch in state.synced.iter().chain(&state.unsynced).take(batches) {
            durable.apply(batch);
        }
        let watermarks = watermark.into_iter().cloned().collect();
        let state = State { visible: durable.clone(), durable, watermarks, ..State::default() };
        Self { state: Mutex::new(state), changed: Condvar::new(), is_blocking: self.is_blocking }
    }

    pub fn unsynced_batch_count(&self) -> usize {
        self.lock().unsynced.len()
    }

    /// Makes the `count`-th write from now fail, once.
    pub fn fail_nth_write(&self, count: u64) {
        let mut state = self.lock();
        state.fail_at_write = Some(state.writes + count);
    }

    /// Makes the `count`-th sync from now fail, once.
    pub fn fail_nth_sync(&self, count: u64) {
        let mut state = self.lock();
        state.fail_at_sync = Some(state.syncs + count);
    }

    /// Blocks syncs until [`SimStore::release_syncs`].
    pub fn hold_syncs(&self) {
        self.lock().syncs_held = true;
    }

    pub fn release_syncs(&self) {
        self.lock().syncs_held = false;
        self.changed.notify_all();
    }

    /// Waits until a sync is blocked. Returns false on timeout.
    pub fn wait_for_held_sync(&self, limit: Duration) -> bool {
        let none_waits = |state: &mut State| state.syncs_waiting == 0;
        !self.changed.wait_while_for(&mut self.lock(), none_waits, limit).timed_out()
    }

    pub fn write_and_sync_counts(&self) -> (u64, u64) {
        let state = self.lock();
        (state.writes, state.syncs)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Store for SimStore {
    fn write(&self, batch: Batch) -> io::Result<()> {
        let mut state = self.lock();
        state.check_open()?;
        state.writes += 1;
        if state.fail_at_write == Some(state.writes) {
            return Err(io::Error::other("injected write failure"));
        }
        state.visible.apply(&batch);
        state.unsynced.push_back(batch);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.lock();
        state.check_open()?;
        // Only batches written before the sync began become durable.
        let promised = state.unsynced.len();
        state.syncs_waiting += 1;
        self.changed.notify_all();
        while state.syncs_held {
            self.changed.wait(&mut state);
        }
        state.syncs_waiting -= 1;
        state.syncs += 1;
        if state.fail_at_sync == Some(state.syncs) {
            return Err(io::Error::other("injected sync failure"));
        }
        let synced = state.unsynced.drain(..promised).collect::<Vec<_>>();
        state.synced.extend(synced);
        while state.synced.len() > MAX_LOSABLE_BATCHES {
            if let Some(batch) = state.synced.pop_front() {
                state.durable.apply(&batch);
            }
        }
        Ok(())
    }

    fn write_watermark(&self, watermark: &[u8], durable: bool) -> io::Result<()> {
        let mut state = self.lock();
        state.check_open()?;
        if durable || state.watermarks.len() == MAX_WATERMARKS {
            state.watermarks.clear();
        }
        state.watermarks.push(watermark.to_vec());
        Ok(())
    }

    fn read_watermark(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.lock().watermarks.last().cloned())
    }

    fn get(&self, column: Column, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let state = self.lock();
        state.check_open()?;
        Ok(state.visible.get(column, key))
    }

    fn scan(
        &self,
        column: Column,
        range: KeyRange,
        order: Order,
        limit: usize,
    ) -> io::Result<Vec<Row>> {
        let state = self.lock();
        state.check_open()?;
        Ok(state.visible.scan(column, range, order, limit))
    }

    fn is_blocking(&self) -> bool {
        self.is_blocking
    }

    fn close(&self) -> io::Result<()> {
        if self.lock().closed {
            return Ok(());
        }
        let synced = self.sync();
        self.lock().closed = true;
        synced
    }
}

impl State {
    fn check_open(&self) -> io::Result<()> {
        if self.closed { Err(io::Error::other("the store is closed")) } else { Ok(()) }
    }
}
