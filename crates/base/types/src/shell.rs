//! Writes other people's text into a command that Keystead prints. It must stay text for the shell and
//! for the terminal.

use std::fmt::Write;

/// Whether `sh` reads the text as one word, and unchanged.
pub fn is_plain(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+=,.@:/-".contains(&byte))
}

pub fn is_printable(text: &str) -> bool {
    text.bytes().all(|byte| (b' '..=b'~').contains(&byte))
}

/// Returns `text` as one word of printable ASCII for `sh`. No such word holds a NUL, or ends with a
/// line feed.
pub fn quote(text: &str) -> Option<String> {
    if is_plain(text) {
        return Some(text.to_owned());
    }
    if is_printable(text) {
        return Some(format!("'{}'", text.replace('\'', r"'\''")));
    }
    if text.contains('\0') || text.ends_with('\n') {
        return None;
    }
    let mut format = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() {
            format.push(char::from(byte));
        } else {
            _ = write!(format, "\\{byte:03o}");
        }
    }
    Some(format!("\"$(printf '{format}')\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shell_reads_a_quoted_text_as_it_was() {
        for text in
            ["a b", "", "'; echo x; '", "$(echo x)`echo y`", "\u{1b}[2J\n%s\\", "-\u{202e}ü"]
        {
            let word = quote(text).unwrap();
            assert!(is_printable(&word), "{word}");
            let script = format!("printf %s {word}");
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(output.stdout, text.as_bytes());
        }
        assert_eq!(quote("line\n"), None);
    }
}
