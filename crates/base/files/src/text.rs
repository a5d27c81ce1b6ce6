//! Reads text files as people save them: UTF-8 with or without a byte order mark, or UTF-16 with one.
//!
//! Every text file that a user writes is read here. Line endings stay as they are, because they can
//! be part of a passphrase.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

const MAX_MIB: u64 = 64;
const UTF8_MARK: &[u8] = "\u{feff}".as_bytes();

/// Reads a text file.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    read_from(File::open(path)?)
}

/// Reads a text to its end, for example from standard input.
pub fn read_from(reader: impl Read) -> io::Result<String> {
    String::from_utf8(decode(read_limited(reader)?)?).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid.split(|byte| *byte == b'\n').count();
        invalid(format!("line {line} is not UTF-8 text; save the file as UTF-8"))
    })
}

/// Like [`read`], for formats that tolerate text in another encoding, such as the comments in PEM.
pub fn read_bytes(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    decode(read_raw(path)?)
}

/// Reads a small file that may be binary, with the limit of a text file.
pub fn read_raw(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_limited(File::open(path)?)
}

/// Removes byte order marks, and converts UTF-16 to UTF-8. Other bytes stay as they are.
pub fn decode(mut bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    match bytes.as_slice() {
        [0xFF, 0xFE, rest @ ..] => bytes = decode_utf16(rest, u16::from_le_bytes)?,
        [0xFE, 0xFF, rest @ ..] => bytes = decode_utf16(rest, u16::from_be_bytes)?,
        _ => {}
    }
    let marks = bytes.chunks(UTF8_MARK.len()).take_while(|chunk| *chunk == UTF8_MARK).count();
    bytes.drain(..marks * UTF8_MARK.len());
    Ok(bytes)
}

/// For a parser's error at the byte `position`: names a character of that line that only looks like a
/// space or a quotation mark. Returns an empty text if there is none, and else a clause to append.
pub fn remark_on_lookalike(text: &str, position: usize) -> String {
    let before = text.get(..position).unwrap_or_default();
    let line_start = before.rfind('\n').map_or(0, |line_break| line_break + 1);
    let line = text[line_start..].split(['\n', '#']).next().unwrap_or_default();
    let remark = |(column, character): (usize, char)| {
        let (name, advice) = match character {
            '\u{a0}' | '\u{202f}' => ("a no-break space", "type an ordinary space"),
            '\u{2000}'..='\u{200a}' | '\u{3000}' => ("a special space", "type an ordinary space"),
            '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
                ("an invisible character", "delete it")
            }
            '\u{2018}'..='\u{201f}' => ("a curly quotation mark", "type a straight one"),
            _ => return None,
        };
        Some(format!("; column {column} has {name} (U+{:04X}): {advice}", u32::from(character)))
    };
    (1..).zip(line.chars()).find_map(remark).unwrap_or_default()
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<Vec<u8>> {
    let (pairs, rest) = bytes.as_chunks();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    let text = text.ok().filter(|_| rest.is_empty());
    text.map(String::into_bytes)
        .ok_or_else(|| invalid("it begins as UTF-16, but is damaged; save it as UTF-8".into()))
}

fn read_limited(reader: impl Read) -> io::Result<Vec<u8>> {
    let (mut bytes, limit) = (Vec::new(), MAX_MIB << 20);
    if reader.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(invalid(format!("it is larger than {MAX_MIB} MiB")));
    }
    Ok(bytes)
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_gives_the_same_text() {
        let text = "a = \"é🔑\"\r\n";
        let marked = format!("\u{feff}{text}");
        let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
        let twice = format!("\u{feff}{marked}").into_bytes();
        let files: [Vec<u8>; 5] = [
            text.into(),
            marked.clone().into(),
            twice,
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ];
        for file in files {
            assert_eq!(read_from(file.as_slice()).unwrap(), text);
        }
    }

    #[test]
    fn errors_name_the_cause_and_quote_nothing() {
        let error = |bytes: &[u8]| read_from(bytes).unwrap_err().to_string();
        assert_eq!(error(b"a\nsecr\xe9t"), "line 2 is not UTF-8 text; save the file as UTF-8");
        assert!(error(b"\xff\xfea\0b").contains("UTF-16"));
        assert!(error(b"\xff\xfe\0\xd8").contains("UTF-16"));
        assert!(read_from(io::repeat(b'a')).unwrap_err().to_string().contains("64 MiB"));
    }
}
