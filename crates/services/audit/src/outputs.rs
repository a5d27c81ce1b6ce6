//! The places to which a trail writes.

use std::io;
use std::path::Path;
use std::sync::Arc;

use keystead_audit_store::{ChangeId, Leaf, LogName, Store};
use keystead_types::UnixMillis;

use crate::io_error::at;
use crate::plain_file::PlainFile;
use crate::sink::Sink;

/// After a failure, the trail is used again once its disks have this much free space.
const MIN_FREE_BYTES: u64 = 16 * 1024;

pub(crate) struct Outputs {
    pub plain_file: Option<PlainFile>,
    pub sinks: Vec<Arc<dyn Sink>>,
    pub store: Option<Store>,
}

impl Outputs {
    /// Writes to the plain file and the sinks.
    pub fn append_plain(&self, lines: &[u8]) -> io::Result<()> {
        if lines.is_empty() {
            return Ok(());
        }
        self.plain_file.iter().try_for_each(|file| file.append(lines))?;
        self.sinks.iter().try_for_each(|sink| sink.append(lines))
    }

    pub fn append(
        &self,
        log: LogName,
        lines: &[u8],
        known: &[Leaf],
        change: Option<ChangeId>,
    ) -> io::Result<()> {
        let Some(store) = &self.store else { return Ok(()) };
        store.log(log).append_hashed(lines, known, change).map_err(at(store.dir()))
    }

    pub fn adopt(&self, log: LogName, lines: &[u8]) -> io::Result<()> {
        self.store.iter().try_for_each(|store| store.log(log).adopt(lines).map_err(at(store.dir())))
    }

    pub fn last_change(&self, log: LogName) -> Option<ChangeId> {
        self.store.as_ref()?.log(log).last_change()
    }

    pub fn sync(&self) -> io::Result<()> {
        // The plain file comes first: a start takes it to have every change that the store has.
        self.plain_file.iter().try_for_each(PlainFile::sync)?;
        self.store.iter().try_for_each(|store| store.sync().map_err(at(store.dir())))
    }

    /// Fails if the store is at its size limit and may not drop records.
    pub fn check_size(&self) -> io::Result<()> {
        let stopping = self.store.as_ref().filter(|store| !store.retention().drops_at_limit);
        if stopping.is_some_and(|store| store.bytes_on_disk() >= store.retention().max_bytes) {
            return Err(io::Error::other(
                "it has reached audit.max_size, and audit.when_full is \"stop\"",
            ));
        }
        Ok(())
    }

    /// Checks that records can be written, and opens files again that were moved away.
    pub fn check(&self, now: UnixMillis) -> io::Result<()> {
        self.check_size()?;
        if let Some(file) = &self.plain_file {
            file.append(b"")?;
            file.dir().map_or(Ok(()), check_free_space)?;
        }
        let Some(store) = &self.store else { return Ok(()) };
        check_free_space(store.dir())?;
        store.log(LogName::Requests).prepare(now.seconds()).map_err(at(store.dir()))
    }
}

fn check_free_space(dir: &Path) -> io::Result<()> {
    // If `statvfs` fails or knows no size, the next write will report any problem.
    match rustix::fs::statvfs(dir) {
        Ok(disk)
            if disk.f_blocks > 0
                && disk.f_bavail.saturating_mul(disk.f_frsize) < MIN_FREE_BYTES =>
        {
            Err(io::Error::other(format!("the disk of {} is full", dir.display())))
        }
        _ => Ok(()),
    }
}
