//! CloudTrail's log files, which have their records in one array: `{"Records":[…]}`.

use std::io::{self, BufRead, BufReader, Read, Write};

use crate::files::invalid;

const START: &[u8] = b"{\"Records\":[";

/// Tells a log file by its first bytes.
pub(crate) fn is_log_file(head: &[u8]) -> bool {
    let head = head.strip_prefix("\u{feff}".as_bytes()).unwrap_or(head);
    head.iter().filter(|byte| !byte.is_ascii_whitespace()).take(START.len()).eq(START)
}

/// Writes each record of one or more log files as a line. It keeps its bytes, except for white space
/// between tokens, so that it still has the hash that was signed.
pub fn log_file_to_lines(files: impl Read, lines: &mut impl Write) -> io::Result<()> {
    let (mut files, mut kept) = (BufReader::new(files), Vec::new());
    let (mut depth, mut in_string, mut is_escaped, mut is_after_records) =
        (0_u64, false, false, false);
    loop {
        keystead_background::give_way();
        let chunk = files.fill_buf()?;
        for &byte in chunk {
            let before = depth;
            match byte {
                b'"' if !is_escaped => in_string = !in_string,
                _ if in_string => {}
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth = depth.saturating_sub(1),
                _ if byte.is_ascii_whitespace() => continue,
                _ => {}
            }
            is_escaped = byte == b'\\' && !is_escaped;
            is_after_records = depth > 0 && (is_after_records || (before, depth) == (2, 1));
            if before.max(depth) > 2 && !is_after_records {
                kept.push(byte);
                kept.extend((depth == 2).then_some(b'\n'));
            }
        }
        let length = chunk.len();
        if length == 0 {
            return if depth == 0 { Ok(()) } else { Err(invalid("it ends within its records")) };
        }
        files.consume(length);
        lines.write_all(&kept)?;
        kept.clear();
    }
}
