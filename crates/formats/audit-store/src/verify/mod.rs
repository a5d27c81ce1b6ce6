//! Checks the files of a store against signed checkpoints, and names what differs.

mod contents;
mod report;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use crate::alignment::align;
use crate::drop_note::DropNote;
use crate::journal::{Entry, Journal};
use crate::log::{Boundary, LogName};
use crate::merkle::Tree;
use crate::note::{Checkpoint, Verifier};
use crate::segment::SegmentFiles;
use contents::{Contents, Line};

pub use report::{Adopted, Finding, FindingKind, Progress, Report};

/// Beyond this many findings in one report, those of neighbouring records are joined.
const MAX_SINGLE_FINDINGS: usize = 2000;

pub(crate) struct Verification<'a> {
    verifier: &'a Verifier,
    anchors: Vec<Checkpoint>,
    first_kept: BTreeMap<String, u64>,
    progress: Progress,
    /// The segment that is being checked.
    segment: Option<u64>,
    report: Report,
}

impl<'a> Verification<'a> {
    pub fn new(
        verifier: &'a Verifier,
        anchors: Vec<Checkpoint>,
        (dropped, max_key_age): (&DropNote, usize),
        progress: Progress,
    ) -> Self {
        let is_start = (progress.log, progress.next_segment) == (LogName::default(), 0);
        let (first_kept, report) = (dropped.first_kept(), Report::default());
        let mut this = Self { verifier, anchors, first_kept, progress, segment: None, report };
        if !dropped.is_valid(verifier, max_key_age) {
            this.first_kept.clear();
            if is_start {
                this.add(FindingKind::Damaged, 0..0, "the file `dropped` has no valid signature");
            }
        }
        this
    }

    /// Checks each log in its directory. A log that is being written is checked up to its boundary.
    pub fn run(
        mut self,
        logs: &[(LogName, &Path, Option<Boundary>)],
        deadline: Instant,
    ) -> io::Result<Report> {
        for &(log, dir, ref boundary) in logs {
            if log < self.progress.log {
                continue;
            }
            if log > self.progress.log {
                self.progress = Progress { log, ..Progress::default() };
            }
            let (last, bytes) =
                boundary.as_ref().map_or((u64::MAX, u64::MAX), |end| (end.sequence, end.bytes));
            let previous =
                self.progress.next_segment.checked_sub(1).map(|last| SegmentFiles::new(dir, last));
            if previous.is_some_and(|files| !files.journal().exists()) {
                // Retention has dropped the records since the last step, maybe with their signature.
                self.progress.unsigned_since = None;
            }
            for files in SegmentFiles::list(dir)? {
                if files.sequence < self.progress.next_segment || files.sequence > last {
                    continue;
                }
                self.check_segment(&files, if files.sequence == last { bytes } else { u64::MAX })?;
                self.progress.next_segment = files.sequence + 1;
                let is_due =
                    Instant::now() > deadline || self.report.findings.len() > MAX_SINGLE_FINDINGS;
                if is_due && files.sequence != last {
                    return Ok(Report { next: Some(self.progress), ..self.report });
                }
            }
            self.segment = None;
            self.end_tree();
            self.check_ends();
        }
        Ok(self.report)
    }

