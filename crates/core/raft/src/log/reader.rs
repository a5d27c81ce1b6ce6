//! Reads the log: from the cache where possible, otherwise from the store in bounded chunks.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt, TryStreamExt, stream};
use openraft::RaftLogReader;
use tokio::time::sleep;

use super::cache::entry_bytes;
use super::{Shared, damaged_log_error, decode_row, log_key};
use crate::blocking::run_maybe_blocking;
use crate::traits::{Column, Order};
use crate::types::{Entry, TypeConfig, Vote};

/// The size limit of one chunk of entries. A chunk must fit easily into one message to a peer.
const MAX_READ_BYTES: usize = 2 << 20;
/// The delay before a failed read is retried once. It also slows openraft's own retries.
const FAILED_READ_DELAY: Duration = Duration::from_millis(500);
const ROWS_PER_SCAN: u64 = super::ROWS_PER_SCAN as u64;

#[derive(Clone)]
pub(crate) struct LogReader {
    shared: Arc<Shared>,
}

impl LogReader {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    /// Returns nothing if the entry `start` is purged. Replication would send later entries as if
    /// they began at `start`, and the gap would stop the follower.
    pub(super) async fn read_chunk(&self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let entries = self.read(start, end, MAX_READ_BYTES).await?;
        let begins_at_start = entries.first().is_some_and(|first| first.log_id.index == start);
        Ok(if begins_at_start { entries } else { Vec::new() })
    }

    /// Returns the existing entries in `[start, end)`, up to `max_bytes` in total. The first entry
    /// is returned even if it alone exceeds `max_bytes`.
    async fn read(&self, start: u64, end: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        self.shared.health.check()?;
        loop {
            let part = CachedRange::read(&self.shared, start, end, max_bytes);
            if part.start == part.first_cached {
                return Ok(part.entries);
            }
            let removal_count = part.removal_count;
            let entries = self.prepend_from_store(part, max_bytes).await;
            // Retry if entries were removed or replaced between reading the cache and the store.
            if self.shared.lock().removal_count == removal_count {
                return entries;
            }
        }
    }

    async fn prepend_from_store(
        &self,
        part: CachedRange,
        max_bytes: usize,
    ) -> io::Result<Vec<Entry>> {
        let shared = Arc::clone(&self.shared);
        let (start, end) = (part.start, part.first_cached);
        let blocks = self.shared.store.is_blocking();
        let mut entries =
            run_maybe_blocking(blocks, move || read_rows(&shared, start, end, max_bytes)).await?;
        let read = entries.last().map(|entry| entry.log_id.index.saturating_add(1));
        if read == Some(end) {
            let left = max_bytes.saturating_sub(entries.iter().map(entry_bytes).sum());
            extend_within_budget(&mut entries, part.entries.into_iter(), left);
        }
        Ok(entries)
    }
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        let (start, end) = half_open_bounds(&range);
        self.read(start, end, usize::MAX).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        self.shared.health.check()?;
        Ok(self.shared.lock().vote)
    }

    /// Only replication calls this, and openraft stops the leader if it returns an error. The quorum
    /// may need the leader's vote, so a failed read returns no entries and sets `read_failure`.
    /// A background task then transfers the leadership.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        if let Ok(entries) = self.read_chunk(start, end).await {
            return Ok(entries);
        }
        self.shared.health.check()?;
        sleep(FAILED_READ_DELAY).await;
        self.read_chunk(start, end).await.or_else(|error| {
            self.shared.health.check()?;
            if self.shared.read_failure.lock().replace(error.to_string()).is_none() {
                tracing::error!(%error, "this leader cannot read log entries that a member needs");
            }
            Ok(Vec::new())
        })
    }

    /// Reads in chunks, because after a restart the range may cover most of the log.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<Entry>> + Send
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        let (start, end) = half_open_bounds(&range);
        let reader = self.clone();
        let pieces = stream::try_unfold(start, move |at| {
            let reader = reader.clone();
            async move {
                if at >= end {
                    return Ok(None);
                }
                let entries = reader.read(at, end, MAX_READ_BYTES).await?;
                let next = entries.last().map(|entry| entry.log_id.index.saturating_add(1));
                Ok::<_, io::Error>(next.map(|next| (stream::iter(entries).map(Ok), next)))
            }
        });
        Box::pin(pieces.try_flatten())
    }
}

/// The part of a read that the cache can serve.
struct CachedRange {
    // The first requested index that the log still has.
    start: u64,
    // The index of the first entry that is read from the cache.
    first_cached: u64,
    entries: Vec<Entry>,
    removal_count: u64,
}

impl CachedRange {
    fn read(shared: &Shared, start: u64, end: u64, max_bytes: usize) -> Self {
        let state = shared.lock();
        let start = start.max(state.first_index);
        let end = end.min(state.next_index());
        let first_cached = state.cache.first_index().clamp(start, end.max(start));
        let mut entries = Vec::new();
        if start < end {
            let count = usize::try_from(end - first_cached).unwrap_or(usize::MAX);
            let cached = state.cache.entries_from(first_cached).take(count).cloned();
            extend_within_budget(&mut entries, cached, max_bytes);
        }
        Self { start, first_cached, entries, removal_count: state.removal_count }
    }
}

/// Appends entries to `list` while they fit in `budget` bytes. An empty `list` takes one anyway.
fn extend_within_budget(
    list: &mut Vec<Entry>,
    entries: impl Iterator<Item = Entry>,
    mut budget: usize,
) {
    for entry in entries {
        let bytes = entry_bytes(&entry);
        if bytes > budget && !list.is_empty() {
            return;
        }
        budget = budget.saturating_sub(bytes);
        list.push(entry);
    }
}

fn read_rows(shared: &Shared, start: u64, end: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
    let mut entries: Vec<Entry> = Vec::new();
    let (mut at, mut bytes) = (start, 0);
    while at < end && bytes < max_bytes {
        let stop = end.min(at.saturating_add(ROWS_PER_SCAN));
        let range =
            (Bound::Included(log_key(at).to_vec()), Bound::Excluded(log_key(stop).to_vec()));
        let limit = usize::try_from(stop - at).unwrap_or(usize::MAX);
        for row in shared.store.scan(Column::RaftLog, range, Order::Ascending, limit)? {
            let entry = decode_row(row)?;
            if entry.log_id.index != at {
                return Err(damaged_log_error(format!("entry {at} is missing")));
            }
            bytes = bytes.saturating_add(entry_bytes(&entry));
            if bytes > max_bytes && !entries.is_empty() {
                return Ok(entries);
            }
            entries.push(entry);
            at += 1;
        }
        if at < stop {
            return Err(damaged_log_error(format!("entry {at} is missing")));
        }
    }
    Ok(entries)
}

fn half_open_bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}
