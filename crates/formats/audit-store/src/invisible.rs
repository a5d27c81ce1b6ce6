//! Makes the invisible characters of a record visible.

use std::borrow::Cow;
use std::fmt::Write;

/// Escapes the characters in a JSON text that JSON allows in strings but that are not plain text:
/// control characters above ASCII, separators of lines, and marks that reorder or hide text.
pub fn escape_invisible(json: &str) -> Cow<'_, str> {
    let is_invisible = |character| {
        matches!(
            character,
            '\u{7f}'..='\u{9f}'
                | '\u{61c}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{2069}'
                | '\u{feff}'
        )
    };
    if (json.is_ascii() && !json.contains('\u{7f}')) || !json.contains(is_invisible) {
        return Cow::Borrowed(json);
    }
    let mut escaped = String::with_capacity(json.len() + 16);
    for character in json.chars() {
        if is_invisible(character) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    Cow::Owned(escaped)
}