    fn check_segment(&mut self, files: &SegmentFiles, max_bytes: u64) -> io::Result<()> {
        self.segment = Some(files.sequence);
        let journal = Journal::read(&files.journal());
        let contents = Contents::read(files, journal.as_ref().ok(), max_bytes)?;
        self.report.records += contents.lines.len() as u64;
        let mut journal = match journal {
            Ok(journal) => journal,
            Err(error)
                if error.raw_os_error().is_some() && error.kind() != io::ErrorKind::NotFound =>
            {
                return Err(error);
            }
            Err(error) => {
                let count = contents.lines.len();
                let detail = format!("nothing proves its {count} records: its journal: {error}");
                self.add(FindingKind::Damaged, 0..0, &detail);
                return Ok(());
            }
        };
        journal.entries.retain(|entry| entry.bytes <= max_bytes);
        let findings_before = self.report.findings.len();
        self.check_start(&journal);
        let expected: Vec<_> =
            journal.entries.iter().flat_map(|e| e.fingerprints.clone()).collect();
        let actual: Vec<_> = contents.lines.iter().map(|line| line.leaf.fingerprint()).collect();
        let pairs = align(&expected, &actual);
        self.name_differences(&journal, &pairs, &contents.lines);
        let mut matched = vec![None; expected.len()];
        for (wanted, found) in pairs {
            matched[wanted] = Some(&contents.lines[found]);
        }
        let (mut start, mut rest) = (&journal.header.tree, &matched[..]);
        for entry in &journal.entries {
            let (covered, later) = rest.split_at(entry.fingerprints.len());
            self.check_entry(&journal.header.origin, start, entry, covered);
            (start, rest) = (&entry.tree, later);
        }
        if self.report.findings.len() == findings_before {
            if contents.bytes != journal.bytes() {
                self.add(
                    FindingKind::Damaged,
                    0..0,
                    "its records do not have the length in its journal",
                );
            } else if contents.has_wrong_index {
                self.add(
                    FindingKind::Damaged,
                    0..0,
                    "its packed file or its index does not fit its records",
                );
            }
        }
        self.progress.tree = Some((journal.header.origin.clone(), journal.tree().clone()));
        Ok(())
    }

    /// Checks that a segment continues the one before it, or what retention has dropped.
    fn check_start(&mut self, journal: &Journal) {
        let (origin, start) = (&journal.header.origin, &journal.header.tree);
        if self.progress.tree.as_ref().is_some_and(|(previous, _)| previous != origin) {
            self.end_tree();
        }
        if !self.progress.log.has_origin(origin) {
            self.add(FindingKind::Damaged, 0..0, "it belongs to another log");
        }
        let previous = self.progress.tree.take().map(|(_, tree)| tree).unwrap_or_default();
        if previous == *start {
            return;
        }
        let first_kept = self.first_kept.get(origin).copied().unwrap_or_default();
        self.report_unsigned(previous.size, "no later checkpoint covers them");
        if start.size <= previous.size {
            let detail = "the segment does not continue the tree of the one before it";
            self.add(FindingKind::Unproven, start.size..journal.tree().size, detail);
        } else if start.size > first_kept {
            let detail = "their segments, which came before this one, are gone";
            self.add(FindingKind::Missing, previous.size.max(first_kept)..start.size, detail);
        }
    }

    /// Reports the records between the matching ones.
    fn name_differences(&mut self, journal: &Journal, pairs: &[(usize, usize)], lines: &[Line]) {
        let first = journal.header.tree.size;
        let end = ((journal.tree().size - first) as usize, lines.len());
        let (mut wanted, mut found) = (0, 0);
        for &(next_wanted, next_found) in pairs.iter().chain([&end]) {
            let (mut number, next) = (first + wanted as u64, first + next_wanted as u64);
            let is_unfinished_end = (next_wanted, next_found) == end && !journal.is_closed();
            for line in &lines[found..next_found] {
                if number < next {
                    self.add_line(FindingKind::Changed, number, line, "");
                    number += 1;
                } else if is_unfinished_end {
                    let detail = "after the last checkpoint of a segment that was not closed";
                    self.add_line(FindingKind::Added, number, line, detail);
                } else {
                    self.add_line(FindingKind::Added, number, line, "");
                }
            }
            if number < next {
                self.add(FindingKind::Missing, number..next, "");
            }
            (wanted, found) = (next_wanted + 1, next_found + 1);
        }
    }

