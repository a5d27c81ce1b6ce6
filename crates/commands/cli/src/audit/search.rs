//! `keystead audit search` and `export`.

use std::io::{BufWriter, Write};

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use keystead_audit::escape_invisible;
use keystead_audit_api::client::{self as client, Coverage, csv};
use keystead_audit_api::{Filter, Search};
use keystead_terminal::output::{self, OutputFormat, print_line};
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_terminal::{progress, screen};
use serde_json::json;

use super::aliases::{self, AliasesByArn};
use super::coverage::{print_gaps, require_complete};
use super::filter::{FilterArguments, TimeArguments};
use super::format;
use super::source::{FileArguments, SourceArguments};
use crate::arguments::person::columns_with_person;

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
pub struct ExportArguments {
    /// Format of the export.
    #[arg(long = "output", alias = "format", value_enum, default_value_t = ExportFormat::Jsonl)]
    format: ExportFormat,
    /// With --output csv: leave out the column that has the encryption context.
    #[arg(long)]
    without_context: bool,
    /// With --output csv: add a last column with the verified person. A session's name is the caller's choice.
    #[arg(long)]
    with_person: bool,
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
    /// JSON, with one record on each line.
    #[value(alias = "json")]
    Jsonl,
    /// One object with the array `Records`, as CloudTrail's log files have it.
    Cloudtrail,
    /// The main fields, for a spreadsheet.
    Csv,
}

pub(super) fn filter_of(filter: FilterArguments, source: &SourceArguments) -> Filter {
    // `--key` stands for `--tls-key` beside `--key-id`.
    match (source.region.key_without_address(), &filter.key_id) {
        (Some(key), Some(id)) if key != *id => {
            warn(["--key is not used: only the records for --key-id are shown"])
        }
        (Some(_), None) => warn(["--tls-key is not used without --address"]),
        _ => {}
    }
    filter.into_filter()
}

pub async fn search(arguments: SearchArguments) -> Result<()> {
    let SearchArguments { limit, output, filter, time, source, files } = arguments;
    let (search, mut lines) = (time.into_search(filter_of(filter, &source))?, Vec::new());
    let keep = |line: &str| {
        lines.push(escape_invisible(line).into_owned());
        Ok(())
    };
    let has_id = search.filter.id.is_some();
    let typed_key = search.filter.alias_or_key().to_owned();
    let mut source = source.open(&files).await?;
    let searching = client::search(&mut source, search, limit as usize, keep);
    let end = progress::during("Searching the audit trail", searching).await?;
    match output {
        OutputFormat::Json => {
            let mut rest = json!({});
            end.coverage.add_to(&mut rest);
            let gaps = rest.get("Gaps").map(|gaps| format!(",\"Gaps\":{gaps}")).unwrap_or_default();
            print_line(&format!(
                "{{\"Records\":[\n{}\n]{}}}",
                lines.join(",\n"),
                escape_invisible(&gaps)
            ))?;
        }
        OutputFormat::Table if lines.is_empty() => eprint_line(if end.coverage.is_whole() {
            "No record matches."
        } else {
            "Of the records that could be read, none matches."
        }),
        OutputFormat::Table => {
            let aliases = match screen::is_terminal() {
                true => aliases::of_keys_in(&lines, &typed_key, &source).await,
                false => AliasesByArn::new(),
            };
            let rows = Vec::from_iter(lines.iter().map(|line| format::row(line, &aliases)));
            let columns = columns_with_person(&format::COLUMNS, &rows);
            output::print_wide_table(&columns, &["EventId"], &rows)?;
            // An alias can be moved, so a reader must not take it for the name that a caller used.
            if !aliases.is_empty() {
                print_line("Resource: keys are shown by their present aliases.")?;
            }
        }
    }
    if end.has_more {
        eprint_line(&format!(
            "These are the newest {limit}. For more, use --limit or `keystead audit export`."
        ));
    }
    finish(&end.coverage, has_id && !lines.is_empty())
}

pub async fn export(arguments: ExportArguments) -> Result<()> {
    let ExportArguments { format, without_context, with_person, filter, time, source, files } =
        arguments;
    ensure!(
        !without_context || format == ExportFormat::Csv,
        "--without-context needs --output csv"
    );
    ensure!(!with_person || format == ExportFormat::Csv, "--with-person needs --output csv");
    let columns = csv::Columns { has_context: !without_context, has_person: with_person };
    let search = Search { oldest_first: true, ..time.into_search(filter_of(filter, &source))? };
    let (mut source, mut out) = (source.open(&files).await?, BufWriter::new(std::io::stdout()));
    match format {
        ExportFormat::Jsonl => {}
        ExportFormat::Cloudtrail => write!(out, "{{\"Records\":[")?,
        ExportFormat::Csv => write!(out, "{}\r\n", columns.header())?,
    }
    let (has_id, mut has_found) = (search.filter.id.is_some(), false);
    let write = |line: &str| {
        let separator = if std::mem::replace(&mut has_found, true) { "," } else { "" };
        Ok(match format {
            ExportFormat::Jsonl => writeln!(out, "{}", escape_invisible(line)),
            ExportFormat::Cloudtrail => {
                write!(out, "{separator}\n{}", escape_invisible(line))
            }
            ExportFormat::Csv => write!(out, "{}\r\n", columns.line(line)),
        }?)
    };
    let end = client::search(&mut source, search, usize::MAX, write).await?;
    if format == ExportFormat::Cloudtrail {
        writeln!(out, "\n]}}")?;
    }
    out.flush()?;
    finish(&end.coverage, has_id && has_found)
}

/// A search for one id that has found it needs nothing from the gaps.
fn finish(coverage: &Coverage, has_found_id: bool) -> Result<()> {
    if has_found_id {
        print_gaps(coverage);
        return Ok(());
    }
    require_complete(coverage)
}
