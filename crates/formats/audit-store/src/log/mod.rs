//! A log: an append-only sequence of records, in segments, which form a Merkle tree.

mod appender;
mod reader;
mod recovery;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::change_id::ChangeId;
use crate::leaf::Leaf;
use crate::note::{Checkpoint, Extensions, Signer};
use crate::record::time_of;
use crate::segment::{Segment, SegmentFiles};
use appender::Appender;

pub use reader::Position;
pub(crate) use recovery::remove_empty_end;

/// A checkpoint repeats this many ranges of adopted records from the checkpoints before it.
const REPEATED_ADOPTIONS: usize = 8;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogName {
    /// A copy of the plain file that an earlier release wrote.
    #[default]
    Earlier,
    /// Everything that this node did.
    Requests,
    /// The changes that any member made.
    Changes,
}

impl LogName {
    pub const ALL: [Self; 3] = [Self::Earlier, Self::Requests, Self::Changes];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Earlier => "earlier",
            Self::Requests => "requests",
            Self::Changes => "changes",
        }
    }

    pub fn of_origin(origin: &str) -> Self {
        Self::ALL.into_iter().find(|log| log.has_origin(origin)).unwrap_or(Self::Requests)
    }

    /// Returns whether the tree with this origin belongs to a log of this name.
    pub(crate) fn has_origin(self, origin: &str) -> bool {
        origin.rsplit('/').next() == Some(self.as_str())
    }
}

/// The end of what a checkpoint covers.
#[derive(Debug, Clone)]
pub(crate) struct Boundary {
    pub sequence: u64,
    pub bytes: u64,
    /// The signed checkpoint at this place.
    pub checkpoint: Option<Checkpoint>,
}

pub struct Log {
    pub(crate) name: LogName,
    pub(crate) dir: PathBuf,
    segments: Mutex<BTreeMap<u64, Arc<Segment>>>,
    appender: Mutex<Appender>,
    /// That of the appender, for callers that must not wait for a disk.
    origin: Mutex<String>,
    /// Held while entries go to journals, so that they arrive in order.
    journaling: Mutex<()>,
}

impl Log {
    /// Reads the segments that exist. Nothing is written, so this works on a full disk.
    pub(crate) fn load(store_dir: &Path, name: LogName, segment_bytes: u64) -> io::Result<Self> {
        let (dir, mut segments) = (store_dir.join(name.as_str()), BTreeMap::new());
        for files in SegmentFiles::list(&dir)? {
            segments.insert(files.sequence, Arc::new(Segment::load(files)?));
        }
        let last = segments.keys().next_back().copied().unwrap_or_default();
        let appender = Mutex::new(Appender::new(name, last, segment_bytes)?);
        let origin = Mutex::new(appender.lock().origin.clone());
        Ok(Self {
            name,
            dir,
            origin,
            segments: Mutex::new(segments),
            appender,
            journaling: Mutex::new(()),
        })
    }

    /// Continues the tree of the last segment. Returns the numbers of the records that no signed
    /// checkpoint covers.
    pub(crate) fn resume(&self) -> io::Result<Range<u64>> {
        let mut appender = self.appender.lock();
        recovery::resume(&mut appender, &self.segments())
            .inspect(|_| self.origin.lock().clone_from(&appender.origin))
    }

    /// Appends whole lines, or nothing if that fails. `change` is the last replicated change that
    /// the caller has dealt with.
    pub fn append(&self, lines: &[u8], change: Option<ChangeId>) -> io::Result<()> {
        self.append_hashed(lines, &[], change)
    }

    /// Like [`Self::append`], for a caller that has the hashes of the first lines.
    pub fn append_hashed(
        &self,
        lines: &[u8],
        known: &[Leaf],
        change: Option<ChangeId>,
    ) -> io::Result<()> {
        let mut appender = self.appender.lock();
        if !lines.is_empty() {
            self.open_segment(&mut appender, time_of(lines))?;
            appender.append(lines, known)?;
        }
        appender.last_change = change.or(appender.last_change);
        appender.close_if_full();
        Ok(())
    }

    /// Appends lines that the node has found in a file without a signature.
    pub fn adopt(&self, lines: &[u8]) -> io::Result<()> {
        let mut appender = self.appender.lock();
        if !lines.is_empty() {
            self.open_segment(&mut appender, time_of(lines))?;
            let start = appender.tree.size;
            appender.append(lines, &[])?;
            appender.adopt_from(start);
            appender.close_if_full();
        }
        Ok(())
    }

    /// Returns the origin of the tree to which the log appends.
    pub fn origin(&self) -> String {
        self.origin.lock().clone()
    }

    /// Checks that the log has a segment to append to, and starts one if not. `now` is in seconds.
    pub fn prepare(&self, now: u64) -> io::Result<()> {
        self.open_segment(&mut self.appender.lock(), Some(now))
    }

    fn open_segment(&self, appender: &mut Appender, time: Option<u64>) -> io::Result<()> {
        appender.close_if_disturbed();
        if let Some(segment) = appender.open_unless_open(&self.dir, time.unwrap_or_default())? {
            self.segments.lock().insert(segment.files.sequence, segment);
        }
        Ok(())
    }

    /// Returns the origin and the first record of the block that still takes records.
    pub fn growing_block(&self) -> Option<(String, u64)> {
        let segment = self.segments.lock().values().next_back()?.clone();
        let contents = segment.contents();
        let block = contents.plain.as_ref().filter(|_| !contents.is_finished)?.0.last()?;
        Some((segment.origin.clone(), contents.end.saturating_sub(block.records)))
    }

