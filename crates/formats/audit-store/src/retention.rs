//! The limits of a store, and what it reports when it drops records for them.

use crate::log::LogName;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// How long records are kept, in seconds.
    pub keep_requests_for: u64,
    pub keep_changes_for: u64,
    pub max_bytes: u64,
    /// Whether the oldest records are dropped at `max_bytes`. If not, no more are taken.
    pub drops_at_limit: bool,
}

impl Retention {
    pub(crate) fn keep_for(&self, log: LogName) -> u64 {
        if log == LogName::Requests { self.keep_requests_for } else { self.keep_changes_for }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropReason {
    Age,
    Size,
    /// The disk lacked space, and S3 has the records.
    Delivered,
    /// The disk lacked space, and S3 may lack the records.
    Space,
}

/// The records of one dropped segment.
#[derive(Debug, Clone)]
pub struct Dropped {
    pub log: LogName,
    pub reason: DropReason,
    pub first: u64,
    pub count: u64,
    /// The times of the earliest and the latest of them, in seconds.
    pub since: u64,
    pub until: u64,
}
