//! Repairs PEM files that were edited by hand, and describes PEM errors without leaking keys.

use rustls::pki_types::pem::Error;

/// Describes a PEM error. The parser's own message quotes a line, which could leak a whole key.
pub fn describe_error(error: &Error) -> String {
    match error {
        Error::IllegalSectionStart { .. } | Error::MissingSectionEnd { .. } => {
            "each section needs a BEGIN line and an END line of their own".to_owned()
        }
        other => other.to_string(),
    }
}

/// Removes byte order marks, and inserts missing line breaks between sections.
pub fn normalise(text: &[u8]) -> Vec<u8> {
    const JOINED_SECTIONS_MARKER: &[u8] = b"----------BEGIN ";
    const DASHES_LEN: usize = b"-----".len();
    // Files that were joined have byte order marks in the middle.
    let text = String::from_utf8_lossy(text).replace('\u{feff}', "");
    let text = text.as_bytes();
    let mut normalise = Vec::with_capacity(text.len() + 8);
    let mut rest = text;
    while let Some(at) = rest
        .windows(JOINED_SECTIONS_MARKER.len())
        .position(|window| window == JOINED_SECTIONS_MARKER)
    {
        let (part, next) = rest.split_at(at + DASHES_LEN);
        normalise.extend_from_slice(part);
        normalise.push(b'\n');
        rest = next;
    }
    normalise.extend_from_slice(rest);
    normalise
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_the_bom_and_splits_joined_sections() {
        let joined = b"\xef\xbb\xbf-----BEGIN A-----\nx\n-----END A----------BEGIN B-----\ny\n";
        let apart = b"-----BEGIN A-----\nx\n-----END A-----\n-----BEGIN B-----\ny\n";
        assert_eq!(normalise(joined), apart);
        assert_eq!(normalise(apart), apart);
    }
}
