//! Reads the records of a segment as they are now, without relying on its index.

use std::fs::{self, File};
use std::io::{self, Read};

use keystead_types::RequestId;

use crate::blocks::read_blocks;
use crate::files::unless_missing;
use crate::index::IndexBuilder;
use crate::journal::Journal;
use crate::merkle::Hash;
use crate::packed;
use crate::record::{event_id_of, split_lines};
use crate::segment::SegmentFiles;

pub(super) struct Line {
    pub leaf: Hash,
    pub event_id: Option<RequestId>,
}

#[derive(Default)]
pub(super) struct Contents {
    pub lines: Vec<Line>,
    pub bytes: u64,
    /// Whether the segment is packed, and its index differs from what its records give.
    pub has_wrong_index: bool,
}

impl Contents {
    /// Of a plain file, reads at most `max_bytes`.
    pub fn read(
        files: &SegmentFiles,
        journal: Option<&Journal>,
        max_bytes: u64,
    ) -> io::Result<Self> {
        let mut contents = Self::default();
        if let Some(plain) = unless_missing(File::open(files.plain()))? {
            read_blocks(plain.take(max_bytes), |lines| {
                contents.add(lines);
                Ok(())
            })?;
        } else if let Some(bytes) = unless_missing(fs::read(files.packed()))? {
            let mut index = IndexBuilder::default();
            for (frame, lines) in packed::frames(&bytes) {
                let lines = lines.unwrap_or_default();
                contents.add(&lines);
                index.add(&lines, frame);
            }
            let stored = unless_missing(fs::read(files.index()))?;
            contents.has_wrong_index = stored != Some(index.finish(journal)?);
        }
        Ok(contents)
    }

    fn add(&mut self, lines: &[u8]) {
        self.bytes += lines.len() as u64;
        let read = |line| Line { leaf: Hash::of_leaf(line), event_id: event_id_of(line) };
        self.lines.extend(split_lines(lines).map(read));
    }
}
