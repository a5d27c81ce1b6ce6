//! Writes results to standard output, as a table or as JSON.

use std::io::Write;

use anyhow::Result;
use clap::ValueEnum;
use keystead_types::UnixMillis;
use serde_json::{Value, json};

/// How results are shown.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// A table.
    Table,
    /// The API's own JSON.
    Json,
}

pub fn print_line(text: &str) -> Result<()> {
    writeln!(std::io::stdout(), "{text}")?;
    Ok(())
}

/// Prints a line that may contain untrusted text, with control characters escaped.
pub fn print_escaped(text: &str) -> Result<()> {
    print_line(escape_controls(text).trim_end())
}

/// Escapes control characters, so that they never reach the terminal.
pub fn escape_controls(text: &str) -> String {
    text.chars().flat_map(escape_char).collect()
}

/// Prints `value` as JSON if `json` is set. Otherwise prints each field on its own line.
pub fn print_object(json: bool, value: &Value) -> Result<()> {
    match value {
        Value::Object(members) if !json => {
            let width = members.keys().map(String::len).max().unwrap_or_default();
            members.iter().try_for_each(|(name, value)| {
                print_line(&format!("{name:width$}  {}", format_member(name, value)))
            })
        }
        other => print_line(&serde_json::to_string_pretty(other)?),
    }
}

/// Prints the whole response as JSON if `json` is set. Otherwise prints only the field `name`.
pub fn print_field(json: bool, response: &Value, name: &str) -> Result<()> {
    if json {
        print_object(true, response)
    } else {
        print_line(response[name].as_str().unwrap_or_default())
    }
}

/// Prints rows as a table with aligned columns.
pub fn print_table(columns: &[&str], rows: &[Value]) -> Result<()> {
    let mut cells: Vec<Vec<String>> = vec![columns.iter().map(|name| (*name).to_owned()).collect()];
    cells.extend(rows.iter().map(|row| {
        columns.iter().map(|name| format_member(name, &row[*name])).collect::<Vec<_>>()
    }));
    let widths: Vec<usize> = (0..columns.len())
        .map(|at| cells.iter().map(|row| row[at].chars().count()).max().unwrap_or_default())
        .collect();
    for row in cells {
        let padded: Vec<String> =
            row.iter().zip(&widths).map(|(text, width)| format!("{text:width$}")).collect();
        print_line(padded.join("  ").trim_end())?;
    }
    Ok(())
}

pub fn print_section(title: &str, columns: &[&str], rows: &[Value]) -> Result<()> {
    if rows.is_empty() {
        return print_escaped(&format!("{title}: none."));
    }
    print_escaped(&format!("{title}:"))?;
    print_table(columns, rows)
}

/// Parses a timestamp of the AWS API: seconds since the epoch.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "dates are far below")]
pub fn parse_time(value: &Value) -> Option<UnixMillis> {
    Some(UnixMillis((value.as_f64()?.max(0.0) * 1000.0) as u64))
}

/// Like [`format_cell`], but shows the API's timestamps as dates.
fn format_member(name: &str, value: &Value) -> String {
    let time = parse_time(value).filter(|_| name.ends_with("Date") || name == "ValidTo");
    time.map_or_else(|| format_cell(value), |time| time.to_string())
}

/// Formats a value for a table, with control characters escaped.
fn format_cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => escape_controls(text),
        Value::Array(items) => items.iter().map(format_cell).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

fn escape_char(character: char) -> Vec<char> {
    if character.is_control() { character.escape_default().collect() } else { vec![character] }
}

/// Prints rows as a table, or as a JSON object with the rows under `name`.
pub fn print_rows(
    shown: OutputFormat,
    name: &str,
    columns: &[&str],
    rows: Vec<Value>,
) -> Result<()> {
    match shown {
        OutputFormat::Table => print_table(columns, &rows),
        OutputFormat::Json => print_object(true, &json!({ name: rows })),
    }
}
