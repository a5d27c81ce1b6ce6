//! Writes cells and audit records for a spreadsheet. Their text never acts on it.

use keystead_audit_store::{Record, escape_invisible};
use serde_json::Value;

/// A spreadsheet takes a cell that begins with one of these for a formula.
const FORMULA_STARTS: [char; 4] = ['=', '+', '-', '@'];

const FIRST_COLUMNS: &str = "eventTime,eventName,result,principal,invokedBy,accessKeyId,\
                             sourceIPAddress,recipientAccountId,resources,eventID";

/// Which of the last columns an export of records has.
#[derive(Clone, Copy)]
pub struct Columns {
    pub has_context: bool,
    pub has_person: bool,
}

impl Columns {
    pub fn header(self) -> String {
        let context = if self.has_context { ",encryptionContext" } else { "" };
        let person = if self.has_person { ",person" } else { "" };
        [FIRST_COLUMNS, context, person].concat()
    }

    /// Returns the line for a record.
    pub fn line(self, json: &str) -> String {
        let record = Record::parse(json.as_bytes()).unwrap_or_default();
        let resources = record.resources().map(|(_, name)| name).collect::<Vec<_>>().join(" ");
        let fields: [&str; 10] = [
            &record.event_time,
            &record.event_name,
            if record.error_code.is_empty() { "Success" } else { &record.error_code },
            record.principal(),
            &record.user_identity.invoked_by,
            &record.user_identity.access_key_id,
            &record.source_ip_address,
            &record.recipient_account_id,
            &resources,
            &record.event_id,
        ];
        let mut cells = Vec::from(fields.map(cell));
        if self.has_context {
            cells.push(cell(&encryption_context(json)));
        }
        if self.has_person {
            cells.push(cell(&record.person().map(|one| one.to_string()).unwrap_or_default()));
        }
        cells.join(",")
    }

    /// Returns a line that has a text in its first cell, and no record.
    pub fn note(self, text: &str) -> String {
        cell(text) + &String::from_iter(self.header().matches(','))
    }
}

/// Returns the context as JSON. ReEncrypt has two, which keep the names of their parameters.
fn encryption_context(line: &str) -> String {
    if !line.contains("ncryptionContext\"") {
        return String::new();
    }
    let record: Value = serde_json::from_str(line).unwrap_or_default();
    let parameter = |name| Some((name, record["requestParameters"].get(name)?.clone()));
    if let Some((_, context)) = parameter("encryptionContext") {
        return context.to_string();
    }
    let both = ["sourceEncryptionContext", "destinationEncryptionContext"].map(parameter);
    let both = Vec::from_iter(both.into_iter().flatten());
    if both.is_empty() { String::new() } else { Value::from_iter(both).to_string() }
}

/// Returns a cell that is no formula.
pub fn cell(text: &str) -> String {
    quote(text, text.trim_start().starts_with(FORMULA_STARTS))
}

/// Returns a cell for free text, which must not become a number, a date or a truth value either.
pub fn text_cell(text: &str) -> String {
    let bare = text.trim();
    let is_word = bare.starts_with(char::is_alphabetic)
        && !is_date_with_month_name(bare)
        && !["true", "false"].iter().any(|value| bare.eq_ignore_ascii_case(value));
    quote(text, !bare.is_empty() && !is_word)
}

/// Whether a text is like `Jan 1` or `March-2026`.
fn is_date_with_month_name(text: &str) -> bool {
    const MONTHS: [&str; 12] =
        ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
    let rest = text.trim_start_matches(char::is_alphabetic);
    text.get(..3).is_some_and(|start| MONTHS.iter().any(|month| start.eq_ignore_ascii_case(month)))
        && rest.contains(|character: char| character.is_ascii_digit())
        && !rest.contains(char::is_alphabetic)
}

/// A leading apostrophe marks a cell as text.
fn quote(text: &str, is_marked: bool) -> String {
    let mut cell = String::from(if is_marked { "\"'" } else { "\"" });
    let text = escape_invisible(text);
    for (position, character) in text.char_indices() {
        match character {
            '"' => cell.push_str("\"\""),
            // In many countries, Excel splits a line at semicolons, also within our quotes.
            ';' if begins_formula(&text[position + 1..]) => cell.push_str(";'"),
            _ if character.is_control() => cell.extend(character.escape_default()),
            _ => cell.push(character),
        }
    }
    cell + "\""
}

fn begins_formula(text: &str) -> bool {
    text.trim_start_matches([' ', '"']).starts_with(FORMULA_STARTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_text_becomes_no_formula_and_no_number() {
        for text in ["=1+1", " @SUM(A1)", "007", "1/2", "true", "(5)", "$1", "Jan 1"] {
            assert_eq!(text_cell(text), format!("\"'{text}\""));
        }
        assert_eq!(text_cell("cards; \"old\";=1+1"), "\"cards; \"\"old\"\";'=1+1\"");
        assert_eq!(text_cell(""), "\"\"");
    }
}
