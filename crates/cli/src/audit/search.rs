//! `keystead audit search`, `tail` and `export`.

use std::collections::BTreeSet;
use std::io::{BufWriter, Write};
use std::time::Duration;

use anyhow::Result;
use clap::{Args, ValueEnum};
use keystead_audit::escape_invisible;
use keystead_audit_api::{Filter, Followed, Request, SEARCH_OPERATION, Search};
use keystead_audit_store::Record;
use keystead_region::clock;
use keystead_types::UnixMillis;

use super::filter::{FilterArguments, TimeArguments, parse_time};
use super::format;
use super::source::{FileArguments, SourceArguments};
use crate::output::{self, OutputFormat, escape_controls, print_line};
use crate::secret::eprint_line;

const TAIL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Args)]
pub struct SearchArguments {
    /// Number of records to show at most.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    limit: u32,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    filter: FilterArguments,
    #[command(flatten)]
    time: TimeArguments,
    #[command(flatten)]
    source: SourceArguments,
    #[command(flatten)]
    files: FileArguments,
}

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

#[derive(Args)]
pub struct ExportArguments {
    /// Format of the export.
    #[arg(long, value_enum, default_value_t = ExportFormat::Jsonl)]
    format: ExportFormat,
    #[command(flatten)]
    filter: FilterArguments,
    #[command(flatten)]
    time: TimeArguments,
    #[command(flatten)]
    source: SourceArguments,
    #[command(flatten)]
    files: FileArguments,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ExportFormat {
    /// One record on each line.
    Jsonl,
    /// One object with the array `Records`, as CloudTrail's log files have it.
    Cloudtrail,
    /// The main fields, for a spreadsheet.
    Csv,
}

fn filter_of(mut filter: FilterArguments, source: &SourceArguments) -> Filter {
    filter.key_id = filter.key_id.or_else(|| source.region.key_without_address());
    filter.into_filter()
}

pub async fn search(arguments: SearchArguments) -> Result<()> {
    let SearchArguments { limit, output, filter, time, source, files } = arguments;
    let (search, mut lines) = (time.into_search(filter_of(filter, &source))?, Vec::new());
    let keep = |line: &str| {
        lines.push(escape_invisible(line).into_owned());
        Ok(())
    };
    let end = source.open(&files).await?.search(search, limit as usize, keep).await?;
    match output {
        OutputFormat::Json => print_line(&format!("{{\"Records\":[\n{}\n]}}", lines.join(",\n")))?,
        OutputFormat::Table if lines.is_empty() => eprint_line("No record matches."),
        OutputFormat::Table => {
            output::print_table(
                &format::COLUMNS,
                &Vec::from_iter(lines.iter().map(|line| format::row(line))),
            )?;
        }
    }
    if end.has_more {
        eprint_line(&format!(
            "These are the newest {limit}. For more, use --limit or `keystead audit export`."
        ));
    }
    end.require_complete()
}

pub async fn export(arguments: ExportArguments) -> Result<()> {
    let ExportArguments { format, filter, time, source, files } = arguments;
    let search = Search { oldest_first: true, ..time.into_search(filter_of(filter, &source))? };
    let (mut source, mut out) = (source.open(&files).await?, BufWriter::new(std::io::stdout()));
    match format {
        ExportFormat::Jsonl => {}
        ExportFormat::Cloudtrail => write!(out, "{{\"Records\":[")?,
        ExportFormat::Csv => write!(out, "{}\r\n", format::CSV_HEADER)?,
    }
    let mut separator = "";
    let write = |line: &str| {
        Ok(match format {
            ExportFormat::Jsonl => writeln!(out, "{}", escape_invisible(line)),
            ExportFormat::Cloudtrail => {
                write!(
                    out,
                    "{}\n{}",
                    std::mem::replace(&mut separator, ","),
                    escape_invisible(line)
                )
            }
            ExportFormat::Csv => write!(out, "{}\r\n", format::csv_line(line)),
        }?)
    };
    let end = source.search(search, usize::MAX, write).await?;
    if format == ExportFormat::Cloudtrail {
        writeln!(out, "\n]}}")?;
    }
    out.flush()?;
    end.require_complete()
}

pub async fn tail(arguments: TailArguments) -> Result<()> {
    let TailArguments { output, filter, since, source } = arguments;
    let (filter, mut source) = (filter_of(filter, &source), source.connect().await?);
    let show = |line: &str| {
        let record = Record::parse(line.as_bytes()).unwrap_or_default();
        // Each poll has a record, which the next poll would show.
        if record.event_name == SEARCH_OPERATION && filter.operations.is_empty() {
            return Ok(());
        }
        match output {
            OutputFormat::Json => print_line(&escape_invisible(line)),
            OutputFormat::Table => print_line(&format::cells(line).join("  ")),
        }
    };
    let follow = |positions| Request::Follow { filter: filter.clone(), positions };
    let mut followed: Followed = source.ask(&follow(None)).await?;
    // The search and the first polls may both find the latest records.
    let mut shown = BTreeSet::new();
    if since.is_some() {
        let (search, started) = (
            Search { filter: filter.clone(), since, oldest_first: true, ..Search::default() },
            recent(),
        );
        let note = |line: &str| {
            let (time, id) = time_and_id(line);
            shown.extend((time >= started).then_some(id));
            show(line)
        };
        let end = source.search(search, usize::MAX, note).await?;
        let _ = end.require_complete();
    }
    eprint_line("Waiting for records; Ctrl-C ends.");
    let mut reported = Vec::new();
    loop {
        let Followed { mut lines, positions, has_more, failures } = followed;
        for failure in failures.iter().filter(|failure| !reported.contains(*failure)) {
            eprint_line(&escape_controls(failure));
        }
        lines.sort_by_cached_key(|line| time_and_id(line));
        lines
            .iter()
            .filter(|line| !shown.remove(&time_and_id(line).1))
            .try_for_each(|line| show(line))?;
        if !has_more {
            tokio::time::sleep(TAIL_INTERVAL).await;
        }
        (reported, followed) = (failures, source.ask(&follow(Some(positions))).await?);
    }
}

/// Returns an `eventTime` that is earlier than that of any request that is still running.
fn recent() -> String {
    UnixMillis(clock::now().0.saturating_sub(60_000)).to_string()
}

fn time_and_id(line: &str) -> (String, String) {
    let record = Record::parse(line.as_bytes()).unwrap_or_default();
    (record.event_time.into_owned(), record.event_id.into_owned())
}
