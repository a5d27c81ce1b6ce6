//! Writes records for a spreadsheet. Their text never acts on it.

use keystead_audit_store::{Record, escape_invisible};

pub const HEADER: &str = "eventTime,eventName,result,principal,invokedBy,accessKeyId,sourceIPAddress,\
                              recipientAccountId,resources,eventID";

/// Returns a line of [`HEADER`].
pub fn line(line: &str) -> String {
    let record = Record::parse(line.as_bytes()).unwrap_or_default();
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
    fields.map(cell).join(",")
}

/// Returns a line that has a text in its first cell, and no record.
pub fn note(text: &str) -> String {
    cell(text) + &String::from_iter(HEADER.matches(','))
}

fn cell(text: &str) -> String {
    // A spreadsheet takes a cell that begins with one of these for a formula.
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']);
    let mut cell = String::from(if is_formula { "\"'" } else { "\"" });
    for character in escape_invisible(text).chars() {
        match character {
            '"' => cell.push_str("\"\""),
            _ if character.is_control() => cell.extend(character.escape_default()),
            _ => cell.push(character),
        }
    }
    cell + "\""
}
