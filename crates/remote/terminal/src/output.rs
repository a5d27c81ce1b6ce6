//! Writes results to standard output, as a table or as JSON, and escapes all text that commands print.
//!
//! Names, descriptions and the errors of other servers can have characters that control a terminal
//! or reorder text. Only data, such as a plaintext or a backup, is written without this module.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result};
use clap::ValueEnum;
use keystead_audit_api::client::csv;
use keystead_audit_store::escape_invisible;
use keystead_files::redact::redact_text;
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use crate::layout::{self, Column};
use crate::screen::{self, Tone};

/// How results are shown.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    Table,
    Json,
}

/// Whether a command without formats of its own was asked for JSON, and whether it has printed that.
static WANTS_JSON: AtomicBool = AtomicBool::new(false);
static HAS_PRINTED_JSON: AtomicBool = AtomicBool::new(false);

/// Keeps standard output for one JSON value. From now on, sentences go to standard error.
pub fn print_results_as_json() {
    WANTS_JSON.store(true, Ordering::Relaxed);
}

pub fn wants_json() -> bool {
    WANTS_JSON.load(Ordering::Relaxed)
}

/// Prints the result of a command that has no formats of its own: `json` after `--json`, and
/// otherwise `text`. **A secret must be printed here**, so that it never goes to standard error.
pub fn print_result(text: &str, json: &Value) -> Result<()> {
    if wants_json() { print_json(json) } else { print_line(text) }
}

/// Prints `json` after `--json`, and otherwise nothing. It follows the sentences of a command.
pub fn print_json_result(json: &Value) -> Result<()> {
    if wants_json() { print_json(json) } else { Ok(()) }
}

/// After `--json`, prints an empty object for a command that has succeeded without a result.
pub fn finish_result() -> Result<()> {
    if HAS_PRINTED_JSON.load(Ordering::Relaxed) { Ok(()) } else { print_json_result(&json!({})) }
}

/// The result of a command that shows secrets at several times, and can fail in between.
///
/// Each part is written at once, so that no secret waits in memory. After `--json`, the parts form
/// one object. Its last member `IsDone` is false if this value is dropped before [`Self::finish`].
#[derive(Default)]
pub struct ResultInParts {
    is_open: bool,
    /// The number of items in the array that is being written.
    list_length: Option<usize>,
}

impl ResultInParts {
    /// Prints the members of the object `json` after `--json`, and otherwise `text`.
    pub fn add(&mut self, text: &str, json: &Value) -> Result<()> {
        if wants_json() { self.add_json(json) } else { print_line(text) }
    }

    /// Prints the members of the object `json` after `--json`, and otherwise nothing.
    pub fn add_json(&mut self, json: &Value) -> Result<()> {
        for (name, value) in json.as_object().into_iter().flatten() {
            let value = serde_json::to_string_pretty(value)?.replace('\n', "\n  ");
            self.write_member(name, &format!("{value},"))?;
        }
        Ok(())
    }

    /// Begins an array, to which [`Self::add_item`] adds.
    pub fn begin_list(&mut self, name: &str) -> Result<()> {
        self.write_member(name, "[")?;
        self.list_length = Some(0);
        Ok(())
    }

    /// Prints `json` as an item of the array after `--json`, and otherwise `text`.
    pub fn add_item(&mut self, text: &str, json: &Value) -> Result<()> {
        if !wants_json() {
            return print_line(text);
        }
        let length = self.list_length.as_mut().context("the result has no list")?;
        let separator = if *length == 0 { ' ' } else { ',' };
        *length += 1;
        write_to_stdout(&format!("   {separator}{json}"))
    }

    pub fn finish(mut self) -> Result<()> {
        self.close(true)
    }

    fn close(&mut self, is_done: bool) -> Result<()> {
        let written = self.write_member("IsDone", &format!("{is_done}\n}}"));
        self.is_open = false;
        written
    }

