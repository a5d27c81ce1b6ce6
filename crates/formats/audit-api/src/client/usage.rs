//! Who used a key: by the cluster's counts, and by records where it has none.

use crate::{Filter, Search, Usage, Wanted};
use anyhow::{Context, Result};
use keystead_audit_store::{Caller, Count, Gap, LogName, Record, Span};
use keystead_types::{CryptographicOperation, UnixMillis};

use super::coverage::Coverage;
use super::search::{next_page, search};
use super::transport::Transport;

/// A part of a day is counted by its records if the whole day has at most this many calls.
const MAX_CALLS_OF_PARTIAL_DAY: u64 = 2000;

#[derive(Debug, Clone)]
pub struct UsageQuery {
    /// An id, an ARN or an alias.
    pub key: String,
    /// Only the calls of this person. Counts may lack people, so records are read.
    pub person: Option<String>,
    pub since: Option<u64>,
    pub until: Option<u64>,
    pub ignores_counts: bool,
    /// How many records are read for a period without counts. The older ones become a gap.
    pub max_records: usize,
}

impl UsageQuery {
    /// Returns a query for all time, that a person can wait for.
    pub fn quick(key: &str) -> Self {
        Self {
            key: key.to_owned(),
            person: None,
            since: None,
            until: None,
            ignores_counts: false,
            max_records: 20_000,
        }
    }
}

#[derive(Debug, Default)]
pub struct KeyUsage {
    pub usage: Usage,
    pub coverage: Coverage,
    /// Whether the cluster had counts. Then it also knows the key.
    pub is_counted: bool,
    /// Whether the first or the last day counts whole, although the query has only a part of it.
    pub is_rounded: bool,
}

pub async fn key_usage(trail: &mut impl Transport, query: &UsageQuery) -> Result<KeyUsage> {
    let operations = CryptographicOperation::ALL.iter().map(ToString::to_string).collect();
    let person = query.person.clone();
    let filter = Filter { key: Some(query.key.clone()), person, operations, ..Filter::default() };
    let all =
        Search { filter, since: query.since, until: query.until, limit: 1, ..Search::default() };
    let (mut counts, mut coverage) = (
        Search { wanted: Wanted::Counts, by_material: true, by_person: true, ..all.clone() },
        Coverage::default(),
    );
    let counted = match query.ignores_counts || query.person.is_some() {
        true => None,
        false => next_page(trail, &mut counts, &mut coverage).await?.counted,
    };
    let Some(counted) = counted else { return count_records(trail, all, query.max_records).await };
    let mut found =
        KeyUsage { usage: counted.usage, coverage, is_counted: true, is_rounded: false };
    let during =
        |span: Span| Search { since: Some(span.earliest), until: Some(span.latest), ..all.clone() };
    for (span, whole_day) in counted.partial_days {
        let exact = match whole_day.calls() <= MAX_CALLS_OF_PARTIAL_DAY {
            true => Some(count_records(trail, during(span), query.max_records).await?),
            false => None,
        };
        let exact = exact.filter(|exact| exact.coverage.is_whole());
        found.is_rounded |= exact.is_none();
        found.usage.add_days(exact.map_or(whole_day, |exact| exact.usage));
    }
    for span in counted.uncounted {
        let read = count_records(trail, during(span), query.max_records).await?;
        found.usage.add_days(read.usage);
        found.coverage.add(read.coverage);
    }
    Ok(found)
}

async fn count_records(
    trail: &mut impl Transport,
    records: Search,
    limit: usize,
) -> Result<KeyUsage> {
    let (mut usage, mut unread) =
        (Usage::default(), Span { earliest: records.since.unwrap_or(0), ..Span::ALL });
    let count = |line: &str| {
        let record = Record::parse(line.as_bytes()).context("the node sent no record")?;
        // The newest come first.
        unread.latest = record.event_time.parse::<UnixMillis>()?.seconds();
        usage.add(&Caller::of(&record), Count::one(unread.latest));
        Ok(())
    };
    let mut end = search(trail, records, limit, count).await?;
    let cause = format!("this period has no counts, and only the newest {limit} records were read");
    end.coverage.add_gaps(end.has_more.then(|| Gap::lost(LogName::Requests, unread, cause)));
    Ok(KeyUsage { usage, coverage: end.coverage, ..KeyUsage::default() })
}
