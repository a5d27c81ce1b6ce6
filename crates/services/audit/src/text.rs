//! Keeps the text of clients from acting on a terminal, or on a program that splits lines.

use std::borrow::Cow;

pub use keystead_audit_store::escape_invisible;

/// Appends `value` to `lines` as JSON, with invisible characters escaped.
pub(crate) fn push_with_serde(lines: &mut Vec<u8>, value: &impl serde::Serialize) {
    let start = lines.len();
    serde_json::to_writer(&mut *lines, value).expect("invariant: events have only keys of text");
    if (!lines[start..].is_ascii() || memchr::memchr(0x7f, &lines[start..]).is_some())
        && let Cow::Owned(escaped) = escape_invisible(&String::from_utf8_lossy(&lines[start..]))
    {
        lines.truncate(start);
        lines.extend(escaped.into_bytes());
    }
}

pub(crate) fn truncate(text: &mut String, max_bytes: usize) {
    text.truncate(text.floor_char_boundary(max_bytes));
}
