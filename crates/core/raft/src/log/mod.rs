//! Stores the Raft log, the vote, the commit index and the purge marker in a [`Store`].
//!
//! ```text
//! append ─┐                    ┌─► readable at once (cache and store)
//! vote   ─┼─► Store::write ────┤
//! purge  ─┘   (ordered)        └─► flusher: one sync for all waiting writes ─► acknowledged
//! ```

mod ack_watermark;
mod cache;
mod flusher;
mod reader;

use std::io;
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use openraft::storage::RaftLogStorage;
use openraft::{LogState, RaftLogReader};
use parking_lot::{Mutex, MutexGuard};

use crate::election::election_grace::ElectionGrace;
use crate::failpoint::{self, crash_point};
use crate::health::Health;
use crate::history::landmark::Landmark;
use crate::proto_codec::ProtoCodec;
use crate::traits::{Batch, Clock, Column, Order, Store};
use crate::types::{Entry, IoFlushed, LogId, TypeConfig, Vote};
use ack_watermark::{Watermark, WatermarkStore, finalise_watermark};
use cache::Cache;
use flusher::{Flusher, SyncWaiter};

pub(crate) use ack_watermark::{acknowledged_entry, first_watermark};
pub(crate) use reader::LogReader;

/// Row keys in the column `raft_meta`. The key 0x01 is taken by `crate::format`.
mod meta {
    pub(super) const VOTE: [u8; 1] = [0x02];
    pub(super) const COMMITTED: [u8; 1] = [0x03];
    pub(super) const PURGED: [u8; 1] = [0x04];
}

/// The log of one node. Clones share it.
#[derive(Clone)]
pub(crate) struct LogStore {
    shared: Arc<Shared>,
}

/// The state that the log shares with its readers.
struct Shared {
    store: Arc<dyn Store>,
    health: Health,
    flusher: Flusher,
    election_grace: Arc<ElectionGrace>,
    watermarks: Arc<WatermarkStore>,
    state: Mutex<State>,
    /// The vote, for readers that must not wait for `state`, which is locked during writes.
    vote: Mutex<Option<Vote>>,
    version: AtomicU64,
    read_failure: Mutex<Option<String>>,
}

/// An in-memory copy of the log's metadata and its tail.
struct State {
    last_purged: Option<LogId>,
    // The index of the first entry, or of the next one if the log is empty.
    first_index: u64,
    last: Option<LogId>,
    vote: Option<Vote>,
    committed: Option<LogId>,
    cache: Cache,
    // Counts truncations and purges, so that a reader notices one that happens during its scan.
    removal_count: u64,
}

/// Whether the log of a stopped node ends before what the node has acknowledged, or is damaged.
pub(crate) fn has_lost_data(store: &Arc<dyn Store>) -> bool {
    let checked = State::read(&**store).and_then(|state| {
        let found = Watermark { vote: state.vote, last_log_id: state.last };
        WatermarkStore::open(Arc::clone(store), found)
    });
    checked.is_err()
}

