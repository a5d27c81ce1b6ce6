//! Records that are not in a store: those of a plain audit file, an export or a delivered file.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::fs::FileExt;
use std::path::Path;

use flate2::read::MultiGzDecoder;

use crate::blocks::BlockTable;
use crate::log_file::{is_log_file, log_file_to_lines};
use crate::record::{Record, split_lines};
use crate::segment::Blocks;

pub struct LineSource {
    file: File,
    table: BlockTable,
}

impl LineSource {
    /// Opens a file as any release wrote it, or as `logrotate` left it: plain, gzip or zstd. A pipe
    /// or a compressed file is copied to a temporary file.
    pub fn open(path: &Path) -> io::Result<Self> {
        let (mut file, mut start) = (File::open(path)?, Vec::new());
        (&mut file).take(4).read_to_end(&mut start)?;
        let (is_regular, whole) = (file.metadata()?.is_file(), start.as_slice().chain(&file));
        let decoded: Option<Box<dyn Read>> = match start[..] {
            [0x1f, 0x8b, ..] => Some(Box::new(MultiGzDecoder::new(whole))),
            [0x28, 0xb5, 0x2f, 0xfd] => Some(Box::new(zstd::Decoder::new(whole)?)),
            _ if is_regular => None,
            _ => Some(Box::new(whole)),
        };
        let copy = decoded.map(|mut decoded| {
            let mut copy = tempfile::tempfile()?;
            io::copy(&mut decoded, &mut copy).map(|_| copy)
        });
        let mut file = copy.transpose()?.unwrap_or(file);
        let mut head = [0; 256];
        let length = file.read_at(&mut head, 0)?;
        if is_log_file(&head[..length]) {
            let mut lines = tempfile::tempfile()?;
            file.rewind()?;
            log_file_to_lines(file, &mut lines)?;
            file = lines;
        }
        file.rewind()?;
        Ok(Self { table: BlockTable::scan(&file)?, file })
    }

    /// Returns whether the file has lines, but no record among the first ones.
    pub fn is_foreign(&self) -> io::Result<bool> {
        let Some(block) = self.table.0.first() else { return Ok(false) };
        let lines = block.read(&self.file)?;
        let lines = lines.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&lines);
        Ok(!split_lines(lines).any(|line| Record::parse(line).is_some()))
    }

    pub(crate) fn blocks(&self) -> io::Result<Blocks> {
        Ok(Blocks::of_plain_file(self.file.try_clone()?, &self.table))
    }
}