    pub fn last_change(&self) -> Option<ChangeId> {
        self.appender.lock().last_change
    }

    /// Puts all appended records on disk. Appends go on meanwhile.
    pub fn sync(&self) -> io::Result<()> {
        let unsynced = self.appender.lock().unfinished();
        unsynced.iter().try_for_each(|writer| writer.sync())
    }

    /// Ends the open segment if it has a record from before `time`.
    pub(crate) fn close_if_older(&self, time: u64) {
        self.appender.lock().close_if_older(time);
    }

    /// Ends the open segment if its records take more than `bytes`.
    pub(crate) fn close_if_larger(&self, bytes: u64) {
        self.appender.lock().close_if_larger(bytes);
    }

    pub(crate) fn has_closed_unfinished_segment(&self) -> bool {
        !self.appender.lock().queue.is_empty()
    }

    /// Writes the state of the tree to the journal, signed if there is a signer. Returns how far
    /// the journals now reach.
    pub(crate) fn checkpoint(&self, signer: Option<&Signer>, closes: bool) -> io::Result<Boundary> {
        let _in_order = self.journaling.lock();
        let (origin, boundary, count) = {
            let mut appender = self.appender.lock();
            appender.close_if_disturbed();
            let needs_signature = signer.is_some() && appender.has_unsigned_records();
            if needs_signature && !appender.has_queued_end() {
                self.open_segment(&mut appender, None)?;
            }
            appender.queue_entry(needs_signature, closes);
            (appender.origin.clone(), appender.boundary(), appender.queue.len())
        };
        for _ in 0..count {
            let Some(mut queued) = self.appender.lock().queue.front().cloned() else { break };
            let checkpoint = Checkpoint::of_tree(&origin, &queued.entry.tree);
            if queued.is_own && queued.writer.segment.origin == origin {
                let span = queued.writer.segment.contents().span;
                let times = (queued.entry.closed && !span.is_empty()).then_some(span);
                let mut adopted = self.appender.lock().adopted.clone();
                adopted.retain(|records| records.start < checkpoint.size);
                let text = checkpoint.text() + &Extensions { times, adopted }.text();
                queued.entry.checkpoint = signer.map(|signer| signer.sign(&text)).transpose()?;
            }
            queued.writer.write_entry(&queued.entry)?;
            let mut appender = self.appender.lock();
            appender.queue.pop_front();
            if let Some(note) = queued.entry.checkpoint {
                let named = appender.adopted.partition_point(|one| one.end <= checkpoint.size);
                appender.adopted.drain(..named.saturating_sub(REPEATED_ADOPTIONS));
                if !queued.entry.closed
                    || appender.last_signed.as_ref().is_none_or(|last| last.0 != checkpoint)
                {
                    appender.last_signed = Some((checkpoint, note));
                }
                appender.signed_segment = queued.writer.segment.files.sequence;
            }
        }
        Ok(Boundary {
            checkpoint: self.last_signed().map(|(checkpoint, _)| checkpoint),
            ..boundary
        })
    }

    /// Prepares the removal of a segment. The next start needs the tree and its latest signature,
    /// so a later segment must have both.
    pub(crate) fn outlive(
        &self,
        segment: &Segment,
        now: u64,
        signer: Option<&Signer>,
    ) -> io::Result<()> {
        if self.appender.lock().signed_segment > segment.files.sequence {
            return Ok(());
        }
        self.write_entry(now, signer)
    }

    /// Writes an entry even if there is no new record.
    pub(crate) fn write_entry(&self, now: u64, signer: Option<&Signer>) -> io::Result<()> {
        let mut appender = self.appender.lock();
        self.open_segment(&mut appender, Some(now))?;
        appender.queue_entry(true, false);
        drop(appender);
        self.checkpoint(signer, false).map(drop)
    }

    /// Starts a new tree unless the files continue what this cluster signed and anchored. Otherwise
    /// the node would sign records that were exchanged while it was stopped. Returns whether it did.
    pub(crate) fn start_tree_unless_trusted(
        &self,
        is_signed: impl Fn(&str) -> bool,
        anchors: &[Checkpoint],
    ) -> io::Result<bool> {
        let mut appender = self.appender.lock();
        let anchor = anchors.iter().find(|anchor| anchor.origin == appender.origin);
        let is_trusted = match &appender.last_signed {
            None => anchor.is_none(),
            Some((checkpoint, note)) => {
                appender.continues_signed
                    && is_signed(note)
                    && Checkpoint::parse(note).as_ref() == Some(checkpoint)
                    && anchor.is_none_or(|anchor| anchor.size <= checkpoint.size)
            }
        };
        if !is_trusted {
            appender.start_tree(self.name)?;
            self.origin.lock().clone_from(&appender.origin);
        }
        Ok(!is_trusted)
    }

    /// Returns the latest signed checkpoint.
    pub(crate) fn last_signed(&self) -> Option<(Checkpoint, String)> {
        self.appender.lock().last_signed.clone()
    }

    /// Returns the segments, oldest first.
    pub(crate) fn segments(&self) -> Vec<Arc<Segment>> {
        self.segments.lock().values().cloned().collect()
    }

    /// Returns the segments that may be packed or dropped, and that count for the size limit.
    pub(crate) fn own_segments(&self) -> Vec<Arc<Segment>> {
        let mut segments = self.segments();
        segments.retain(|one| !one.origin.is_empty() && !one.is_damaged());
        segments
    }

    /// Takes a segment out of the log. The caller then moves or removes its files.
    pub(crate) fn forget(&self, segment: &Segment) {
        segment.contents().is_removed = true;
        self.segments.lock().remove(&segment.files.sequence);
    }
}
