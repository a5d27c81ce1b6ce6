//! Reads the records of a segment as they are now, without relying on its index.

use std::fs::{self, File};
use std::io::{self, Read};

use keystead_types::RequestId;

use crate::blocks::read_blocks;
use crate::files::unless_missing;
use crate::index::{Index, IndexBuilder};
use crate::journal::Journal;
use crate::merkle::Hash;
use crate::packed;
use crate::record::{event_id_of, split_lines};
use crate::segment::SegmentFiles;

#[derive(PartialEq)]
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
        let packed = unless_missing(fs::read(files.packed()))?;
        let packed = packed.map(|bytes| Self::unpack(files, journal, &bytes)).transpose()?;
        let Some(plain) = unless_missing(File::open(files.plain()))? else {
            return Ok(packed.unwrap_or_default());
        };
        let mut contents = Self::default();
        read_blocks(plain.take(max_bytes), |lines| {
            contents.add(lines);
            Ok(())
        })?;
        // A crash during packing leaves both files, perhaps without an index. They must agree.
        contents.has_wrong_index = packed.is_some_and(|packed| {
            packed.lines != contents.lines || (packed.has_wrong_index && files.index().exists())
        });
        Ok(contents)
    }

    fn unpack(files: &SegmentFiles, journal: Option<&Journal>, bytes: &[u8]) -> io::Result<Self> {
        let format = Index::open(&files.index()).map(|index| index.format()).unwrap_or_default();
        let (mut contents, mut index) = (Self::default(), IndexBuilder::new(format));
        for (frame, lines) in packed::frames(bytes) {
            let lines = lines.unwrap_or_default();
            contents.add(&lines);
            index.add(&lines, frame);
        }
        contents.has_wrong_index =
            unless_missing(fs::read(files.index()))? != Some(index.finish(journal)?);
        Ok(contents)
    }

    fn add(&mut self, lines: &[u8]) {
        self.bytes += lines.len() as u64;
        for line in split_lines(lines) {
            keystead_background::give_way();
            self.lines.push(Line { leaf: Hash::of_leaf(line), event_id: event_id_of(line) });
        }
    }
}
