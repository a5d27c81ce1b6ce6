//! The end of a log: the open segment, the tree, and the entries that wait for their journals.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use keystead_crypto::random;
use keystead_types::lower_hex;
use parking_lot::Mutex;

use super::{Boundary, LogName};
use crate::blocks::BlockTable;
use crate::change_id::ChangeId;
use crate::files::{self, private_file, unless_missing};
use crate::journal::{Entry, Header, to_line};
use crate::leaf::Leaf;
use crate::merkle::{Fingerprint, Hash, Tree};
use crate::note::Checkpoint;
use crate::record::split_lines;
use crate::segment::{Segment, SegmentFiles, Trust};

/// The open files of a segment that is not finished.
pub(super) struct SegmentWriter {
    pub segment: Arc<Segment>,
    records: File,
    journal: File,
    journal_bytes: AtomicU64,
    has_unsynced_records: AtomicBool,
    /// Whether the header and the names of the files are on disk. Held during a sync.
    is_created_on_disk: Mutex<bool>,
}

impl SegmentWriter {
    pub fn new(segment: Arc<Segment>, records: File, journal: File, journal_bytes: u64) -> Self {
        Self {
            segment,
            records,
            journal,
            journal_bytes: AtomicU64::new(journal_bytes),
            has_unsynced_records: AtomicBool::new(true),
            is_created_on_disk: Mutex::new(false),
        }
    }

    fn create(files: SegmentFiles, header: &Header) -> io::Result<Self> {
        let line = to_line(header)?;
        let mut journal = private_file().create_new(true).open(files.journal())?;
        let created = journal.write_all(&line);
        match created.and_then(|()| private_file().create_new(true).open(files.plain())) {
            Ok(records) => {
                let segment = Arc::new(Segment::empty(files, header));
                Ok(Self::new(segment, records, journal, line.len() as u64))
            }
            Err(error) => files::remove(&files.journal()).and(Err(error)),
        }
    }

    pub fn sync(&self) -> io::Result<()> {
        let mut is_created = self.is_created_on_disk.lock();
        if !*is_created {
            let path = self.segment.files.journal();
            self.journal.sync_data()?;
            // The directory of the log may be new, too.
            for named in path.ancestors().take(2) {
                unless_missing(keystead_files::atomic::sync_folder_of(named))?;
            }
            *is_created = true;
        }
        if self.has_unsynced_records.swap(false, Ordering::AcqRel) {
            let synced = self.records.sync_data();
            synced.inspect_err(|_| self.has_unsynced_records.store(true, Ordering::Release))?;
        }
        Ok(())
    }

    /// Adds an entry to the journal, after the records that it covers are on disk.
    pub fn write_entry(&self, entry: &Entry) -> io::Result<()> {
        self.sync()?;
        let (line, offset) = (to_line(entry)?, self.journal_bytes.load(Ordering::Relaxed));
        self.journal.set_len(offset)?;
        self.journal.write_all_at(&line, offset)?;
        self.journal.sync_data()?;
        self.journal_bytes.store(offset + line.len() as u64, Ordering::Relaxed);
        self.segment.measure();
        self.segment.contents().is_finished = entry.closed;
        Ok(())
    }
}

#[derive(Clone)]
pub(super) struct QueuedEntry {
    pub writer: Arc<SegmentWriter>,
    pub entry: Entry,
    /// Whether this process wrote the records. It signs no entry for others.
    pub is_own: bool,
}

struct OpenSegment {
    writer: Arc<SegmentWriter>,
    inode: u64,
    bytes: u64,
    /// The fingerprints of the records since the last entry.
    fingerprints: Vec<Fingerprint>,
}

pub(super) struct Appender {
    pub origin: String,
    pub tree: Tree,
    pub last_change: Option<ChangeId>,
    pub last_signed: Option<(Checkpoint, String)>,
    /// The segment whose journal has `last_signed`.
    pub signed_segment: u64,
    /// Whether the files led from `last_signed` to `tree` when the node started.
    pub continues_signed: bool,
    /// The latest records that the node found without a signature. Each checkpoint names them.
    pub adopted: Vec<Range<u64>>,
    pub queue: VecDeque<QueuedEntry>,
    open: Option<OpenSegment>,
    last_sequence: u64,
    segment_bytes: u64,
}

impl Appender {
    pub fn new(name: LogName, last_sequence: u64, segment_bytes: u64) -> io::Result<Self> {
        Ok(Self {
            origin: new_origin(name)?,
            tree: Tree::default(),
            last_change: None,
            last_signed: None,
            signed_segment: 0,
            continues_signed: true,
            adopted: Vec::new(),
            queue: VecDeque::new(),
            open: None,
            last_sequence,
            segment_bytes,
        })
    }

    pub fn start_tree(&mut self, name: LogName) -> io::Result<()> {
        self.queue_entry(false, true);
        (self.origin, self.tree, self.last_signed) = (new_origin(name)?, Tree::default(), None);
        (self.continues_signed, self.adopted) = (true, Vec::new());
        Ok(())
    }

    /// Notes that the records from `start` on had no signature when the node found them.
    pub fn adopt_from(&mut self, start: u64) {
        match self.adopted.last_mut() {
            Some(last) if last.end >= start => last.end = self.tree.size,
            _ if start < self.tree.size => self.adopted.push(start..self.tree.size),
            _ => {}
        }
    }

