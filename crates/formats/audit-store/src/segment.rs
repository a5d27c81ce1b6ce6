//! A segment: consecutive records of a log. It is written as a plain file, and packed once closed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};

use crate::blocks::{Block, BlockTable, Span};
use crate::files::{self, unless_missing};
use crate::index::{Index, IndexBuilder, IndexFormat};
use crate::journal::{Header, Journal};
use crate::merkle::Tree;
use crate::packed;
use crate::record::{Term, split_lines};
use crate::runs::{Run, Runs};

const SEQUENCE_DIGITS: usize = 12;
const PLAIN: &str = "jsonl";
const PACKED: &str = "jsonl.zst";
const JOURNAL: &str = "tree";
const INDEX: &str = "index";

/// The paths of a segment's files.
#[derive(Debug, Clone)]
pub(crate) struct SegmentFiles {
    /// Orders the segments of a log. It is about the time of the first record, in seconds.
    pub sequence: u64,
    stem: PathBuf,
}

impl SegmentFiles {
    pub fn new(dir: &Path, sequence: u64) -> Self {
        Self { sequence, stem: dir.join(format!("{sequence:0SEQUENCE_DIGITS$}")) }
    }

    /// Lists the segments in the directory of a log, oldest first. Other files are ignored.
    pub fn list(dir: &Path) -> io::Result<Vec<Self>> {
        let mut sequences = BTreeSet::new();
        for entry in unless_missing(fs::read_dir(dir))?.into_iter().flatten() {
            let name = entry?.file_name();
            if let Some((digits, PLAIN | PACKED | JOURNAL | INDEX)) =
                name.to_str().and_then(|name| name.split_once('.'))
                && digits.len() == SEQUENCE_DIGITS
            {
                sequences.extend(digits.parse::<u64>());
            }
        }
        Ok(sequences.into_iter().map(|sequence| Self::new(dir, sequence)).collect())
    }

    pub fn plain(&self) -> PathBuf {
        self.stem.with_extension(PLAIN)
    }

    pub fn packed(&self) -> PathBuf {
        self.stem.with_extension(PACKED)
    }

    pub fn journal(&self) -> PathBuf {
        self.stem.with_extension(JOURNAL)
    }

    pub fn index(&self) -> PathBuf {
        self.stem.with_extension(INDEX)
    }

    /// A plain file beside a packed one counts only if it has the length in the journal.
    fn has_plain_records(&self) -> bool {
        let has_length = |bytes| {
            Journal::read(&self.journal())
                .is_ok_and(|journal| !journal.is_closed() || journal.bytes() == bytes)
        };
        let file = self.plain().metadata();
        file.is_ok_and(|file| file.is_file() && (!self.packed().exists() || has_length(file.len())))
    }

    pub fn all(&self) -> [PathBuf; 4] {
        [self.plain(), self.packed(), self.index(), self.journal()]
    }

    pub fn remove(&self) -> io::Result<()> {
        self.all().iter().try_for_each(|path| files::remove(path))
    }

    fn bytes_on_disk(&self) -> u64 {
        self.all()
            .iter()
            .flat_map(fs::metadata)
            .map(|file| file.len().max(file.blocks() * 512))
            .sum()
    }
}

#[derive(Debug)]
pub(crate) struct Segment {
    pub files: SegmentFiles,
    /// The name of its tree. Empty if its journal is lost.
    pub origin: String,
    /// The number of its first record in the tree.
    pub first: u64,
    contents: Mutex<Contents>,
}

/// What this process knows about the files of a segment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Trust {
    #[default]
    Unknown,
    /// It wrote them, or has compared their numbers, times and lengths with the journal.
    Inspected,
    /// They are evidence: they are never packed or deleted. The text says why.
    Damaged(String),
}

#[derive(Debug, Default)]
pub(crate) struct Contents {
    /// The number after its last record.
    pub end: u64,
    pub span: Span,
    pub bytes_on_disk: u64,
    /// The blocks of the plain file. `None` once the segment is packed, or if that file is lost.
    pub plain: Option<BlockTable>,
    /// Whether the records and the journal are complete and on disk.
    pub is_finished: bool,
    pub is_removed: bool,
    pub trust: Trust,
    /// Since when the system fails to read it.
    pub failing_since: Option<Instant>,
    /// The tree at its end, if only a later segment has a signature for that, and it was checked.
    pub proven_end: Option<Tree>,
    /// The replicated changes among its records before the number `changes_read_to`.
    pub changes: Runs,
    pub changes_read_to: u64,
}

/// An open file of records, and some of its blocks.
pub(crate) struct Blocks {
    file: File,
    is_packed: bool,
    pub blocks: Vec<Block>,
}

impl Blocks {
    pub fn of_plain_file(file: File, table: &BlockTable) -> Self {
        Self { file, is_packed: false, blocks: table.0.clone() }
    }

    pub fn read(&self, block: &Block) -> io::Result<Vec<u8>> {
        let lines = self.read_unchecked(block)?;
        self.check(block, &lines).map(|()| lines)
    }

    pub fn read_unchecked(&self, block: &Block) -> io::Result<Vec<u8>> {
        let bytes = block.read(&self.file)?;
        if self.is_packed { packed::decompress(&bytes) } else { Ok(bytes) }
    }

    /// A packed block has a checksum of its own.
    pub fn check(&self, block: &Block, lines: &[u8]) -> io::Result<()> {
        let is_intact = self.is_packed || crc32fast::hash(lines) == block.crc;
        if is_intact { Ok(()) } else { Err(files::invalid("it was changed")) }
    }
}