    /// Checks the signature of an entry, and that its records lead from `start` to its tree.
    fn check_entry(&mut self, origin: &str, start: &Tree, entry: &Entry, lines: &[Option<&Line>]) {
        let since = *self.progress.unsigned_since.get_or_insert(start.size);
        let mut tree = start.clone();
        let mut fits_anchors = true;
        for line in lines.iter().map_while(|line| *line) {
            keystead_background::give_way();
            tree.push(line.leaf);
            let anchors = self.anchors.iter().filter(|a| a.size == tree.size && a.origin == origin);
            fits_anchors &= anchors.into_iter().all(|anchor| anchor.root == tree.root());
        }
        let opened = entry.checkpoint.as_ref().map(|note| self.verifier.open(note));
        let is_retired =
            opened.flatten().is_some_and(|(_, key)| !self.progress.go_on_with_key(key));
        let failure = match opened.map(|opened| Checkpoint::parse(opened?.0)) {
            _ if is_retired => Some("their checkpoint is signed by a key that had been replaced"),
            Some(None) => Some("their checkpoint is not signed by the key of this cluster"),
            Some(Some(signed)) if signed != Checkpoint::of_tree(origin, &entry.tree) => {
                Some("they are not the records that the node signed")
            }
            _ if !fits_anchors => Some("they do not match the recorded checkpoint"),
            // If a record is gone or changed, it has been named.
            _ if tree.size == entry.tree.size && tree != entry.tree => {
                Some("they do not have the hash in their journal")
            }
            _ => None,
        };
        if let Some(detail) = failure {
            self.add(FindingKind::Unproven, since..entry.tree.size, detail);
        }
        for records in entry.extensions().adopted.into_iter().filter(|_| failure.is_none()) {
            let (first, end) = (records.start.max(since), records.end.min(entry.tree.size));
            let log = self.progress.log;
            self.report.adopted.extend((first < end).then(|| Adopted {
                log,
                first,
                count: end - first,
            }));
        }
        if failure.is_some() || entry.checkpoint.is_some() {
            self.progress.unsigned_since = None;
        }
    }

    fn end_tree(&mut self) {
        let Some((origin, tree)) = self.progress.tree.take() else { return };
        self.report_unsigned(tree.size, "no signed checkpoint covers them");
        let size = self.progress.sizes.entry(origin).or_default();
        *size = tree.size.max(*size);
    }

    fn report_unsigned(&mut self, end: u64, detail: &str) {
        if let Some(since) = self.progress.unsigned_since.take().filter(|since| *since < end) {
            self.add(FindingKind::Unproven, since..end, detail);
        }
    }

    /// Checks that each anchored tree of the log is at least as large as its anchors.
    fn check_ends(&mut self) {
        let mut anchored: BTreeMap<String, u64> = BTreeMap::new();
        for anchor in self.anchors.iter().filter(|one| self.progress.log.has_origin(&one.origin)) {
            let size = anchored.entry(anchor.origin.clone()).or_default();
            *size = anchor.size.max(*size);
        }
        for (origin, size) in anchored {
            let ends = [&self.progress.sizes, &self.first_kept].map(|sizes| sizes.get(&origin));
            let end = ends.into_iter().flatten().max().copied().unwrap_or_default();
            if end < size {
                self.add(
                    FindingKind::Missing,
                    end..size,
                    &format!("the end of {origin} was cut off"),
                );
            }
        }
    }

    fn add_line(&mut self, kind: FindingKind, number: u64, line: &Line, detail: &str) {
        let is_crowded = self.report.findings.len() >= MAX_SINGLE_FINDINGS || !detail.is_empty();
        if let Some(last) = self.report.findings.last_mut().filter(|_| is_crowded)
            && (last.kind, last.segment) == (kind, self.segment)
            && number == last.first + if kind == FindingKind::Added { 0 } else { last.count }
        {
            last.count += 1;
            return;
        }
        self.add(kind, number..number + 1, detail).event_id =
            line.event_id.map(|id| id.to_string());
    }

    fn add(&mut self, kind: FindingKind, records: Range<u64>, detail: &str) -> &mut Finding {
        self.report.findings.push_mut(Finding {
            kind,
            log: self.progress.log,
            first: records.start,
            count: records.end - records.start,
            segment: self.segment,
            event_id: None,
            detail: detail.to_owned(),
        })
    }
}