    fn write_member(&mut self, name: &str, value: &str) -> Result<()> {
        if !wants_json() {
            return Ok(());
        }
        HAS_PRINTED_JSON.store(true, Ordering::Relaxed);
        let start = if std::mem::replace(&mut self.is_open, true) { "" } else { "{\n" };
        let end_of_list = if self.list_length.take().is_some() { "  ],\n" } else { "" };
        write_to_stdout(&format!("{start}{end_of_list}  {}: {value}", json!(name)))
    }
}

impl Drop for ResultInParts {
    fn drop(&mut self) {
        if self.is_open {
            // The command is already failing, and reports its own error.
            let _ = self.close(false);
        }
    }
}

fn write_to_stdout(text: &str) -> Result<()> {
    Ok(writeln!(std::io::stdout(), "{}", escape_lines(text))?)
}

fn print_json(value: &Value) -> Result<()> {
    HAS_PRINTED_JSON.store(true, Ordering::Relaxed);
    write_to_stdout(&serde_json::to_string_pretty(value)?)
}

/// Prints text that may have several lines. If it is JSON, its values stay the same.
pub fn print_line(text: &str) -> Result<()> {
    if wants_json() {
        return Ok(write_to_stderr(&format!("{text}\n"))?);
    }
    write_to_stdout(text)
}

/// Prints text as one line: its line breaks are escaped too.
pub fn print_escaped(text: &str) -> Result<()> {
    print_line(escape_controls(text).trim_end())
}

/// Writes text to standard error, with secrets redacted and without adding a line break.
pub fn write_to_stderr(text: &str) -> std::io::Result<()> {
    std::io::stderr().write_all(escape_lines(&redact_text(text)).as_bytes())
}

/// Escapes all characters that control a terminal, or that reorder or hide text. Those that JSON
/// allows in a string get JSON's own escapes.
pub fn escape_controls(text: &str) -> String {
    escape_except(text, |_| false)
}

/// Like [`escape_controls`], but keeps line breaks and tabs.
fn escape_lines(text: &str) -> String {
    escape_except(text, starts_with_layout)
}

/// Like [`escape_lines`], but can keep the colours that the log has on a terminal.
pub fn escape_log(text: &str, has_colours: bool) -> String {
    const STYLES: [&str; 9] = ["0m", "1m", "2m", "3m", "31m", "32m", "33m", "34m", "35m"];
    escape_except(text, |rest| match rest.strip_prefix("\x1b[") {
        Some(code) => has_colours && STYLES.iter().any(|style| code.starts_with(style)),
        None => starts_with_layout(rest),
    })
}

/// A carriage return alone does not count, because the text after it overwrites the line.
fn starts_with_layout(text: &str) -> bool {
    text.starts_with(['\n', '\t']) || text.starts_with("\r\n")
}

