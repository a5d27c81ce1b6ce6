//! `keystead audit tail`.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use keystead_audit::escape_invisible;
use keystead_audit_api::client::{ask, search};
use keystead_audit_api::{Filter, Followed, Request, SEARCH_OPERATION, Search};
use keystead_audit_store::{DISORDER_SECONDS, Record};
use keystead_region::clock;
use keystead_terminal::output::{OutputFormat, escape_controls, print_line};
use keystead_terminal::prompt::eprint_line;
use keystead_types::UnixMillis;

use super::aliases::AliasesByArn;
use super::coverage::print_gaps;
use super::filter::{FilterArguments, parse_time};
use super::format;
use super::search::filter_of;
use super::source::{Source, SourceArguments};

const INTERVAL: Duration = Duration::from_secs(1);
/// After a member was away for longer than this many records, some may be shown twice.
const MAX_REMEMBERED: usize = 1_000_000;

#[derive(Args)]
pub struct TailArguments {
    /// Output format; JSON has one record on each line.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    filter: FilterArguments,
    /// First show the records since this time: an age such as 2h, a date, or a time in RFC 3339.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<u64>,
    #[command(flatten)]
    source: SourceArguments,
}

struct Tail {
    output: OutputFormat,
    filter: Filter,
    /// All earlier records were shown, or named as missing. In seconds.
    complete_until: u64,
    /// The time and the hash of each later record that was shown. A search and a poll may both find it.
    shown: BTreeSet<(u64, u64)>,
    hasher: RandomState,
}

pub async fn run(TailArguments { output, filter, since, source }: TailArguments) -> Result<()> {
    let (filter, mut source) = (filter_of(filter, &source), source.connect().await?);
    let follow = |positions| Request::Follow { filter: filter.clone(), positions };
    let mut asked_at = clock::now().seconds();
    let complete_until = since.unwrap_or(asked_at).max(asked_at.saturating_sub(DISORDER_SECONDS));
    let mut tail = Tail {
        output,
        filter: filter.clone(),
        complete_until,
        shown: BTreeSet::new(),
        hasher: RandomState::new(),
    };
    if filter.person.is_some() || filter.principal.is_some() || filter.alias.is_some() {
        // Only a search says whom a name selects, and whether the node can look for a person at all.
        let probe = Search { filter: filter.clone(), since: Some(asked_at), ..Search::default() };
        let selections = search(&mut source, probe, 1, |_| Ok(())).await?.coverage.selections;
        selections.iter().for_each(|sentence| eprint_line(&escape_controls(sentence)));
    }
    let mut last: Followed = ask(&mut source, &follow(None)).await?;
    if let Some(since) = since {
        tail.catch_up(&mut source, since).await?;
    }
    eprint_line("Waiting for records; Ctrl-C ends.");
    last.failures.iter().for_each(|failure| eprint_line(&escape_controls(failure)));
    loop {
        if !last.has_more {
            tokio::time::sleep(INTERVAL).await;
        }
        asked_at = clock::now().seconds();
        let mut next: Followed = ask(&mut source, &follow(Some(last.positions.clone()))).await?;
        next.lines.sort_by_cached_key(|line| {
            Record::parse(line.as_bytes())
                .map(|one| (one.event_time.to_string(), one.event_id.to_string()))
        });
        next.lines.iter().try_for_each(|line| tail.show(line))?;
        let new_failures = next.failures.iter().filter(|failure| !last.failures.contains(failure));
        new_failures.for_each(|failure| eprint_line(&escape_controls(failure)));
        // Polls miss the first records of a new member, and the last ones of a former member.
        if !next.positions.keys().eq(last.positions.keys())
            || next.failures.len() < last.failures.len()
        {
            tail.catch_up(&mut source, tail.complete_until).await?;
        }
        if next.failures.is_empty() && !next.has_more {
            tail.complete_until =
                tail.complete_until.max(asked_at.saturating_sub(DISORDER_SECONDS));
            tail.shown = tail.shown.split_off(&(tail.complete_until, 0));
        }
        last = next;
    }
}

impl Tail {
    async fn catch_up(&mut self, source: &mut Source, since: u64) -> Result<()> {
        let records = Search {
            filter: self.filter.clone(),
            since: Some(since),
            oldest_first: true,
            ..Search::default()
        };
        let end = search(source, records, usize::MAX, |line| self.show(line)).await?;
        print_gaps(&end.coverage);
        Ok(())
    }

    fn show(&mut self, line: &str) -> Result<()> {
        let record = Record::parse(line.as_bytes()).unwrap_or_default();
        let time = record.event_time.parse().map_or(0, UnixMillis::seconds);
        // Each poll has a record, which the next poll would show.
        let is_poll = record.event_name == SEARCH_OPERATION && self.filter.operations.is_empty();
        if is_poll
            || !self.filter.is_in_source_range(line)
            || (time >= self.complete_until
                && !self.shown.insert((time, self.hasher.hash_one(line))))
        {
            return Ok(());
        }
        if self.shown.len() > MAX_REMEMBERED {
            self.shown.pop_first();
        }
        match self.output {
            OutputFormat::Json => print_line(&escape_invisible(line)),
            OutputFormat::Table => {
                print_line(&format::cells(line, &AliasesByArn::new()).join("  "))
            }
        }
    }
}
