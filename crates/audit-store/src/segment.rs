//! A segment: consecutive records of a log. It is written as a plain file, and packed once closed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

use crate::blocks::{Block, BlockTable, Span, read_blocks};
use crate::files::{self, lock, unless_missing};
use crate::index::{Index, IndexBuilder};
use crate::journal::{Header, Journal};
use crate::packed;
use crate::record::Term;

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

    fn all(&self) -> [PathBuf; 4] {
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

#[derive(Debug)]
pub(crate) struct Contents {
    /// The number after its last record.
    pub end: u64,
    pub span: Span,
    pub bytes_on_disk: u64,
    /// The blocks of the plain file. `None` once the segment is packed, or if that file is lost.
    pub plain: Option<BlockTable>,
    /// Whether the records and the journal are complete and on disk.
    pub is_finished: bool,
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
        let bytes = block.read(&self.file)?;
        if self.is_packed { packed::decompress(&bytes) } else { Ok(bytes) }
    }
}

impl Segment {
    pub fn empty(files: SegmentFiles, header: &Header) -> Self {
        let (first, plain) = (header.tree.size, Some(BlockTable::default()));
        let contents = Contents {
            end: first,
            span: Span::default(),
            bytes_on_disk: 0,
            plain,
            is_finished: false,
        };
        Self { files, origin: header.origin.clone(), first, contents: Mutex::new(contents) }
    }

    /// Reads what there is of a segment. Of a packed one, only the first line of the index is read.
    pub fn load(files: SegmentFiles) -> io::Result<Self> {
        let plain = unless_missing(File::open(files.plain()))?.map(BlockTable::scan).transpose()?;
        let index = plain.is_none().then(|| Index::open(&files.index()).ok()).flatten();
        let (origin, first, end, span) = match index {
            Some(Index { summary, .. }) => {
                (summary.origin, summary.first, summary.end, summary.span)
            }
            None => {
                // Without records or an index, the segment may concern any time.
                let unknown = Span { earliest: 0, latest: u64::MAX };
                let span = plain.as_ref().map_or(unknown, BlockTable::span);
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
        let contents = Contents { end, span, bytes_on_disk, plain, is_finished: true };
        Ok(Self { files, origin, first, contents: Mutex::new(contents) })
    }

    pub fn contents(&self) -> MutexGuard<'_, Contents> {
        lock(&self.contents)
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
    pub fn pack(&self) -> io::Result<()> {
        let Some(plain) = unless_missing(File::open(self.files.plain()))? else {
            self.contents().plain = None;
            return Ok(());
        };
        let (mut compressor, mut index) = (packed::compressor()?, IndexBuilder::default());
        files::replace(&self.files.packed(), |packed| {
            read_blocks(plain, |lines| {
                let frame = compressor.compress(lines)?;
                index.add(lines, &frame);
                packed.write_all(&frame)
            })
        })?;
        // A damaged journal stays as it is, for `verify` to report.
        let journal = Journal::read(&self.files.journal()).ok();
        if let Some(journal) = &journal {
            files::replace_file(&self.files.journal(), &journal.to_packed_file()?)?;
        }
        files::replace_file(&self.files.index(), &index.finish(journal.as_ref())?)?;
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
        files::replace_file(&self.files.index(), &index.finish(journal.as_ref())?)?;
        self.contents().span = Index::open(&self.files.index())?.summary.span;
        Ok(())
    }

    pub fn measure(&self) {
        let bytes = self.files.bytes_on_disk();
        self.contents().bytes_on_disk = bytes;
    }
}