/// `keeps` gets the text from a control character onwards, and says whether that character stays.
fn escape_except(text: &str, keeps: impl Fn(&str) -> bool) -> String {
    let text = escape_invisible_except_joiners(text);
    let mut escaped = String::with_capacity(text.len());
    for (position, character) in text.char_indices() {
        if character.is_control() && !keeps(&text[position..]) {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Persian, Indic scripts and emoji need the zero-width joiner and non-joiner. Within ASCII, these
/// only make two names look the same, so there they are escaped.
fn escape_invisible_except_joiners(text: &str) -> String {
    const JOINERS: [char; 2] = ['\u{200c}', '\u{200d}'];
    let can_join = |neighbour: char| !neighbour.is_ascii() && !JOINERS.contains(&neighbour);
    let mut escaped = String::with_capacity(text.len());
    let mut start = 0;
    for (position, joiner) in text.match_indices(JOINERS) {
        let end = position + joiner.len();
        if text[..position].ends_with(can_join) || text[end..].starts_with(can_join) {
            escaped.push_str(&escape_invisible(&text[start..position]));
            escaped.push_str(joiner);
            start = end;
        }
    }
    escaped.push_str(&escape_invisible(&text[start..]));
    escaped
}

/// Prints `value` as JSON if `json` is set. Otherwise prints each field on its own line.
pub fn print_object(json: bool, value: &Value) -> Result<()> {
    match value {
        Value::Object(members) if !json => {
            let width = members.keys().map(String::len).max().unwrap_or_default();
            members.iter().try_for_each(|(name, value)| {
                let text = format_member(name, value);
                print_state(&format!("{name:width$}  "), &text, Tone::of(name, &text), "")
            })
        }
        other => print_json(other),
    }
}

/// Prints rows as a table with aligned columns. At a terminal, the table fits its width.
pub fn print_table(columns: &[&str], rows: &[Value]) -> Result<()> {
    print_wide_table(columns, &[], rows)
}

/// Like [`print_table`]. A terminal that is too narrow goes without the `optional` columns, of which
/// the first is the least needed.
pub fn print_wide_table(columns: &[&str], optional: &[&str], rows: &[Value]) -> Result<()> {
    let columns = Vec::from_iter(columns.iter().map(|name| Column {
        name: escape_controls(name),
        cells: rows.iter().map(|row| format_member(name, &row[*name])).collect(),
    }));
    match screen::width().filter(|_| !wants_json() && !rows.is_empty()) {
        None => layout::aligned(&columns).iter().try_for_each(|line| print_line(line)),
        // The cells are escaped, so the only control characters are those of our colours.
        Some(width) => layout::fitted(columns, optional, width)
            .iter()
            .try_for_each(|line| Ok(writeln!(std::io::stdout(), "{line}")?)),
    }
}

/// Prints one line, in which a terminal shows `state` in the colour of its tone.
pub fn print_state(before: &str, state: &str, tone: Option<Tone>, after: &str) -> Result<()> {
    let [before, state, after] = [before, state, after].map(escape_controls);
    if wants_json() {
        return print_line(&format!("{before}{state}{after}"));
    }
    Ok(writeln!(std::io::stdout(), "{before}{}{after}", screen::paint(&state, tone))?)
}

/// Prints rows for a spreadsheet, which takes none of the cells for a formula.
pub fn print_csv(columns: &[&str], rows: &[Value]) -> Result<()> {
    let mut text = columns.join(",") + "\r\n";
    for row in rows {
        let cells = columns.iter().map(|name| csv::cell(&format_cell(&row[*name])));
        text += &(Vec::from_iter(cells).join(",") + "\r\n");
    }
    Ok(std::io::stdout().write_all(text.as_bytes())?)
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
fn parse_time(value: &Value) -> Option<UnixMillis> {
    Some(UnixMillis((value.as_f64()?.max(0.0) * 1000.0) as u64))
}

/// Like [`format_cell`], but shows the API's timestamps as dates.
fn format_member(name: &str, value: &Value) -> String {
    let time = parse_time(value).filter(|_| name.ends_with("Date") || name == "ValidTo");
    time.map_or_else(|| format_cell(value), |time| time.to_string())
}

/// Formats a value for a table, with control characters escaped.
pub fn format_cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => escape_controls(text),
        Value::Array(items) => items.iter().map(format_cell).collect::<Vec<_>>().join(", "),
        other => escape_controls(&other.to_string()),
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_layout_reaches_the_terminal() {
        let text = "é\x1b[2J\u{9b}\u{202e}\r.\t\r\n";
        assert_eq!(escape_lines(text), "é\\u{1b}[2J\\u009b\\u202e\\r.\t\r\n");
        assert_eq!(escape_controls(text), r"é\u{1b}[2J\u009b\u202e\r.\t\r\n");
    }

    #[test]
    fn json_keeps_its_values() {
        let value = json!({ "\\\u{202e}": String::from_iter('\0'..='\u{ffff}') });
        let printed = escape_lines(&serde_json::to_string_pretty(&value).unwrap());
        assert!(!printed.contains(['\x1b', '\x7f', '\u{9b}', '\u{202e}', '\u{2066}']));
        assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), value);
    }

    #[test]
    fn the_log_keeps_only_its_own_colours() {
        let line = "\x1b[33mWARN\x1b[8m\n";
        assert_eq!(escape_log(line, true), "\x1b[33mWARN\\u{1b}[8m\n");
        assert!(!escape_log(line, false).contains('\x1b'));
    }
}
