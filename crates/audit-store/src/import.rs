//! Copies the plain file of an earlier release into the log `earlier`, so that searches find its
//! records. The file is only read.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::blocks::read_blocks;
use crate::files::{self, unless_missing};
use crate::journal::ChangeId;
use crate::log::Log;

const PLAN_FILE: &str = "earlier.json";
const BYTES_PER_STEP: u64 = 64 << 20;
/// Of a larger file, only the end is copied. Packed, that takes about half of the store.
const MAX_BYTES_PER_STORE_BYTE: u64 = 4;

/// The part of the plain file that existed when the store was created.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Plan {
    inode: u64,
    start: u64,
    end: u64,
}

pub(crate) struct Import {
    plan: Plan,
    /// Stays open, so that the file may be rotated. `None` if it was gone at the start.
    file: Option<File>,
}

impl Import {
    /// Returns the unfinished import of a store. A new store plans that of `plain_file`.
    pub fn open(
        (store_dir, store_bytes): (&Path, u64),
        plain_file: Option<&Path>,
        log: &Log,
    ) -> io::Result<Option<Self>> {
        let path = store_dir.join(PLAN_FILE);
        let plan = match unless_missing(fs::read(&path))? {
            Some(text) => serde_json::from_slice(&text).unwrap_or_default(),
            None => {
                let file = plain_file.and_then(|path| path.metadata().ok()).filter(|f| f.is_file());
                let plan = file.map_or_else(Plan::default, |file| {
                    let most = store_bytes.saturating_mul(MAX_BYTES_PER_STORE_BYTE);
                    Plan {
                        inode: file.ino(),
                        start: file.len().saturating_sub(most),
                        end: file.len(),
                    }
                });
                // On a full disk the next start plans again. Searches show each record once.
                let _ = files::replace_file(&path, &serde_json::to_vec(&plan)?);
                plan
            }
        };
        let file = plain_file.and_then(|path| find_by_inode(path, plan.inode));
        let import = Self { plan, file };
        Ok((import.offset(log) < import.plan.end).then_some(import))
    }

    /// The log stores the offset in the file as its last change.
    fn offset(&self, log: &Log) -> u64 {
        let copied = log.last_change().filter(|copied| copied.stream == self.plan.inode);
        copied.map_or(self.plan.start, |copied| copied.number)
    }

    /// Copies the next part. Returns whether the import has ended.
    pub fn step(&mut self, log: &Log) -> io::Result<bool> {
        let (start, stream) = (self.offset(log), self.plan.inode);
        let (mut offset, end) = (start, self.plan.end.min(start + BYTES_PER_STEP));
        if let Some(file) = &mut self.file {
            file.seek(SeekFrom::Start(start))?;
            read_blocks(file.take(end - start), |lines| {
                let lines = &lines[..memchr::memrchr(b'\n', lines).map_or(0, |at| at + 1)];
                offset += lines.len() as u64;
                log.append(lines, Some(ChangeId { stream, number: offset }))
            })?;
        }
        if offset > start && end < self.plan.end {
            return Ok(false);
        }
        if self.plan.start > 0 || end < self.plan.end || self.file.is_none() {
            tracing::warn!("only a part of the earlier audit file can be searched on this node");
        }
        log.prepare(0)?;
        log.append(b"", Some(ChangeId { stream, number: self.plan.end }))?;
        Ok(true)
    }
}

/// Opens the file with this inode at `path`, or beside it if it was rotated.
fn find_by_inode(path: &Path, inode: u64) -> Option<File> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let beside = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut all = std::iter::once(path.to_owned()).chain(beside);
    let is_it = |file: fs::Metadata| file.is_file() && file.ino() == inode;
    File::open(all.find(|path| path.metadata().is_ok_and(is_it))?).ok()
}
