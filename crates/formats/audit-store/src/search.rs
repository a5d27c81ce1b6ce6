//! Finds the first records that match a query. Segments and blocks are read in the order of their
//! times, until no further one can have a record of the page.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use memchr::memmem::Finder;

use crate::blocks::{Block, Span};
use crate::gap::Gap;
use crate::lines::LineSource;
use crate::log::LogName;
use crate::query::{Cursor, Page, Query, Results};
use crate::record::{Field, Record, Term, event_id_of, split_lines, time_of};
use crate::segment::{Blocks, Segment};
use crate::store::Store;

/// Few records have this field, but many contain the names of its values, such as `RSA`.
const FIPS_FIELD: &str = "keysteadFipsUnapproved";

enum Work {
    Segment(LogName, Arc<Segment>),
    Block(LogName, Rc<Blocks>, Block),
}

/// Returns a matching line as the searcher may see it, or `None` if it then does not match.
pub type Redaction = fn(String, &[Vec<Term>]) -> Option<String>;

pub struct Search<'a> {
    redaction: Redaction,
    query: &'a Query,
    /// A matching line contains one of these texts, if there are any. Others are not parsed.
    needles: Vec<Finder<'a>>,
    /// What is still to be read, by the first cursor that it can have and a serial number.
    work: BTreeMap<(Cursor, usize), Work>,
    serial: usize,
    results: Results,
    gaps: Vec<Gap>,
}

impl<'a> Search<'a> {
    pub fn new(query: &'a Query) -> Self {
        let (needles, results) = (needles(&query.conditions), Results::new(query.limit));
        Self {
            redaction: |line, _| Some(line),
            query,
            needles,
            work: BTreeMap::new(),
            serial: 0,
            results,
            gaps: Vec::new(),
        }
    }

    /// Redacts before paging, so that a page does not reveal the records that are hidden.
    #[must_use]
    pub fn with_redaction(self, redaction: Redaction) -> Self {
        Self { redaction, ..self }
    }

    /// The page names only the files that cannot be read. For all gaps, see `Store::holdings`.
    pub fn add_store(&mut self, store: &Store) {
        for log in store.logs() {
            for segment in log.segments() {
                self.add_work(segment.run().span, Work::Segment(log.name, segment));
            }
        }
        store.inherited().values().for_each(|inherited| self.add_store(inherited));
    }

    pub fn add_file(&mut self, file: &LineSource) -> io::Result<()> {
        file.blocks().map(|blocks| self.add_blocks(LogName::Earlier, blocks))
    }

    /// Searches records that are in memory.
    pub fn add_lines(&mut self, lines: &[u8]) {
        let span = self.query.span();
        for line in split_lines(lines.strip_prefix("\u{feff}".as_bytes()).unwrap_or(lines)) {
            keystead_background::give_way();
            if !self.needles.is_empty() && !self.needles.iter().any(|n| n.find(line).is_some()) {
                continue;
            }
            let time = time_of(line).filter(|time| (span.earliest..=span.latest).contains(time));
            let cursor = time.and_then(|time| Some(self.query.cursor(time, event_id_of(line)?)));
            if let Some(cursor) = cursor.filter(|cursor| Some(*cursor) > self.query.after)
                && self.results.has_room_at(cursor)
                && Record::parse(line).is_some_and(|record| record.matches(&self.query.conditions))
                && let Some(line) = (self.redaction)(
                    String::from_utf8_lossy(line).into_owned(),
                    &self.query.conditions,
                )
            {
                self.results.insert(cursor, line);
            }
        }
    }

    /// Returns the page. At `deadline` it returns what is certain so far, and where to go on.
    pub fn finish(mut self, deadline: Instant) -> Page {
        let (mut complete_to, mut first) = (None, None);
        while let Some(((start, _), work)) = self.work.pop_first()
            && self.results.has_room_at(start)
        {
            // Stop only after progress, and between two seconds.
            let reached = start.end_of_previous_second();
            let has_progressed = start > *first.get_or_insert(start) && reached > self.query.after;
            if has_progressed && Instant::now() > deadline {
                complete_to = reached;
                break;
            }
            match work {
                Work::Segment(log, segment) => match segment.candidates(&self.query.conditions) {
                    Ok(blocks) => self.add_blocks(log, blocks),
                    Err(_) if segment.contents().is_removed => {}
                    Err(error) => self.add_gap(log, segment.contents().span, &error),
                },
                Work::Block(log, blocks, block) => {
                    let lines =
                        blocks.read_unchecked(&block).inspect(|lines| self.add_lines(lines));
                    if let Err(error) = lines.and_then(|lines| blocks.check(&block, &lines)) {
                        self.add_gap(log, block.span, &error);
                    }
                }
            }
        }
        self.results.into_page(self.query, complete_to, self.gaps)
    }

    fn add_blocks(&mut self, log: LogName, blocks: Blocks) {
        let blocks = Rc::new(blocks);
        let mut in_order: Vec<_> = blocks.blocks.clone();
        if !self.query.oldest_first {
            in_order.reverse();
        }
        for block in in_order {
            self.add_work(block.span, Work::Block(log, blocks.clone(), block));
        }
    }

    fn add_work(&mut self, span: Span, work: Work) {
        if span.overlaps(self.query.span()) {
            self.serial += 1;
            self.work.insert((self.query.start_of(span), self.serial), work);
        }
    }

    fn add_gap(&mut self, log: LogName, span: Span, error: &io::Error) {
        let cause = match error.kind() {
            io::ErrorKind::NotFound => "their file is missing".to_owned(),
            _ => format!("their file cannot be read: {error}"),
        };
        self.gaps.push(Gap::lost(log, span, cause));
    }
}

/// Returns the texts of the condition that is likely the rarest, among those whose values stand in
/// a record as they are.
fn needles(conditions: &[Vec<Term>]) -> Vec<Finder<'_>> {
    let rarity = |Term(field, value): &Term| {
        let is_plain =
            value.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"\\".contains(&byte));
        match field {
            Field::ReadOnly | Field::Result | Field::ResourceType => None,
            Field::FipsUnapproved => Some(FIPS_FIELD.len()),
            Field::Account | Field::Region | Field::EventSource => is_plain.then_some(0),
            _ => is_plain.then_some(value.len()),
        }
    };
    let rated =
        conditions.iter().filter_map(|terms| Some((terms.iter().map(rarity).min()??, terms)));
    let rarest = rated.max_by_key(|(rarity, _)| *rarity);
    match rarest.map(|(_, terms)| terms.as_slice()).unwrap_or_default() {
        [Term(Field::FipsUnapproved, _), ..] => vec![Finder::new(FIPS_FIELD)],
        terms => terms.iter().map(|term| Finder::new(&term.1)).collect(),
    }
}