impl LogStore {
    /// Loads the log from the store.
    ///
    /// # Errors
    /// The log is damaged, has a gap, or lacks entries that this node has acknowledged (see
    /// `ack_watermark`). The node must not start with an empty log in place of such a log.
    pub(crate) fn open(
        store: Arc<dyn Store>,
        health: Health,
        clock: Arc<dyn Clock>,
        election_grace: Arc<ElectionGrace>,
    ) -> io::Result<Self> {
        let state = State::read(&*store)?;
        state.check_readable_without_gaps(&*store)?;
        let found = Watermark { vote: state.vote, last_log_id: state.last };
        let watermarks = Arc::new(WatermarkStore::open(Arc::clone(&store), found)?);
        store.set_watermark_final(None)?;
        let flusher = Flusher::start(
            Arc::clone(&store),
            Arc::clone(&watermarks),
            health.clone(),
            clock,
            Arc::clone(election_grace.latencies()),
        )?;
        let (vote, version) = (Mutex::new(state.vote), AtomicU64::new(0));
        let shared = Shared {
            store,
            health,
            flusher,
            election_grace,
            watermarks,
            state: Mutex::new(state),
            vote,
            version,
            read_failure: Mutex::new(None),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Returns the index up to which entries are purged, both in memory and in the store.
    pub(crate) fn purged_index(&self) -> Option<u64> {
        self.shared.lock().last_purged.map(|log_id| log_id.index)
    }

    /// Returns the id of the last entry, even if that entry was purged.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.shared.lock().last
    }

    /// Returns the entry at an index, unless it is purged or cannot be read.
    pub(crate) async fn landmark_at(&self, index: u64) -> Option<Landmark> {
        let mut reader = LogReader::new(Arc::clone(&self.shared));
        reader.try_get_log_entries(index..=index).await.ok()?.first().map(Landmark::of_entry)
    }

    /// Like [`Self::landmark_at`], for a caller on a thread that may block.
    pub(crate) fn stored_landmark_at(&self, index: u64) -> Option<Landmark> {
        let key = log_key(index).to_vec();
        let value = self.shared.store.get(Column::RaftLog, &key).ok()??;
        decode_row((key, value)).ok().as_ref().map(Landmark::of_entry)
    }

    /// Returns the first few megabytes of the entries in `[start, end)`, or none if `start` is purged.
    pub(crate) async fn read_chunk(&self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        LogReader::new(Arc::clone(&self.shared)).read_chunk(start, end).await
    }

    /// Returns the last error with which replication failed to read this log.
    pub(crate) fn read_failure(&self) -> Option<String> {
        self.shared.read_failure.lock().clone()
    }

    pub(crate) fn forget_read_failure(&self) {
        *self.shared.read_failure.lock() = None;
    }

    /// Returns the vote. It changes before this node grants a later one, or follows a later leader.
    pub(crate) fn vote(&self) -> Option<Vote> {
        *self.shared.vote.lock()
    }

    /// Returns a number that grows before the vote changes, and before new entries can be read.
    pub(crate) fn version(&self) -> u64 {
        self.shared.version.load(Ordering::SeqCst)
    }

    /// Syncs what was written, ends the flusher's thread, and stores `landmarks` with the log's end.
    pub(crate) fn stop(&self, landmarks: &[u8]) {
        self.shared.flusher.stop();
        if self.shared.health.check().is_ok() {
            // Without this note, which a full disk may refuse, health only advises more care.
            let _ = finalise_watermark(&*self.shared.store, self.last_log_id(), landmarks);
        }
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        self.shared.health.check()?;
        let state = self.shared.lock();
        Ok(LogState { last_purged_log_id: state.last_purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.shared.version.fetch_add(1, Ordering::SeqCst);
        *self.shared.vote.lock() = Some(*vote);
        self.shared.election_grace.before_saving_vote(vote);
        let durable = {
            let mut state = self.shared.lock();
            let mut batch = Batch::default();
            batch.put(Column::RaftMeta, meta::VOTE, vote.encode());
            crash_point(failpoint::VOTE_BEFORE_WRITE);
            self.shared.write("saving the vote", batch)?;
            crash_point(failpoint::VOTE_AFTER_WRITE);
            state.vote = Some(*vote);
            let (done, durable) = tokio::sync::oneshot::channel();
            self.shared.flusher.submit(SyncWaiter::Vote { vote: *vote, waiter: done });
            durable
        };
        let saved = durable.await;
        self.shared.election_grace.after_saving_vote();
        saved.map_err(|_| io::Error::other("the flusher has stopped"))?
    }

    /// Saves the commit index without a sync. If it is lost, the node learns it again. A node that
    /// crashed applies its log up to this index, because the stored rows may be older.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let mut state = self.shared.lock();
        let mut batch = Batch::default();
        match &committed {
            Some(log_id) => batch.put(Column::RaftMeta, meta::COMMITTED, log_id.encode()),
            None => batch.delete(Column::RaftMeta, meta::COMMITTED),
        }
        self.shared.write("saving the commit index", batch)?;
        state.committed = committed;
        if let Some(log_id) = committed {
            self.shared.election_grace.note_commit(log_id.leader_id.term);
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        self.shared.health.check()?;
        Ok(self.shared.lock().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IoFlushed) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        self.shared.version.fetch_add(1, Ordering::SeqCst);
        let mut state = self.shared.lock();
        let batch = state.batch_to_append(&entries)?;
        let count = entries.len();
        if !batch.is_empty() {
            crash_point(failpoint::LOG_BEFORE_WRITE);
            self.shared.write("appending to the log", batch)?;
            crash_point(failpoint::LOG_AFTER_WRITE);
        }
        state.append(entries);
        let end = self.shared.watermarks.capture_log_end(state.last);
        self.shared.flusher.submit(SyncWaiter::Append {
            callback,
            entry_count: count,
            log_end: end,
        });
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let mut state = self.shared.lock();
        let next = last_log_id.map_or(0, |log_id| log_id.index.saturating_add(1));
        if next >= state.next_index() {
            return self.shared.health.check();
        }
        let watermarks = &self.shared.watermarks;
        self.shared.health.run_critical("noting a shorter log", || {
            watermarks.lower_before_truncation(last_log_id)
        })?;
        let mut batch = Batch::default();
        batch.delete_range(Column::RaftLog, log_key(next), LOG_END);
        self.shared.write("truncating the log", batch)?;
        state.truncate(next, last_log_id);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        let mut state = self.shared.lock();
        // Write the marker and delete the entries atomically, or a crash could prevent a restart.
        let mut batch = Batch::default();
        batch.put(Column::RaftMeta, meta::PURGED, log_id.encode());
        let end = log_id.index.saturating_add(1);
        batch.delete_range(Column::RaftLog, log_key(0), log_key(end));
        crash_point(failpoint::PURGE_BEFORE_WRITE);
        self.shared.write("purging the log", batch)?;
        crash_point(failpoint::PURGE_AFTER_WRITE);
        state.purge(log_id);
        Ok(())
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn write(&self, what: &str, batch: Batch) -> io::Result<()> {
        self.health.run_critical(what, || self.store.write(batch))
    }
}

/// Makes an empty log start after `last`, the last entry applied to the state, and saves `vote`.
pub(crate) fn start_log_after(batch: &mut Batch, last: LogId, vote: &Vote) {
    batch.put(Column::RaftMeta, meta::PURGED, last.encode());
    batch.put(Column::RaftMeta, meta::VOTE, vote.encode());
}

/// Returns the last entry that a stopped node knew to be committed.
pub(crate) fn committed(store: &dyn Store) -> io::Result<Option<LogId>> {
    read_meta(store, &meta::COMMITTED, "commit index")
}

/// Calls `each` for the stored entries in `indexes`. They must not change during this call.
pub(crate) fn for_each_entry(
    store: &dyn Store,
    indexes: RangeInclusive<u64>,
    mut each: impl FnMut(Entry) -> io::Result<()>,
) -> io::Result<()> {
    let (mut next, end) = indexes.into_inner();
    let State { first_index: first, last, .. } = State::read(store)?;
    if last.is_some_and(|last| last.index >= next) && first > next {
        return Err(damaged_log_error(format!(
            "the log begins at {first}, the state ends before {next}"
        )));
    }
    while next <= end {
        let range =
            (Bound::Included(log_key(next).to_vec()), Bound::Included(log_key(end).to_vec()));
        let rows = store.scan(Column::RaftLog, range, Order::Ascending, ROWS_PER_SCAN)?;
        if rows.is_empty() {
            return Ok(());
        }
        for row in rows {
            let entry = decode_row(row)?;
            if entry.log_id.index != next {
                return Err(damaged_log_error(format!("entry {next} is missing")));
            }
            next += 1;
            each(entry)?;
        }
    }
    Ok(())
}

impl State {
    fn read(store: &dyn Store) -> io::Result<Self> {
        let last_purged = read_meta::<LogId>(store, &meta::PURGED, "purge marker")?;
        let vote = read_meta::<Vote>(store, &meta::VOTE, "vote")?;
        let committed = committed(store)?;
        let first = first_entry_in_order(store, Order::Ascending)?;
        let last = first_entry_in_order(store, Order::Descending)?;
        let expected = last_purged.map_or(0, |log_id| log_id.index.saturating_add(1));
        if let Some(first) = &first
            && first.log_id.index != expected
        {
            let found = first.log_id.index;
            return Err(damaged_log_error(format!(
                "the log begins at {found} instead of {expected}"
            )));
        }
        let last = last.map(|entry| entry.log_id).or(last_purged);
        let cache = Cache::new(last.map_or(0, |log_id| log_id.index.saturating_add(1)));
        Ok(Self {
            last_purged,
            first_index: expected,
            last,
            vote,
            committed,
            cache,
            removal_count: 0,
        })
    }

    /// Checks that all entries are readable, even applied ones. An unreadable entry would otherwise
    /// show only when a lagging member needs it.
    fn check_readable_without_gaps(&self, store: &dyn Store) -> io::Result<()> {
        let mut next = self.first_index;
        loop {
            let range = (Bound::Included(log_key(next).to_vec()), Bound::Unbounded);
            let rows = store.scan(Column::RaftLog, range, Order::Ascending, ROWS_PER_SCAN)?;
            if rows.is_empty() {
                return Ok(());
            }
            for (key, _) in rows {
                if key != log_key(next) {
                    return Err(damaged_log_error(format!("entry {next} is missing")));
                }
                next += 1;
            }
        }
    }

    /// Builds the batch that stores `entries`. Fails if they would leave a gap in the log. Raft
    /// would not notice a gap, because it checks only the last entry.
    fn batch_to_append(&self, entries: &[Entry]) -> io::Result<Batch> {
        let mut batch = Batch::default();
        let mut last = self.last.map(|log_id| log_id.index);
        for entry in entries {
            let index = entry.log_id.index;
            if let Some(last) = last
                && last.checked_add(1) != Some(index)
            {
                return Err(damaged_log_error(format!(
                    "entry {index} does not follow entry {last}"
                )));
            }
            batch.put(Column::RaftLog, log_key(index), entry.encode());
            last = Some(index);
        }
        Ok(batch)
    }

    fn append(&mut self, entries: Vec<Entry>) {
        if let (Some(first), Some(last)) = (entries.first(), entries.last()) {
            if self.last.is_none() {
                self.first_index = first.log_id.index;
            }
            self.last = Some(last.log_id);
        }
        self.cache.append(entries);
    }

    fn truncate(&mut self, next: u64, last: Option<LogId>) {
        self.cache.truncate(next);
        self.last = last.or(self.last_purged);
        self.removal_count += 1;
    }

    fn purge(&mut self, upto: LogId) {
        self.last_purged = Some(upto);
        self.first_index = upto.index.saturating_add(1);
        // A snapshot may cover more than the log ever held.
        if self.last.is_none_or(|last| last.index <= upto.index) {
            self.last = Some(upto);
        }
        self.cache.purge(upto.index);
        self.removal_count += 1;
    }

    /// The index after the last entry.
    fn next_index(&self) -> u64 {
        self.last.map_or(0, |log_id| log_id.index.saturating_add(1))
    }
}

const ROWS_PER_SCAN: usize = 256;

/// A key greater than that of every entry.
const LOG_END: [u8; 9] = [0xff; 9];

fn log_key(index: u64) -> [u8; 8] {
    index.to_be_bytes()
}

fn read_meta<T: ProtoCodec>(store: &dyn Store, key: &[u8], what: &str) -> io::Result<Option<T>> {
    store.get(Column::RaftMeta, key)?.map(|bytes| T::decode(bytes, what)).transpose()
}

fn first_entry_in_order(store: &dyn Store, order: Order) -> io::Result<Option<Entry>> {
    let everything = (Bound::Unbounded, Bound::Unbounded);
    let rows = store.scan(Column::RaftLog, everything, order, 1)?;
    rows.into_iter().next().map(decode_row).transpose()
}

/// Decodes the entry in a row, and checks that its index matches the row key.
fn decode_row((key, value): crate::traits::Row) -> io::Result<Entry> {
    let key: [u8; 8] = key
        .try_into()
        .map_err(|_| damaged_log_error("a key of the log is not eight bytes long".to_owned()))?;
    let index = u64::from_be_bytes(key);
    let entry = Entry::decode(value, &format!("log entry {index}"))?;
    if entry.log_id.index != index {
        let found = entry.log_id.index;
        return Err(damaged_log_error(format!("log entry {index} says that it is {found}")));
    }
    Ok(entry)
}

fn damaged_log_error(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the log is damaged: {why}"))
}
