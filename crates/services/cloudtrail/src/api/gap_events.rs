//! LookupEvents has no field for missing records, so an event stands in their place: once in all pages,
//! at the end of its period, and within `MaxResults`.

use std::cmp::Reverse;
use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use keystead_audit::{Event, Parameters};
use keystead_audit_store::{Cursor, Gap, LogName, Page, Query, Span};
use keystead_crypto::digest::sha256;
use keystead_region::clock;
use keystead_types::{Region, UnixMillis};
use serde_json::json;

/// More gaps on one page become one event, so that the token stays short.
const MAX_GAPS: usize = 40;

/// What `NextToken` contains. Release 0.3.0 reads it only if it has no gaps.
#[derive(Default)]
pub(super) struct Token {
    pub after: Cursor,
    /// The gaps that had their event. Another can open between two pages.
    told: Vec<u32>,
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.after.fmt(f)?;
        self.told.iter().try_for_each(|gap| write!(f, " {gap}"))
    }
}

impl FromStr for Token {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut words = text.split(' ');
        Ok(Self {
            after: words.next().unwrap_or_default().parse()?,
            told: words.map(str::parse).collect::<Result<_, _>>()?,
        })
    }
}

/// Returns the lines of a page, and the token of the next.
pub(super) fn insert(
    page: Page,
    query: &Query,
    mut token: Token,
    region: &Region,
) -> (Vec<String>, Option<Token>) {
    let Page { records, next, mut gaps } = page;
    if gaps.len() > MAX_GAPS {
        let span = gaps.iter().map(Gap::span).fold(Span::default(), Span::join);
        gaps = vec![Gap::lost(
            LogName::Requests,
            span,
            "`keystead audit search` names the many gaps in this period",
        )];
    }
    token.told.retain(|told| gaps.iter().any(|gap| id_of(gap) == *told));
    gaps.retain(|gap| !token.told.contains(&id_of(gap)));
    gaps.sort_by_key(|gap| Reverse(gap.until));
    let (mut records, mut gaps) = (records.into_iter().peekable(), gaps.into_iter().peekable());
    let mut lines = Vec::new();
    loop {
        let cursor = records.peek().map(|found| found.cursor);
        // Records that contradict each other have one cursor, so no page can end between them.
        if lines.len() >= query.limit
            && cursor != Some(token.after)
            && (cursor.is_some() || gaps.peek().is_some())
        {
            return (lines, Some(token));
        }
        if let Some(gap) =
            gaps.next_if(|gap| cursor.is_none_or(|cursor| query.start_of(gap.span()) <= cursor))
        {
            token.told.push(id_of(&gap));
            lines.push(to_line(&gap, query.span().latest, region));
        } else if let Some(found) = records.next() {
            token.after = found.cursor;
            lines.push(found.line);
        } else {
            return (lines, next.map(|after| Token { after, ..token }));
        }
    }
}

fn id_of(gap: &Gap) -> u32 {
    let hash = sha256(gap.to_string().as_bytes());
    u32::from_be_bytes(std::array::from_fn(|at| hash[at]))
}

fn to_line(gap: &Gap, latest: u64, region: &Region) -> String {
    let time = |seconds: u64| UnixMillis(seconds.saturating_mul(1000)).min(clock::now());
    let mut details = Parameters::new()
        .text_if_any("member", &gap.member)
        .enum_name("log", gap.log.as_str())
        .text_if_any("since", &time(gap.since).to_string())
        .text_if_any("until", &time(gap.until).to_string())
        .text_if_any("cause", &gap.cause)
        .flag("expired", Some(gap.is_expired));
    if let Some(acknowledgement) = &gap.acknowledgement {
        details = details
            .text_if_any("acknowledgedBy", &acknowledgement.operator)
            .text_if_any("acknowledgedAt", &acknowledgement.time)
            .text_if_any("reason", &acknowledgement.reason);
    }
    json!(Event::of_node("AuditRecordsMissing", region, time(gap.until.min(latest)), details))
        .to_string()
}
