//! Limits the records of callers that are not authenticated. Beyond a budget they are only counted.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::{Event, Parameters};

const BURST: u32 = 10_000;
const INTERVAL_PER_RECORD: Duration = Duration::from_millis(200);
/// How often the counts become a record.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// The most pairs of address and error code in one report. Further ones are counted together.
const MAX_GROUPS: usize = 32;

pub(crate) struct Strangers {
    tokens: u32,
    refilled_at: Instant,
    counts: BTreeMap<(String, String), u64>,
    counting_since: Option<Instant>,
}

impl Strangers {
    pub fn new() -> Self {
        Self {
            tokens: BURST,
            refilled_at: Instant::now(),
            counts: BTreeMap::new(),
            counting_since: None,
        }
    }

    /// Returns whether the event may be recorded. If not, it is counted.
    pub fn admit(&mut self, event: &Event) -> bool {
        let intervals = self.refilled_at.elapsed().div_duration_f64(INTERVAL_PER_RECORD) as u32;
        self.refilled_at += INTERVAL_PER_RECORD * intervals;
        self.tokens = BURST.min(self.tokens.saturating_add(intervals));
        if self.tokens > 0 {
            self.tokens -= 1;
            return true;
        }
        let code = event.error_code.as_deref().unwrap_or_default();
        let mut group = (event.source_ip_address.0.to_string(), code.to_owned());
        if self.counts.len() >= MAX_GROUPS && !self.counts.contains_key(&group) {
            group = ("other".to_owned(), "other".to_owned());
        }
        *self.counts.entry(group).or_default() += 1;
        self.counting_since.get_or_insert_with(Instant::now);
        metrics::counter!("keystead_audit_counted_total").increment(1);
        false
    }

    /// Returns the counts and forgets them, if they are due or if the node stops.
    pub fn take_counts(&mut self, is_stopping: bool) -> Option<Parameters> {
        let since = self
            .counting_since
            .take_if(|since| is_stopping || since.elapsed() >= REPORT_INTERVAL)?;
        let groups = std::mem::take(&mut self.counts).into_iter().map(|((address, code), count)| {
            json!({ "sourceIPAddress": address, "errorCode": code, "count": count })
        });
        Some(
            Parameters::new()
                .count("seconds", since.elapsed().as_secs())
                .list("requests", groups.collect()),
        )
    }
}
