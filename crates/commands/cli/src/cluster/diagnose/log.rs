//! Collects the last lines of a node's log.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use anyhow::{Context, Result};
use keystead_config::is_plausible_path;
use keystead_files::redact::REDACTED;
use serde_json::Value;
use tokio::process::Command;

use super::program::stdout_of;

const MAX_LINES: usize = 1000;

/// The start of the line that Rust prints before a panic message.
const PANIC_PREFIX: &str = "thread '";

/// Prefixes of the non-JSON lines to keep: fatal errors, panics and systemd's messages.
const PLAIN_LINE_PREFIXES: [&str; 3] = ["keystead: ", PANIC_PREFIX, "keystead.service: "];

/// A word of at least this length may be a secret.
const MIN_REDACTED_WORD_LEN: usize = 24;
const MAX_LINE_MIB: u64 = 64;

/// Reads the log from a file, or from standard input for `-`.
pub fn from_file(path: &Path) -> Result<Value> {
    let lines = if path == Path::new("-") {
        last_lines(io::stdin().lock())
    } else {
        File::open(path).map(BufReader::new).and_then(last_lines)
    };
    lines.with_context(|| format!("read the log {}", path.display()))
}

/// Reads the log from systemd's journal.
pub async fn from_journal() -> Result<Value> {
    let mut command = Command::new("journalctl");
    command.args(["--unit=keystead.service", "--output=cat", &format!("--lines={MAX_LINES}")]);
    let text = stdout_of(&mut command).await.context("run journalctl (or use --log)")?;
    Ok(last_lines(&text[..])?)
}

/// Returns the last `MAX_LINES` lines that the node logged. Skips all other lines, because the
/// input may also hold audit records or the access key that `cluster init` printed.
fn last_lines(mut log: impl BufRead) -> io::Result<Value> {
    let (mut last, mut after_panic) = (VecDeque::new(), false);
    while let Some(line) = next_line(&mut log)? {
        let line = String::from_utf8_lossy(&line).into_owned();
        let line = strip_source_name(line.trim_start_matches('\u{feff}').trim());
        if line.starts_with('{') {
            let is_entry = |it: &Value| it["level"].is_string() && it["fields"].is_object();
            last.extend(serde_json::from_str(line).ok().filter(is_entry));
        } else if after_panic || has_plain_prefix(line) {
            last.push_back(redact_long_words(&keystead_files::redact::redact_text(line)).into());
        }
        after_panic = line.starts_with(PANIC_PREFIX);
        if last.len() > MAX_LINES {
            last.pop_front();
        }
    }
    Ok(last.into_iter().collect())
}

fn next_line(log: &mut impl BufRead) -> io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    let mut limited = io::Read::take(log, MAX_LINE_MIB << 20);
    limited.read_until(b'\n', &mut line)?;
    if limited.limit() == 0 {
        return Err(io::Error::other(format!("a line is larger than {MAX_LINE_MIB} MiB")));
    }
    Ok((!line.is_empty()).then_some(line))
}

fn has_plain_prefix(line: &str) -> bool {
    PLAIN_LINE_PREFIXES.iter().any(|start| line.starts_with(start))
}

/// Removes the container or process name that Docker Compose or syslog puts before each line.
fn strip_source_name(line: &str) -> &str {
    if line.starts_with('{') || has_plain_prefix(line) {
        return line;
    }
    let rests = [" | ", "]: "].into_iter().filter_map(|end| Some(line.split_once(end)?.1));
    rests.max_by_key(|rest| rest.len()).unwrap_or(line)
}

/// Redacts long words, which may be secrets that an earlier run logged and that are unknown now.
fn redact_long_words(line: &str) -> String {
    let is_plain = |word: &str| {
        word.len() < MIN_REDACTED_WORD_LEN
            || word.contains(".rs:")
            || is_plausible_path(word.trim_end_matches(':'))
    };
    let words = line.split(' ').map(|word| if is_plain(word) { word } else { REDACTED });
    words.collect::<Vec<_>>().join(" ")
}
