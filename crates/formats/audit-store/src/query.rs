//! What a search asks for, and what it returns.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use keystead_types::RequestId;
use serde::{Deserialize, Serialize};

use crate::blocks::Span;
use crate::gap::Gap;
use crate::record::{Term, is_same_record};

/// A page has at most so many bytes of records, or one record.
const MAX_PAGE_BYTES: usize = 1536 * 1024;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Query {
    /// A record must have at least one term of each condition.
    pub conditions: Vec<Vec<Term>>,
    /// The earliest and the latest time in seconds, both inclusive.
    pub since: Option<u64>,
    pub until: Option<u64>,
    pub oldest_first: bool,
    /// [`Page::next`] of the previous page.
    pub after: Option<Cursor>,
    pub limit: usize,
}

impl Query {
    /// Returns the times that this page and the later ones can have.
    pub fn span(&self) -> Span {
        let all =
            Span { earliest: self.since.unwrap_or(0), latest: self.until.unwrap_or(u64::MAX) };
        match self.after {
            None => all,
            Some(after) if self.oldest_first => {
                Span { earliest: all.earliest.max(after.time), ..all }
            }
            Some(after) => Span { latest: all.latest.min(!after.time), ..all },
        }
    }

    /// Returns the times that this page covers, if it ends at `next`.
    pub fn span_until(&self, next: Option<Cursor>) -> Span {
        let all = self.span();
        match next {
            None => all,
            Some(next) if self.oldest_first => Span { latest: all.latest.min(next.time), ..all },
            Some(next) => Span { earliest: all.earliest.max(!next.time), ..all },
        }
    }

    pub(crate) fn cursor(&self, time: u64, id: RequestId) -> Cursor {
        let id = u128::from_be_bytes(*id.bytes());
        if self.oldest_first { Cursor { time, id } } else { Cursor { time: !time, id: !id } }
    }

    /// Returns the first cursor that a record within `span` can have.
    pub fn start_of(&self, span: Span) -> Cursor {
        Cursor { time: if self.oldest_first { span.earliest } else { !span.latest }, id: 0 }
    }
}

/// A place in the results of a query. Records are ordered by time and event id, so all copies of a
/// record have the same cursor. Both are inverted if the newest records come first. The default
/// is before all records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Cursor {
    time: u64,
    id: u128,
}

impl Cursor {
    /// Returns the last cursor of the second before this one's.
    pub fn end_of_previous_second(self) -> Option<Self> {
        Some(Self { time: self.time.checked_sub(1)?, id: u128::MAX })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{:x}", self.time, self.id)
    }
}

impl FromStr for Cursor {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (time, id) = text.split_once('-').unwrap_or_default();
        Ok(Self { time: u64::from_str_radix(time, 16)?, id: u128::from_str_radix(id, 16)? })
    }
}

impl From<Cursor> for String {
    fn from(cursor: Cursor) -> Self {
        cursor.to_string()
    }
}

impl TryFrom<String> for Cursor {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Found {
    pub cursor: Cursor,
    pub line: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Page {
    pub records: Vec<Found>,
    /// Where the next page begins. The search is complete up to there. `None` on the last page.
    pub next: Option<Cursor>,
    /// All that touch the period of this page.
    pub gaps: Vec<Gap>,
}

impl Page {
    /// Combines the pages that several members returned for `query`.
    pub fn merge(query: &Query, pages: Vec<Self>) -> Self {
        let complete_to = pages.iter().filter_map(|page| page.next).min();
        let (mut results, mut gaps) = (Results::new(query.limit), Vec::new());
        for page in pages {
            page.records.into_iter().for_each(|found| results.insert(found.cursor, found.line));
            gaps.extend(page.gaps);
        }
        results.into_page(query, complete_to, gaps)
    }
}

/// The first records of a search, each once.
pub(crate) struct Results {
    /// Records that differ are all kept, so that a forgery cannot hide the one whose id it has.
    records: BTreeMap<Cursor, Vec<String>>,
    limit: usize,
    bytes: usize,
    /// The first record that did not fit.
    first_excluded: Option<Cursor>,
}

impl Results {
    pub fn new(limit: usize) -> Self {
        Self { records: BTreeMap::new(), limit: limit.max(1), bytes: 0, first_excluded: None }
    }

    pub fn has_room_at(&self, cursor: Cursor) -> bool {
        self.first_excluded.is_none_or(|excluded| cursor < excluded)
    }

    pub fn insert(&mut self, cursor: Cursor, line: String) {
        let mut known = self.records.get(&cursor).into_iter().flatten();
        if !self.has_room_at(cursor)
            || known.any(|one| is_same_record(one.as_bytes(), line.as_bytes()))
        {
            return;
        }
        self.bytes += line.len();
        self.records.entry(cursor).or_default().push(line);
        while (self.records.len() > self.limit || self.bytes > MAX_PAGE_BYTES)
            && self.records.len() > 1
            && let Some((excluded, lines)) = self.records.pop_last()
        {
            self.first_excluded = Some(excluded);
            self.bytes -= lines.iter().map(String::len).sum::<usize>();
        }
    }

    /// `complete_to` is the cursor at which the search was interrupted, if it was.
    pub fn into_page(self, query: &Query, complete_to: Option<Cursor>, mut gaps: Vec<Gap>) -> Page {
        let last_that_fits = self.first_excluded.and(self.records.keys().next_back().copied());
        let next = last_that_fits.into_iter().chain(complete_to).min();
        let is_on_page = |cursor: Cursor| next.is_none_or(|next| cursor <= next);
        gaps.retain(|gap| gap.span().overlaps(query.span_until(next)));
        Gap::merge(&mut gaps);
        let groups = self.records.into_iter().take_while(|(cursor, _)| is_on_page(*cursor));
        let records = groups
            .flat_map(|(cursor, lines)| lines.into_iter().map(move |line| Found { cursor, line }));
        Page { records: records.collect(), next, gaps }
    }
}