    /// Returns the new segment if it had to start one. `time` is that of its first record.
    pub fn open_unless_open(&mut self, dir: &Path, time: u64) -> io::Result<Option<Arc<Segment>>> {
        if self.open.is_some() {
            return Ok(None);
        }
        files::create_dir(dir)?;
        self.last_sequence = time.max(self.last_sequence + 1);
        let header = Header::new(self.origin.clone(), self.tree.clone(), self.last_change);
        let writer = SegmentWriter::create(SegmentFiles::new(dir, self.last_sequence), &header)?;
        let (segment, inode) = (writer.segment.clone(), writer.records.metadata()?.ino());
        let writer = Arc::new(writer);
        self.open = Some(OpenSegment { writer, inode, bytes: 0, fingerprints: Vec::new() });
        Ok(Some(segment))
    }

    pub fn append(&mut self, lines: &[u8], known: &[Leaf]) -> io::Result<()> {
        let open = self.open.as_mut().ok_or_else(|| io::Error::other("no segment is open"))?;
        let SegmentWriter { segment, records, has_unsynced_records, .. } = &*open.writer;
        if let Err(error) = records.write_all_at(lines, open.bytes) {
            // If this fails too, the file has the wrong length, and the segment is closed for that.
            let _ = records.set_len(open.bytes);
            return Err(error);
        }
        has_unsynced_records.store(true, Ordering::Release);
        open.bytes += lines.len() as u64;
        debug_assert!(
            known.iter().zip(split_lines(lines)).all(|(leaf, line)| leaf.0 == Hash::of_leaf(line))
        );
        let others = split_lines(lines).skip(known.len()).map(Hash::of_leaf);
        for leaf in known.iter().map(|leaf| leaf.0).chain(others) {
            self.tree.push(leaf);
            open.fingerprints.push(leaf.fingerprint());
        }
        let contents = &mut *segment.contents();
        let table = contents.plain.get_or_insert_default();
        table.append(lines);
        (contents.span, contents.end) = (table.span(), self.tree.size);
        contents.bytes_on_disk += lines.len() as u64;
        Ok(())
    }

    pub fn close_if_full(&mut self) {
        if self.open.as_ref().is_some_and(|open| open.bytes >= self.segment_bytes) {
            self.queue_entry(false, true);
        }
    }

    pub fn close_if_larger(&mut self, bytes: u64) {
        if self.open.as_ref().is_some_and(|open| open.bytes > bytes) {
            self.queue_entry(false, true);
        }
    }

    pub fn close_if_older(&mut self, time: u64) {
        let earliest = self.open.as_ref().map(|open| open.writer.segment.contents().span.earliest);
        if earliest.is_some_and(|earliest| earliest < time) {
            self.queue_entry(false, true);
        }
    }

    /// Closes the open segment if another program has changed its file.
    pub fn close_if_disturbed(&mut self) {
        let Some(open) = &self.open else { return };
        let (segment, path) = (&open.writer.segment, open.writer.segment.files.plain());
        if segment.is_damaged() {
            return self.queue_entry(false, true);
        }
        if fs::metadata(&path)
            .is_ok_and(|file| (file.ino(), file.len()) == (open.inode, open.bytes))
        {
            return;
        }
        tracing::warn!(path = %path.display(), "another program changed a file of the audit trail");
        segment.contents().plain = File::open(&path).and_then(BlockTable::scan).ok();
        segment.contents().trust = Trust::Unknown;
        self.queue_entry(false, true);
    }

    /// Queues an entry for the open segment if it has new records, if it `closes`, or if `always`.
    pub fn queue_entry(&mut self, always: bool, closes: bool) {
        if closes {
            // The checkpoint in proofs has no times, so that it keeps the three lines that scripts expect.
            self.queue_entry(false, false);
        }
        let has_queued_end = self.has_queued_end();
        let Some(open) = &mut self.open else { return };
        if open.fingerprints.is_empty() && !closes && (!always || has_queued_end) {
            return;
        }
        let entry = Entry {
            tree: self.tree.clone(),
            bytes: open.bytes,
            fingerprints: std::mem::take(&mut open.fingerprints),
            checkpoint: None,
            last_change: self.last_change,
            closed: closes,
        };
        self.queue.push_back(QueuedEntry { writer: open.writer.clone(), entry, is_own: true });
        if closes {
            self.open = None;
        }
    }

    pub fn has_unsigned_records(&self) -> bool {
        self.last_signed.as_ref().map_or(0, |(checkpoint, _)| checkpoint.size) < self.tree.size
    }

    /// Returns whether an entry waits that will be signed, and that covers all records.
    pub fn has_queued_end(&self) -> bool {
        self.queue.back().is_some_and(|queued| {
            let is_of_tree = queued.writer.segment.origin == self.origin;
            queued.is_own && is_of_tree && queued.entry.tree.size == self.tree.size
        })
    }

    pub fn boundary(&self) -> Boundary {
        let bytes = self.open.as_ref().map_or(u64::MAX, |open| open.bytes);
        Boundary { sequence: self.last_sequence, bytes, checkpoint: None }
    }

    pub fn unfinished(&self) -> Vec<Arc<SegmentWriter>> {
        let queued = self.queue.iter().map(|queued| &queued.writer);
        queued.chain(self.open.as_ref().map(|open| &open.writer)).cloned().collect()
    }
}

fn new_origin(name: LogName) -> io::Result<String> {
    let id = random::bytes::<8>().map_err(io::Error::other)?;
    Ok(format!("keystead/{}/{}", lower_hex(&id), name.as_str()))
}
