//! A destination of audit events.

use std::io::{self, Write};
use std::path::Path;

/// Receives each event as one line of JSON.
pub trait Sink: Send + Sync {
    /// Writes a line with its newline in one write, so that lines never mix.
    fn append(&self, line: &[u8]) -> io::Result<()>;

    /// Returns the directory that the sink writes to, if any.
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