impl Segment {
    pub fn empty(files: SegmentFiles, header: &Header) -> Self {
        let (first, plain) = (header.tree.size, Some(BlockTable::default()));
        let contents =
            Contents { end: first, plain, trust: Trust::Inspected, ..Contents::default() };
        Self { files, origin: header.origin.clone(), first, contents: Mutex::new(contents) }
    }

    /// Reads what there is of a segment. Of a packed one, only the first line of the index is read.
    pub fn load(files: SegmentFiles) -> io::Result<Self> {
        let plain = files.has_plain_records().then(|| unless_missing(File::open(files.plain())));
        let plain = plain.transpose()?.flatten().map(BlockTable::scan).transpose()?;
        let index = plain.is_none().then(|| Index::open(&files.index()).ok()).flatten();
        let (origin, first, end, span) = match index {
            Some(Index { summary, .. }) => {
                (summary.origin, summary.first, summary.end, summary.span)
            }
            None => {
                // Without records or an index, the segment may concern any time.
                let span = plain.as_ref().map_or(Span::ALL, BlockTable::span);
                match Journal::read(&files.journal()) {
                    Ok(journal) => {
                        let end = journal.tree().size;
                        (journal.header.origin, journal.header.tree.size, end, span)
                    }
                    Err(_) => (String::new(), 0, 0, span),
                }
            }
        };
        let bytes_on_disk = files.bytes_on_disk();
        let contents =
            Contents { end, span, bytes_on_disk, plain, is_finished: true, ..Contents::default() };
        Ok(Self { files, origin, first, contents: Mutex::new(contents) })
    }

    pub fn run(&self) -> Run {
        let contents = self.contents();
        Run { numbers: self.first..contents.end, span: contents.span }
    }

    pub fn is_damaged(&self) -> bool {
        matches!(self.contents().trust, Trust::Damaged(_))
    }

    /// Calls `visit` with the number and the line of each record among `numbers`, in the blocks that
    /// `is_wanted` accepts, until it returns `false`.
    pub fn visit(
        &self,
        numbers: Range<u64>,
        is_wanted: impl Fn(&Block) -> bool,
        mut visit: impl FnMut(u64, &[u8]) -> bool,
    ) -> io::Result<()> {
        let (blocks, mut first) = (self.candidates(&[])?, self.first);
        for block in &blocks.blocks {
            let end = first.saturating_add(block.records);
            if end > numbers.start && first < numbers.end && is_wanted(block) {
                for (number, line) in (first..end).zip(split_lines(&blocks.read(block)?)) {
                    keystead_background::give_way();
                    if numbers.contains(&number) && !visit(number, line) {
                        return Ok(());
                    }
                }
            }
            first = end;
        }
        Ok(())
    }

    pub fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock()
    }

    /// Returns the blocks that may have a record that meets all conditions.
    pub fn candidates(&self, conditions: &[Vec<Term>]) -> io::Result<Blocks> {
        let contents = self.contents();
        if let Some(table) = &contents.plain {
            // `pack` removes the plain file only after it has changed `contents`.
            return Ok(Blocks::of_plain_file(File::open(self.files.plain())?, table));
        }
        drop(contents);
        let file = File::open(self.files.packed())?;
        let blocks = Index::open(&self.files.index())?.candidates(conditions)?;
        Ok(Blocks { file, is_packed: true, blocks })
    }

    /// Compresses and indexes a finished segment. A crash leaves the plain file, which then counts.
    pub fn pack(&self, format: IndexFormat) -> io::Result<()> {
        let plain = self.candidates(&[])?;
        if plain.file.metadata()?.len()
            != plain.blocks.iter().map(|block| block.length).sum::<u64>()
        {
            return Err(files::invalid("its length was changed"));
        }
        let (mut compressor, mut index) =
            (packed::compressor()?, IndexBuilder::for_own_records(format));
        files::replace(&self.files.packed(), |packed| {
            plain.blocks.iter().try_for_each(|block| {
                let lines = &plain.read(block)?;
                keystead_background::give_way();
                let frame = compressor.compress(lines)?;
                index.add(lines, &frame);
                packed.write_all(&frame)
            })
        })?;
        // A damaged journal stays as it is, for `verify` to report.
        let journal = Journal::read(&self.files.journal()).ok();
        if let Some(journal) = &journal {
            keystead_files::atomic::replace(&self.files.journal(), &journal.to_packed_file()?)?;
        }
        keystead_files::atomic::replace(&self.files.index(), &index.finish(journal.as_ref())?)?;
        self.contents().plain = None;
        files::remove(&self.files.plain())?;
        self.measure();
        Ok(())
    }

    /// Builds the index again if only that is missing.
    pub fn restore_index(&self) -> io::Result<()> {
        if self.contents().plain.is_some() || self.files.index().exists() {
            return Ok(());
        }
        let Some(bytes) = unless_missing(fs::read(self.files.packed()))? else { return Ok(()) };
        let mut index = IndexBuilder::default();
        for (frame, lines) in packed::frames(&bytes) {
            index.add(&lines?, frame);
        }
        let journal = Journal::read(&self.files.journal()).ok();
        keystead_files::atomic::replace(&self.files.index(), &index.finish(journal.as_ref())?)?;
        self.contents().span = Index::open(&self.files.index())?.summary.span;
        Ok(())
    }

    pub fn measure(&self) {
        let bytes = self.files.bytes_on_disk();
        self.contents().bytes_on_disk = bytes;
    }
}
