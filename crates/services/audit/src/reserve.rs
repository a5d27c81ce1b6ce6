//! Space for the records of operators while the trail cannot be written, so that they can still
//! look at a node, seal it or suspend an account. It is a file that is allocated in advance.

use std::fs::{File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

const FILE_NAME: &str = "reserve";
const MAX_BYTES: u64 = 256 * 1024;
/// The reserve takes at most this part of the trail's size limit.
const PARTS_OF_LIMIT: u64 = 8;
/// A call that changes something starts only if there is this much room for its records.
const BYTES_PER_CALL: usize = 4096;

pub(crate) struct Reserve {
    file: File,
    capacity: usize,
    /// What the file has before its zeros.
    lines: Vec<u8>,
    /// Whether the file had lines when the node started. Anyone may have written those.
    pub has_found_lines: bool,
    /// How many read-only calls found no room.
    unrecorded_reads: u64,
}

impl Reserve {
    pub fn open(dir: &Path, size_limit: u64) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false).mode(0o600);
        let (file, mut lines) = (options.open(dir.join(FILE_NAME))?, Vec::new());
        (&file).take(MAX_BYTES).read_to_end(&mut lines)?;
        let missing = MAX_BYTES.min(size_limit / PARTS_OF_LIMIT).saturating_sub(lines.len() as u64);
        // On a full disk the reserve stays as large as it is.
        let _ = file.write_all_at(&vec![0; missing as usize], lines.len() as u64);
        let capacity = file.metadata()?.len().min(MAX_BYTES) as usize;
        lines.truncate(memchr::memrchr(b'\n', &lines).map_or(0, |at| at + 1));
        Ok(Self { file, capacity, has_found_lines: !lines.is_empty(), lines, unrecorded_reads: 0 })
    }

    pub fn has_room_for_change(&self) -> bool {
        self.lines.len() + BYTES_PER_CALL <= self.capacity
    }

    /// Stores a record durably. Read-only calls get half of the room, and are then only counted.
    pub fn add(&mut self, line: &[u8], is_read_only: bool) -> io::Result<()> {
        let end = self.lines.len() + line.len();
        if is_read_only && end > self.capacity / 2 {
            self.unrecorded_reads += 1;
            return Ok(());
        }
        if end > self.capacity {
            return Err(io::Error::other("the reserve for operators is used up"));
        }
        self.file.write_all_at(line, self.lines.len() as u64)?;
        self.file.sync_data()?;
        self.lines.extend_from_slice(line);
        Ok(())
    }

    pub fn lines(&self) -> &[u8] {
        &self.lines
    }

    pub fn take_unrecorded_reads(&mut self) -> u64 {
        std::mem::take(&mut self.unrecorded_reads)
    }

    /// Call this when the lines are on disk elsewhere.
    pub fn clear(&mut self) -> io::Result<()> {
        self.file.write_all_at(&vec![0; self.lines.len()], 0)?;
        self.lines.clear();
        self.has_found_lines = false;
        self.file.sync_data()
    }
}
