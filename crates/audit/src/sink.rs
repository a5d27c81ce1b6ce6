//! A destination of audit events.

use std::io::{self, Write};
use std::path::Path;

/// Receives each event as one line of JSON.
pub trait Sink: Send + Sync {
    /// Writes `line`, which includes its newline, in one write, so that lines never interleave.
    fn append(&self, line: &[u8]) -> io::Result<()>;

    fn dir(&self) -> Option<&Path> {
        None
    }

    /// Reopens the sink's file by its path. If that fails, the previous file stays in use.
    fn reopen(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Sink for io::Stderr {
    fn append(&self, line: &[u8]) -> io::Result<()> {
        self.lock().write_all(line)
    }
}
