//! The daily counts of key usage. A row has one kind of call on one key, for a period of 32 days.

use std::sync::Arc;

use prost::Message;
use rpds::RedBlackTreeMapSync;

use crate::proto::UsageRecord;
use crate::rows::{self, UsageRow};

#[derive(Debug, Clone, Default)]
pub struct UsageCounts {
    /// The records stay encoded, which takes less memory.
    pub(crate) rows: RedBlackTreeMapSync<UsageRow, Arc<[u8]>>,
    pub(crate) rows_by_period: RedBlackTreeMapSync<u64, usize>,
}

impl UsageCounts {
    pub const DAY_SECONDS: u64 = 24 * 3600;
    pub const KEPT_SECONDS: u64 = 400 * Self::DAY_SECONDS;
    pub const PERIOD_SECONDS: u64 = 32 * Self::DAY_SECONDS;
    /// A period with this many rows takes no further keys, and names no further callers.
    pub const ROWS_PER_PERIOD: usize = 32_768;

    pub fn periods(&self) -> impl Iterator<Item = u64> {
        self.rows_by_period.keys().copied()
    }

    /// Returns the rows of a key, which is written as `ACCOUNT/KEY_ID`.
    pub fn of_key(&self, key: &str, period: u64) -> impl Iterator<Item = UsageRecord> {
        self.encoded(key, period).filter_map(|record| UsageRecord::decode(record).ok())
    }

    pub fn has_key(&self, key: &str) -> bool {
        self.periods().any(|period| self.encoded(key, period).next().is_some())
    }

    /// Returns whether the period was full before it had a call of this key.
    pub fn leaves_out(&self, key: &str, period: u64) -> bool {
        self.rows_in(period) >= Self::ROWS_PER_PERIOD && self.encoded(key, period).next().is_none()
    }

    pub fn rows_in(&self, period: u64) -> usize {
        self.rows_by_period.get(&period).copied().unwrap_or_default()
    }

    pub(crate) fn encoded(&self, key: &str, period: u64) -> impl Iterator<Item = &[u8]> {
        self.rows.range(rows::usage_of_key(period, key)).map(|(_, record)| &**record)
    }
}
