//! The audit trail: one JSON line in CloudTrail's format per request, written before the response.

mod event;
mod fields;
mod file;
mod operator;
mod parameters;
mod recent;

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use file::LineFile;
use serde::Serialize;

pub use event::KeyEvent;
pub use fields::{AsText, ResourceEntry};
pub use operator::{Operator, OperatorRecord};
pub use parameters::Parameters;
pub use recent::RecentRecords;

/// The initial capacity of a line buffer, enough for most lines.
const LINE_BYTES: usize = 1536;

/// Writes audit records to a file or to standard error.
#[derive(Debug)]
pub struct AuditTrail {
    sink: Sink,
    recent_records: Option<Arc<RecentRecords>>,
}

#[derive(Debug)]
enum Sink {
    File(LineFile),
    StandardError,
}

impl AuditTrail {
    /// Creates a trail that appends to a file. A missing file is created with mode 0600.
    ///
    /// # Errors
    /// The file cannot be opened for appending.
    pub fn file(path: &Path) -> io::Result<Self> {
        Ok(Self { sink: Sink::File(LineFile::open(path)?), recent_records: None })
    }

    /// Returns whether there is disk space for more records.
    pub fn has_room(&self) -> bool {
        match &self.sink {
            Sink::File(file) => file.has_room(),
            Sink::StandardError => true,
        }
    }

    /// Returns the directory of the audit file, or `None` for standard error.
    pub fn folder(&self) -> Option<&Path> {
        match &self.sink {
            Sink::File(file) => Some(file.folder()),
            Sink::StandardError => None,
        }
    }

    /// Reopens the audit file by its path.
    ///
    /// # Errors
    /// The file cannot be opened for appending; the previous file stays in use.
    pub fn reopen(&self) -> io::Result<()> {
        match &self.sink {
            Sink::File(file) => file.reopen(),
            Sink::StandardError => Ok(()),
        }
    }

    /// Creates a trail that writes to standard error.
    pub fn standard_error() -> Self {
        Self { sink: Sink::StandardError, recent_records: None }
    }

    /// Sets the buffer that keeps a copy of each record in memory.
    #[must_use]
    pub fn with_recent_records(self, recent_records: Option<Arc<RecentRecords>>) -> Self {
        Self { recent_records, ..self }
    }

    /// Writes one record as one line, in one write, so that lines never mix.
    ///
    /// # Errors
    /// The line could not be written. The response must then not be sent.
    pub fn append(&self, record: &impl Serialize) -> io::Result<()> {
        let mut line = Vec::with_capacity(LINE_BYTES);
        serde_json::to_writer(&mut line, record)?;
        line.push(b'\n');
        if let Some(recent_records) = &self.recent_records {
            recent_records.push(&line);
        }
        match &self.sink {
            Sink::File(file) => file.append(&line),
            Sink::StandardError => io::stderr().lock().write_all(&line),
        }
    }
}
