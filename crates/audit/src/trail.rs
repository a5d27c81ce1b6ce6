//! Writes audit events to their sinks.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::event::Event;
use crate::file::LineFile;
use crate::sink::Sink;

/// The initial capacity of a line buffer, enough for most lines.
const LINE_CAPACITY: usize = 1536;

pub struct AuditTrail {
    sinks: Vec<Arc<dyn Sink>>,
}

impl AuditTrail {
    /// Creates a trail that writes each event to all of `sinks`, in their order.
    pub fn new(sinks: Vec<Arc<dyn Sink>>) -> Self {
        Self { sinks }
    }

    /// Creates a trail that appends to a file. A missing file is created with mode 0600.
    pub fn open_file(path: &Path) -> io::Result<Self> {
        Ok(Self::new(vec![Arc::new(LineFile::open(path)?)]))
    }

    pub fn to_stderr() -> Self {
        Self::new(vec![Arc::new(io::stderr())])
    }

    /// Writes one event. If this fails, the caller must not answer the audited request.
    pub fn append(&self, event: &Event) -> io::Result<()> {
        let mut line = Vec::with_capacity(LINE_CAPACITY);
        serde_json::to_writer(&mut line, event)?;
        line.push(b'\n');
        self.sinks.iter().try_for_each(|sink| sink.append(&line))
    }

    /// Returns the directory of the audit file, if there is one.
    pub fn dir(&self) -> Option<&Path> {
        self.sinks.iter().find_map(|sink| sink.dir())
    }

    /// Returns whether there is disk space for more events.
    pub fn has_free_space(&self) -> bool {
        // If `statvfs` fails, assume free space: the next write will report any problem.
        let stat = self.dir().and_then(|folder| rustix::fs::statvfs(folder).ok());
        stat.is_none_or(|stat| stat.f_bavail > 0)
    }

    /// Reopens the audit file by its path. If that fails, the previous file stays in use.
    pub fn reopen(&self) -> io::Result<()> {
        self.sinks.iter().try_for_each(|sink| sink.reopen())
    }
}
