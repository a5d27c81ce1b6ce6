//! Drops old segments, and keeps a signed note of that, by which `verify` tells it from a theft.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::files::private_file;
use crate::log::{Log, LogName};
use crate::note::{Signer, Verifier};
use crate::segment::Segment;

const NOTE_FILE: &str = "dropped";
const NOTE_TITLE: &str = "keystead audit records dropped\n";
/// The note is padded to this size and overwritten in place, which also works on a full disk.
const NOTE_BYTES: usize = 4096;
const MAX_TREES_IN_NOTE: usize = 48;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// How long records are kept, in seconds.
    pub keep_requests_for: u64,
    pub keep_changes_for: u64,
    pub max_bytes: u64,
    /// Whether the oldest records are dropped at `max_bytes`. If not, no more are taken.
    pub drops_at_limit: bool,
}

impl Retention {
    pub(crate) fn keep_for(&self, log: LogName) -> u64 {
        if log == LogName::Requests { self.keep_requests_for } else { self.keep_changes_for }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropReason {
    Age,
    Size,
}

/// The records of one dropped segment.
#[derive(Debug, Clone)]
pub struct Dropped {
    pub log: LogName,
    pub reason: DropReason,
    pub first: u64,
    pub count: u64,
    /// The times of the earliest and the latest of them, in seconds.
    pub since: u64,
    pub until: u64,
}

/// For each tree, the number of the first record that retention has not dropped.
#[derive(Debug, Default)]
pub(crate) struct DropNote {
    path: PathBuf,
    /// The file's text, with its signature if it has one.
    note: String,
    /// Origins and numbers. The tree that lost records last comes last.
    first_kept: Vec<(String, u64)>,
}

impl DropNote {
    /// Reads the note without checking its signature.
    pub fn read(store_dir: &Path) -> Self {
        let path = store_dir.join(NOTE_FILE);
        let note = fs::read_to_string(&path).unwrap_or_default().trim_end_matches(' ').to_owned();
        let lines = note.strip_prefix(NOTE_TITLE).unwrap_or_default().lines();
        let pairs = lines.map_while(|line| {
            let (origin, number) = line.split_once(' ')?;
            Some((origin.to_owned(), number.parse().ok()?))
        });
        Self { path, first_kept: pairs.collect(), note }
    }

    /// Returns whether the note claims nothing, or has the cluster's signature.
    pub fn is_valid(&self, verifier: &Verifier) -> bool {
        self.first_kept.is_empty() || verifier.open(&self.note).is_some()
    }

    pub fn is_signed(&self) -> bool {
        self.note.contains("\n\n")
    }

    pub fn forget(&mut self) {
        self.first_kept.clear();
    }

    pub fn first_kept(&self) -> BTreeMap<String, u64> {
        self.first_kept.iter().cloned().collect()
    }

    pub fn write(&mut self, signer: Option<&Signer>) -> io::Result<()> {
        let lines = self.first_kept.iter().map(|(origin, number)| format!("{origin} {number}\n"));
        let text = NOTE_TITLE.to_owned() + &lines.collect::<String>();
        self.note = signer.map_or(Ok(text.clone()), |signer| signer.sign(&text))?;
        let mut padded = self.note.clone().into_bytes();
        padded.resize(NOTE_BYTES.max(padded.len()), b' ');
        let file = private_file().create(true).truncate(false).open(&self.path)?;
        file.write_all_at(&padded, 0)?;
        file.sync_data()
    }

    fn add(&mut self, segment: &Segment) {
        self.first_kept.retain(|(origin, _)| *origin != segment.origin);
        self.first_kept.push((segment.origin.clone(), segment.contents().end));
        self.first_kept.drain(..self.first_kept.len().saturating_sub(MAX_TREES_IN_NOTE));
    }
}

/// Drops the segments that are too old, and then the oldest ones until the rest fits. `now` is in
/// seconds, and `bytes` is the size of all logs.
pub(crate) fn enforce(
    logs: &[Log],
    (retention, now, mut bytes): (&Retention, u64, u64),
    (note, signer): (&mut DropNote, Option<&Signer>),
    mut report: impl FnMut(Dropped),
) -> io::Result<()> {
    for reason in [DropReason::Age, DropReason::Size] {
        for log in logs {
            let (segments, too_old) =
                (log.own_segments(), now.saturating_sub(retention.keep_for(log.name)));
            for (at, segment) in segments.iter().enumerate() {
                let is_due = match reason {
                    DropReason::Age => latest_time(&segments[at..]) < too_old,
                    DropReason::Size => retention.drops_at_limit && bytes > retention.max_bytes,
                };
                if !is_due || !segment.contents().is_finished {
                    break;
                }
                if at + 1 == segments.len() && segment.contents().end == segment.first {
                    break;
                }
                log.outlive(segment, now, signer)?;
                note.add(segment);
                note.write(signer)?;
                log.remove(segment)?;
                let contents = segment.contents();
                bytes = bytes.saturating_sub(contents.bytes_on_disk);
                let (first, count) = (segment.first, contents.end - segment.first);
                let (since, until) = (contents.span.earliest, contents.span.latest);
                if count > 0 {
                    report(Dropped { log: log.name, reason, first, count, since, until });
                }
            }
        }
    }
    Ok(())
}

/// Returns the time of the first segment's latest record. If that is unknown, a later segment's.
fn latest_time(segments: &[Arc<Segment>]) -> u64 {
    let mut times = segments.iter().map(|segment| segment.contents().span.latest);
    times.find(|time| *time < u64::MAX).unwrap_or(u64::MAX)
}
