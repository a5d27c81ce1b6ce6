//! Caches the tail of the log in memory, so that normal operation reads no entries from disk.

use std::collections::VecDeque;

use openraft::EntryPayload;

use crate::types::Entry;

const MAX_BYTES: usize = 32 << 20;
/// The estimated size of an entry without its payload.
const OVERHEAD_BYTES: usize = 128;

/// Consecutive entries up to the end of the log.
#[derive(Debug)]
pub(super) struct Cache {
    entries: VecDeque<Entry>,
    // The index after the last log entry, even if the cache is empty.
    next_index: u64,
    bytes: usize,
}

impl Cache {
    pub(super) fn new(next_index: u64) -> Self {
        Self { entries: VecDeque::new(), next_index, bytes: 0 }
    }

    /// Returns the index of the first cached entry, or the next index if the cache is empty.
    pub(super) fn first_index(&self) -> u64 {
        self.next_index - self.entries.len() as u64
    }

    /// Returns the entries from `start` on. `start` must not be less than [`Cache::first_index`].
    pub(super) fn entries_from(&self, start: u64) -> impl Iterator<Item = &Entry> {
        let skip = usize::try_from(start.saturating_sub(self.first_index())).unwrap_or(usize::MAX);
        self.entries.iter().skip(skip)
    }

    pub(super) fn append(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            self.bytes += entry_bytes(&entry);
            self.next_index = entry.log_id.index.saturating_add(1);
            self.entries.push_back(entry);
        }
        while self.bytes > MAX_BYTES {
            self.pop_front();
        }
    }

    /// Removes the entries from `next_index` on.
    pub(super) fn truncate(&mut self, next_index: u64) {
        while let Some(entry) = self.entries.pop_back_if(|entry| entry.log_id.index >= next_index) {
            self.bytes -= entry_bytes(&entry);
        }
        self.next_index = self.next_index.min(next_index);
    }

    /// Removes the entries up to and including `upto`, which may lie beyond the end of the log.
    pub(super) fn purge(&mut self, upto: u64) {
        while self.entries.front().is_some_and(|entry| entry.log_id.index <= upto) {
            self.pop_front();
        }
        self.next_index = self.next_index.max(upto.saturating_add(1));
    }

    fn pop_front(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.bytes -= entry_bytes(&entry);
        }
    }
}

/// Estimates the size of an entry in memory and on the wire.
pub(super) fn entry_bytes(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.sealed.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    };
    OVERHEAD_BYTES + payload
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use openraft::vote::RaftLeaderId;

    use super::*;
    use crate::types::{LeaderId, LogId, Proposal};

    fn entry(index: u64, bytes: usize) -> Entry {
        let proposal = Proposal { id: [0; 16], sealed: Bytes::from(vec![0; bytes]) };
        let log_id = LogId::new(LeaderId::new(1, 1), index);
        Entry { log_id, payload: EntryPayload::Normal(proposal) }
    }

    fn indexes(cache: &Cache, start: u64) -> Vec<u64> {
        cache.entries_from(start).map(|entry| entry.log_id.index).collect()
    }

    #[test]
    fn evicts_the_oldest_entries_above_the_size_limit() {
        let mut cache = Cache::new(0);
        for index in 0..40 {
            cache.append(vec![entry(index, 1 << 20)]);
        }
        assert!(cache.bytes <= MAX_BYTES);
        assert_eq!(indexes(&cache, cache.first_index()).last(), Some(&39));
        assert!(cache.first_index() > 0);
    }

    #[test]
    fn truncate_and_purge_remove_cached_entries() {
        let mut cache = Cache::new(5);
        cache.append((5..10).map(|index| entry(index, 1)).collect());
        cache.truncate(8);
        assert_eq!(indexes(&cache, 6), [6, 7]);
        cache.purge(6);
        assert_eq!((cache.first_index(), indexes(&cache, 7)), (7, vec![7]));
        cache.purge(100);
        assert_eq!((cache.first_index(), cache.bytes), (101, 0));
        cache.append(vec![entry(101, 1)]);
        assert_eq!(indexes(&cache, 101), [101]);
    }
}
