//! Writes strings as JSON. Most need no escape, and are only checked and copied.

/// Returns whether a text has only printable ASCII characters that JSON does not escape.
#[inline]
pub fn is_plain(text: &[u8]) -> bool {
    #[inline(always)]
    fn check(bytes: &[u8]) -> bool {
        // Without branches, the compiler checks a whole chunk at once.
        bytes.iter().fold(true, |all, &byte| {
            all & matches!(byte, b' '..=b'~') & (byte != b'"') & (byte != b'\\')
        })
    }
    #[inline(always)]
    fn in_chunks<const N: usize>(text: &[u8]) -> Option<bool> {
        Some(
            check(text.last_chunk::<N>()?)
                && text.as_chunks::<N>().0.iter().all(|chunk| check(chunk)),
        )
    }
    in_chunks::<16>(text).or_else(|| in_chunks::<4>(text)).unwrap_or_else(|| check(text))
}

/// Appends a text that [`is_plain`], in quotation marks.
#[inline]
pub fn push_plain(json: &mut Vec<u8>, text: &[u8]) {
    debug_assert!(is_plain(text));
    json.reserve(text.len() + 2);
    json.push(b'"');
    json.extend_from_slice(text);
    json.push(b'"');
}

pub(crate) fn push_string(json: &mut Vec<u8>, text: &str) {
    if is_plain(text.as_bytes()) {
        push_plain(json, text.as_bytes())
    } else {
        push_with_serde(json, &text)
    }
}

pub(crate) fn push_with_serde(json: &mut Vec<u8>, value: &impl serde::Serialize) {
    serde_json::to_writer(json, value)
        .expect("invariant: messages have string keys only and write to memory");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_character_at_each_place_is_written_as_serde_writes_it() {
        for (before, after) in
            (0..35).flat_map(|before| [0, 1, 3, 4, 15, 16, 17].map(|after| (before, after)))
        {
            for character in '\0'..='\u{81}' {
                let (text, mut json) =
                    (format!("{}{character}{}", "a".repeat(before), "b".repeat(after)), Vec::new());
                push_string(&mut json, &text);
                assert_eq!(json, serde_json::to_vec(&text).unwrap(), "{text:?}");
            }
        }
    }
}
