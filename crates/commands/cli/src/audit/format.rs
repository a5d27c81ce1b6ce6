//! Shows audit records to people. Their text never acts on the terminal.

use keystead_audit::escape_invisible;
use keystead_audit_store::Record;
use keystead_review_api::credentials;
use keystead_terminal::output::escape_controls;
use keystead_types::{AliasArn, Person, UnixMillis};
use serde_json::{Value, json};

use super::aliases::AliasesByArn;
use crate::arguments::person::PERSON_COLUMN;

pub const COLUMNS: [&str; 6] = ["Time", "Operation", "Result", "Principal", "Resource", "EventId"];
const MAX_CELL_CHARS: usize = 160;

pub fn cell(text: &str) -> String {
    let shown = escape_controls(&escape_invisible(text));
    match shown.char_indices().nth(MAX_CELL_CHARS) {
        Some((end, _)) => format!("{}…", &shown[..end]),
        None => shown,
    }
}

/// Shows seconds since 1970. 0 stands for never.
pub fn time(seconds: u64) -> Option<String> {
    (seconds > 0).then(|| UnixMillis(seconds.saturating_mul(1000)).to_string())
}

fn result<'a>(record: &'a Record<'_>) -> &'a str {
    if record.error_code.is_empty() { "Success" } else { &record.error_code }
}

/// Returns the cells of [`COLUMNS`], and then the person, if the record has one.
pub fn cells(line: &str, aliases: &AliasesByArn) -> Vec<String> {
    let record = Record::parse(line.as_bytes()).unwrap_or_default();
    // The record of a change of an alias must show to which key the alias pointed at that time.
    let is_about_alias = record.resources().any(|(_, name)| name.parse::<AliasArn>().is_ok());
    let names = record.resources().map(|(_, name)| match aliases.get(name) {
        Some(alias) if !is_about_alias => alias,
        // Leave out the part of an ARN that all resources of an account share.
        _ => name.splitn(6, ':').nth(5).unwrap_or(name),
    });
    let names = Vec::from_iter(names);
    let resource =
        if names.is_empty() { record.requested_key().to_owned() } else { names.join(", ") };
    let texts = [
        &record.event_time,
        &record.event_name,
        result(&record),
        record.principal(),
        &resource,
        &record.event_id,
    ];
    let person = record.person().map(|person| person_cell(&person));
    texts.into_iter().map(cell).chain(person).collect()
}

/// The cell is never cut, because two subjects may begin alike.
pub fn person_cell(person: &Person) -> String {
    escape_controls(&escape_invisible(&person.to_string()))
}

/// Returns a person as the member of a row: an object for JSON, or else a cell.
pub fn person_value(person: Option<&Person>, is_json: bool) -> Value {
    match is_json {
        true => json!(person.cloned().map(credentials::Person::from)),
        false => json!(person.map(person_cell)),
    }
}

pub fn row(line: &str, aliases: &AliasesByArn) -> Value {
    let columns = COLUMNS.into_iter().chain([PERSON_COLUMN]);
    columns.zip(cells(line, aliases)).collect()
}
