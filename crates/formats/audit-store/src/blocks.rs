//! Divides records into blocks, the unit that is compressed and that a search reads.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;

use serde::{Deserialize, Serialize};

use crate::record::{split_lines, time_of};

/// A block ends with the line that reaches this size.
const BLOCK_BYTES: u64 = 512 * 1024;
/// No record is this long. A longer line is divided, so that a foreign file cannot use up memory.
const MAX_LINE_BYTES: u64 = 4 << 20;

/// The times of the earliest and the latest record, in seconds. The default contains no time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    pub earliest: u64,
    pub latest: u64,
}

impl Default for Span {
    fn default() -> Self {
        Self { earliest: u64::MAX, latest: 0 }
    }
}

impl Span {
    pub const ALL: Self = Self { earliest: 0, latest: u64::MAX };

    pub fn at(time: u64) -> Self {
        Self { earliest: time, latest: time }
    }

    pub fn is_empty(self) -> bool {
        self.earliest > self.latest
    }

    pub fn join(self, other: Self) -> Self {
        Self { earliest: self.earliest.min(other.earliest), latest: self.latest.max(other.latest) }
    }

    pub fn overlaps(self, other: Self) -> bool {
        self.earliest.max(other.earliest) <= self.latest.min(other.latest)
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Block {
    /// Where the block is in its file, and how many bytes it has there.
    pub offset: u64,
    pub length: u64,
    pub records: u64,
    pub span: Span,
    /// Of a block that is not compressed: the CRC-32 of what the node wrote, or first read.
    pub crc: u32,
}

impl Block {
    pub fn count(&mut self, line: &[u8]) {
        self.records += 1;
        if let Some(time) = time_of(line) {
            self.span = self.span.join(Span::at(time));
        }
    }

    pub fn read(&self, file: &File) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(self.length).map_err(io::Error::other)?];
        file.read_exact_at(&mut bytes, self.offset)?;
        Ok(bytes)
    }
}

/// The blocks of a file that is not compressed.
#[derive(Debug, Clone, Default)]
pub(crate) struct BlockTable(pub Vec<Block>);

impl BlockTable {
    pub fn scan(file: impl Read) -> io::Result<Self> {
        let mut table = Self::default();
        read_blocks(file, |lines| {
            table.append(lines);
            Ok(())
        })?;
        Ok(table)
    }

    /// Notes lines that were appended to the file.
    pub fn append(&mut self, lines: &[u8]) {
        let mut rest = lines;
        while !rest.is_empty() {
            if self.0.last().is_none_or(|block| block.length >= BLOCK_BYTES) {
                self.0.push(Block { offset: self.bytes(), ..Block::default() });
            }
            let Some(block) = self.0.last_mut() else { return };
            let last = rest.len().min((BLOCK_BYTES - block.length) as usize) - 1;
            let end = memchr::memchr(b'\n', &rest[last..]).map_or(rest.len(), |at| last + at + 1);
            let (taken, mut crc) = (&rest[..end], crc32fast::Hasher::new_with_initial(block.crc));
            split_lines(taken).for_each(|line| block.count(line));
            crc.update(taken);
            (block.length, block.crc, rest) =
                (block.length + end as u64, crc.finalize(), &rest[end..]);
        }
    }

    pub fn bytes(&self) -> u64 {
        self.0.last().map_or(0, |block| block.offset + block.length)
    }

    pub fn span(&self) -> Span {
        self.0.iter().fold(Span::default(), |span, block| span.join(block.span))
    }
}

/// Reads a file to its end, and calls `visit` with the lines of each block.
pub(crate) fn read_blocks(
    file: impl Read,
    mut visit: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let (mut reader, mut lines) = (BufReader::new(file), Vec::new());
    loop {
        lines.clear();
        (&mut reader).take(BLOCK_BYTES - 1).read_to_end(&mut lines)?;
        (&mut reader).take(MAX_LINE_BYTES).read_until(b'\n', &mut lines)?;
        if lines.is_empty() {
            return Ok(());
        }
        visit(&lines)?;
    }
}
