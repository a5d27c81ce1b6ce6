//! Keeps the latest audit records in memory, so that tests can check which calls were made.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use keystead_audit_store::split_lines;
use parking_lot::{Mutex, MutexGuard};

use crate::sink::Sink;

/// The maximum total size of the kept records. About 30,000 records fit.
const MAX_BYTES: usize = 32 * 1024 * 1024;

#[derive(Debug, Default)]
pub struct RecentEvents(Mutex<RecentLines>);

#[derive(Debug, Default, Clone)]
pub struct RecentLines {
    /// The records as JSON without line feeds, oldest first.
    pub lines: VecDeque<Arc<[u8]>>,
    /// The number of older records that were evicted.
    pub evicted_count: u64,
    /// The number of records so far, also of those that were evicted or cleared.
    pub end: u64,
    total_bytes: usize,
}

impl Sink for RecentEvents {
    fn append(&self, lines: &[u8]) -> io::Result<()> {
        let mut kept = self.lock();
        for line in split_lines(lines) {
            (kept.total_bytes, kept.end) = (kept.total_bytes + line.len(), kept.end + 1);
            kept.lines.push_back(line.into());
        }
        while kept.total_bytes > MAX_BYTES
            && let Some(oldest) = kept.lines.pop_front()
        {
            kept.total_bytes -= oldest.len();
            kept.evicted_count += 1;
        }
        Ok(())
    }
}

impl RecentEvents {
    pub fn read(&self) -> RecentLines {
        self.lock().clone()
    }

    pub fn clear(&self) {
        let mut kept = self.lock();
        *kept = RecentLines { end: kept.end, ..RecentLines::default() };
    }

    fn lock(&self) -> MutexGuard<'_, RecentLines> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_records_are_evicted_and_counted() {
        let recent = RecentEvents::default();
        (0..5).for_each(|number| recent.append(&vec![number; MAX_BYTES / 3]).unwrap());
        let kept = recent.read();
        let first_bytes: Vec<_> = kept.lines.iter().map(|line| line[0]).collect();
        assert_eq!((first_bytes, kept.evicted_count), (vec![2, 3, 4], 2));
    }
}
