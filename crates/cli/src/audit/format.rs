//! Shows audit records to people and to other programs. Their text never acts on either.

use keystead_audit::escape_invisible;
use keystead_audit_store::Record;
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use crate::output::escape_controls;

pub const COLUMNS: [&str; 6] = ["Time", "Operation", "Result", "Principal", "Resource", "EventId"];
pub const CSV_HEADER: &str = "eventTime,eventName,result,principal,invokedBy,accessKeyId,sourceIPAddress,\
                              recipientAccountId,resources,eventID";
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

/// Returns the cells of [`COLUMNS`].
pub fn cells(line: &str) -> [String; 6] {
    let record = Record::parse(line.as_bytes()).unwrap_or_default();
    // Leave out the part of an ARN that all resources of an account share.
    let names: Vec<_> =
        record.resources().map(|(_, name)| name.splitn(6, ':').nth(5).unwrap_or(name)).collect();
    let resource =
        if names.is_empty() { record.requested_key().to_owned() } else { names.join(", ") };
    [
        &record.event_time,
        &record.event_name,
        result(&record),
        record.principal(),
        &resource,
        &record.event_id,
    ]
    .map(cell)
}

pub fn row(line: &str) -> Value {
    Value::Object(
        COLUMNS
            .iter()
            .zip(cells(line))
            .map(|(name, text)| ((*name).to_owned(), json!(text)))
            .collect(),
    )
}

/// Returns a line of [`CSV_HEADER`].
pub fn csv_line(line: &str) -> String {
    let record = Record::parse(line.as_bytes()).unwrap_or_default();
    let resources = record.resources().map(|(_, name)| name).collect::<Vec<_>>().join(" ");
    let fields: [&str; 10] = [
        &record.event_time,
        &record.event_name,
        result(&record),
        record.principal(),
        &record.user_identity.invoked_by,
        &record.user_identity.access_key_id,
        &record.source_ip_address,
        &record.recipient_account_id,
        &resources,
        &record.event_id,
    ];
    let quoted = fields.map(|text| {
        // A spreadsheet takes a cell that begins with one of these for a formula.
        let guard = if text.trim_start().starts_with(['=', '+', '-', '@']) { "'" } else { "" };
        format!("\"{guard}{}\"", escape_controls(&escape_invisible(text)).replace('"', "\"\""))
    });
    quoted.join(",")
}
