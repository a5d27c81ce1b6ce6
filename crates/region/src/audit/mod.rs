//! The audit trail: one CloudTrail-shaped JSON line per request, written before the reply.

mod event;
mod file;
mod operator;
mod parameters;
mod recent;
mod shown;

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use file::LineFile;
use serde::Serialize;

pub use event::KeyEvent;
pub use operator::{Operator, OperatorRecord};
pub use parameters::Parameters;
pub use recent::Recent;
pub use shown::{AsText, ResourceEntry};

/// What most lines have room in.
const LINE_BYTES: usize = 1536;

/// Where the lines go.
#[derive(Debug)]
pub struct AuditTrail {
    sink: Sink,
    copies: Option<Arc<Recent>>,
}

#[derive(Debug)]
enum Sink {
    File(LineFile),
    StandardError,
}

impl AuditTrail {
    /// Appends to a file, which is created with mode 0600 if it is not there.
    ///
    /// # Errors
    /// The file cannot be opened for appending.
    pub fn file(path: &Path) -> io::Result<Self> {
        Ok(Self { sink: Sink::File(LineFile::open(path)?), copies: None })
    }

    /// Whether there is room for further lines.
    pub fn has_room(&self) -> bool {
        match &self.sink {
            Sink::File(file) => file.has_room(),
            Sink::StandardError => true,
        }
    }

    /// The directory of its file, if it has one.
    pub fn folder(&self) -> Option<&Path> {
        match &self.sink {
            Sink::File(file) => Some(file.folder()),
            Sink::StandardError => None,
        }
    }

    /// Opens the file once more, under the name that it was given.
    ///
    /// # Errors
    /// The file cannot be opened for appending; the trail goes on as before.
    pub fn reopen(&self) -> io::Result<()> {
        match &self.sink {
            Sink::File(file) => file.reopen(),
            Sink::StandardError => Ok(()),
        }
    }

    /// Writes to standard error.
    pub fn standard_error() -> Self {
        Self { sink: Sink::StandardError, copies: None }
    }

    /// Keeps a copy of each record in memory.
    #[must_use]
    pub fn copied_to(self, copies: Option<Arc<Recent>>) -> Self {
        Self { copies, ..self }
    }

    /// Writes one record as one line, in one write, so that lines never mix.
    ///
    /// # Errors
    /// The line could not be written: then nobody may get the reply.
    pub fn append(&self, record: &impl Serialize) -> io::Result<()> {
        let mut line = Vec::with_capacity(LINE_BYTES);
        serde_json::to_writer(&mut line, record)?;
        line.push(b'\n');
        if let Some(copies) = &self.copies {
            copies.push(&line);
        }
        match &self.sink {
            Sink::File(file) => file.append(&line),
            Sink::StandardError => io::stderr().lock().write_all(&line),
        }
    }
}
