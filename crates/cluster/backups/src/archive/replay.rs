//! Builds the state from the files of one history, and names each one that does not fit. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_crypto::seal::{WrappedRootKey, newest_epoch};
use keystead_lifecycle::backup::proto::LogEntry;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ChangeRecord, Tenure};
use keystead_state_machine::{Command, UnknownCommand, View, apply};
use keystead_types::UnixMillis;
use prost::Message;

use super::claims::StateAt;
use super::contents::{Contents, File, Problem, VerifiedSegment};
use super::histories::Evidence;
use super::names::{ArchiveId, BaseName, SegmentName};
use super::replayed::{Replayed, Stop};
use super::segment::{SegmentError, root_epoch, wrapped_root_keys};

/// Takes the audit records that leave the state.
pub type RecordSink<'a> = &'a mut (dyn FnMut(&View, &ChangeRecord) + Send);

pub struct ReplayInput<'a> {
    pub archive: &'a ArchiveId,
    pub keyring: &'a Keyring,
    /// The files of all histories.
    pub listed: &'a BTreeSet<File>,
    /// The files that the replay will get, in [`File::order`].
    pub history: &'a BTreeSet<File>,
    pub until: Option<UnixMillis>,
    pub records: RecordSink<'a>,
}

/// How far the current state is known to be one that the history had.
#[derive(Clone, Copy, PartialEq)]
enum Certainty {
    Exact,
    /// The state is an added backup, which may be of another history.
    Unproven,
    /// A segment was applied after a file that it has no link to. The next digest decides.
    Guessed {
        segment: File,
        earlier: File,
    },
    /// Entries are missing, or there is no state.
    Inexact,
}

/// What would show that the state at the requested time is complete.
#[derive(Clone, Copy, PartialEq)]
enum StopProof {
    /// The next digest matches.
    Digest,
    /// The segment after a gap shows that no file was ever written within the gap.
    LinkOverGap,
}

pub struct Replay<'a> {
    input: ReplayInput<'a>,
    result: Replayed,
    certainty: Certainty,
    stop_awaits: Option<StopProof>,
    /// The file that the current state ends with.
    source: Option<File>,
    verified: BTreeSet<SegmentName>,
    /// The greatest index of the verified files, and the last tenure that they name.
    verified_end: u64,
    last_tenure: Option<Tenure>,
    base_indexes: BTreeSet<u64>,
    /// The digests that the segments give at the indexes of bases.
    digests: BTreeMap<u64, [u8; 16]>,
    /// Segments that begin before the next base, and end after it.
    straddling: Vec<VerifiedSegment>,
    /// The sealed root keys of the last segment that the keyring cannot open.
    later_roots: Vec<WrappedRootKey>,
    locked_bases: BTreeMap<File, Vec<WrappedRootKey>>,
    evidence: Vec<Evidence>,
    /// This becomes evidence when a digest confirms the state.
    unconfirmed: Vec<Evidence>,
}

impl<'a> Replay<'a> {
    pub fn new(input: ReplayInput<'a>) -> Self {
        let bases = input.history.iter().map_while(File::base);
        Self {
            base_indexes: bases.map(|base| base.index).collect(),
            input,
            result: Replayed::default(),
            certainty: Certainty::Inexact,
            stop_awaits: None,
            source: None,
            verified: BTreeSet::new(),
            verified_end: 0,
            last_tenure: None,
            digests: BTreeMap::new(),
            straddling: Vec::new(),
            later_roots: Vec::new(),
            locked_bases: BTreeMap::new(),
            evidence: Vec::new(),
            unconfirmed: Vec::new(),
        }
    }

    /// # Errors
    /// The archive needs a newer version of Keystead.
    pub fn add(
        &mut self,
        file: File,
        contents: Result<Contents, Problem>,
    ) -> Result<(), UnknownCommand> {
        match contents {
            Err(problem) => self.result.report(file, problem),
            Ok(Contents::LockedState(roots)) => _ = self.locked_bases.insert(file, roots),
            Ok(Contents::Segment(segment)) => self.add_segment(*segment)?,
            Ok(Contents::State { view, term }) => {
                self.result.term = self.result.term.max(term);
                self.add_base(file, *view);
                for segment in std::mem::take(&mut self.straddling) {
                    self.apply_segment(&segment)?;
                    self.keep_if_straddling(segment, file.end());
                }
            }
        }
        Ok(())
    }

    /// Makes room for the next base. That base is still compared with the digest of this state.
    pub fn drop_state(&mut self) {
        self.result.end = None;
        self.set_certainty(Certainty::Inexact);
    }

    pub fn finish(mut self) -> (Replayed, Vec<Evidence>) {
        // Only a segment can prove that there is a later root key.
        let proven_epoch = newest_epoch(&self.later_roots);
        for (file, roots) in std::mem::take(&mut self.locked_bases) {
            if newest_epoch(&roots) > proven_epoch {
                self.result.report(file, SegmentError::LaterRootKey);
                self.later_roots = roots;
            }
        }
        let index = self.result.end.as_ref().map(View::applied_index);
        self.result.is_complete = self.is_exact() && index >= Some(self.last_index());
        if self.result.is_complete {
            self.result.last_tenure =
                self.result.end.as_ref().and_then(|view| view.lineage().last_tenure().copied());
        } else {
            if self.verified_end >= self.last_index() {
                self.result.last_tenure = self.last_tenure;
            }
            self.result.needed_seals =
                self.later_roots.into_iter().map(|root| root.seal_id).collect();
        }
        (self.result, self.evidence)
    }

    fn is_exact(&self) -> bool {
        self.certainty == Certainty::Exact
    }

    /// Returns the index of the history's last file, be it readable or not.
    fn last_index(&self) -> u64 {
        let own_files = self.input.history.iter().filter(|file| !file.is_added());
        own_files.map(File::end).max().unwrap_or_default()
    }

    fn add_base(&mut self, file: File, base: View) {
        let mut certainty = Certainty::Exact;
        match self.digests.get(&file.end()) {
            Some(digest) if *digest == base.digest().to_bytes() => {}
            Some(_) => {
                self.result.report(file, "differs from the state that the segments give");
                certainty = Certainty::Inexact;
            }
            None if file.is_added() && !self.is_continued_by(&base) => {
                certainty = Certainty::Unproven;
            }
            None => {}
        }
        if !file.is_added() {
            self.note_verified(file, base.lineage().last_tenure().copied());
        }
        if self.is_exact() && !self.leads_further(file, certainty) {
            return;
        }
        match self.result.end.take() {
            Some(view) if self.certainty != Certainty::Unproven => self.pass_over(&view, &base),
            _ if self.result.gaps.is_empty() => self.result.begins_at = base.clock(),
            _ => {}
        }
        self.result.end = Some(base);
        self.source = Some(file);
        self.set_certainty(certainty);
    }

    /// Whether a base is worth giving up the current, exact state for.
    fn leads_further(&self, base: File, certainty: Certainty) -> bool {
        if self.result.end.as_ref().is_some_and(|view| view.applied_index() >= base.end()) {
            return false;
        }
        if certainty != Certainty::Unproven {
            return true;
        }
        // A segment that continues the base will prove it. If files are lost, it is the best there is.
        let continues = |file: &File| {
            file.segment().is_some() && (file.start()..=file.end()).contains(&base.end())
        };
        let index = self.result.end.as_ref().map_or(0, View::applied_index);
        let is_last_base = self.base_indexes.last() == Some(&base.end());
        self.input.history.iter().any(continues) || (is_last_base && index < self.last_index())
    }

    /// Whether the lineage of a state shows that it has all changes of the whole history.
    fn is_continued_by(&self, state: &View) -> bool {
        let Some(mut tenure) = self.last_tenure else { return false };
        let last_index = self.last_index();
        // Any entry of an unreadable end may be a change.
        if self.verified_end < last_index {
            tenure.last_change = last_index;
        }
        state.applied_index() >= last_index && state.lineage().includes(&tenure)
    }

    /// Goes from a state to a base without the entries between them.
    fn pass_over(&mut self, view: &View, base: &View) {
        if view.applied_index() < base.applied_index() {
            self.result.gaps.push((view.clock(), base.clock()));
        }
        if self.stop_if_past(view, base.clock()) && self.is_exact() {
            let last_segment = self.input.history.last().and_then(File::segment);
            if last_segment.is_some_and(|segment| segment.last > view.applied_index()) {
                self.mark_stop(false);
                self.stop_awaits = Some(StopProof::LinkOverGap);
            }
        }
        self.pass_released_records(view, base);
    }

    fn add_segment(&mut self, segment: VerifiedSegment) -> Result<(), UnknownCommand> {
        let name = segment.name;
        self.verified.insert(name);
        self.note_verified(File::Segment(name), segment.header.last_tenure);
        self.check_links(&segment);
        if segment.entries.is_none() {
            self.later_roots = wrapped_root_keys(&segment.header);
            return Ok(());
        }
        if let Some(digest) = segment.digest()
            && self.base_indexes.contains(&name.last)
        {
            self.digests.insert(name.last, digest);
        }
        self.apply_segment(&segment)?;
        self.compare_digest(&segment);
        self.keep_if_straddling(segment, name.after() + 1);
        Ok(())
    }

    fn note_verified(&mut self, file: File, last_tenure: Option<Tenure>) {
        if file.end() >= self.verified_end {
            self.verified_end = file.end();
            self.last_tenure = last_tenure;
        }
    }

    fn keep_if_straddling(&mut self, segment: VerifiedSegment, from: u64) {
        let next_base = self.base_indexes.range(from..).next();
        if next_base.is_some_and(|index| *index < segment.name.last) {
            self.straddling.push(segment);
        }
    }

    fn check_links(&mut self, segment: &VerifiedSegment) {
        let listed = self.input.listed;
        let oldest_base = listed.first().and_then(File::base).map_or(0, |base| base.index);
        if let Some(previous) = segment.previous()
            && !previous.is_before_base(oldest_base)
            && !listed.contains(&File::Segment(previous))
        {
            self.result.report(previous, "is missing");
        }
        let Some(base) = BaseName::parse(&segment.header.base) else { return };
        // Two members may have written the same state.
        if !self.base_indexes.contains(&base.index) {
            self.result.report(base, "is missing");
        }
        if self.stop_awaits.take_if(|proof| *proof == StopProof::LinkOverGap).is_some() {
            let written = segment.previous().map(|previous| previous.last);
            let reached = self.result.stop.as_ref().map(|stop| stop.view.applied_index());
            self.mark_stop(written <= reached);
        }
    }

    fn apply_segment(&mut self, segment: &VerifiedSegment) -> Result<(), UnknownCommand> {
        let VerifiedSegment { name, header, entries } = segment;
        let file = File::Segment(*name);
        let Some(mut view) = self.result.end.take_if(|view| view.applied_index() < name.last)
        else {
            return Ok(());
        };
        if root_epoch(header) < newest_epoch(view.wrapped_root_keys()) {
            self.result.report(name, "is under a root key that was replaced before it");
            self.result.end = Some(view);
            return Ok(());
        }
        if view.applied_index() < name.after() {
            let missing =
                format!("the log from entry {} to {}", view.applied_index() + 1, name.after());
            self.result.report(missing, format!("is lost: changes after {}", view.clock()));
            view = view.with_applied_index(name.after());
            self.set_certainty(Certainty::Inexact);
        } else if let Some(earlier) = self.unlinked_source(segment, &view) {
            self.certainty = Certainty::Guessed { segment: file, earlier };
        }
        for (index, entry) in (name.after() + 1..).zip(entries.iter().flatten()) {
            if index <= view.applied_index() {
                continue;
            }
            match self.open_command(entry) {
                Some(command) => self.apply_command(&mut view, index, &command)?,
                None if entry.command_id.is_empty() => view = view.with_applied_index(index),
                None => {
                    self.result.report(name, "has a command that cannot be read");
                    view = view.with_applied_index(index);
                    self.set_certainty(Certainty::Inexact);
                }
            }
            if self.base_indexes.contains(&index) {
                self.note_state_at_base(file, &view);
            }
        }
        self.result.term =
            header.landmarks.iter().map(|one| one.term).fold(self.result.term, u64::max);
        self.result.end = Some(view);
        self.source = Some(file);
        self.compare_digest(segment);
        Ok(())
    }

    /// Returns the file that gave the state, if it is only a guess that the segment continues it.
    fn unlinked_source(&self, segment: &VerifiedSegment, view: &View) -> Option<File> {
        let source = self.source?;
        match self.certainty {
            Certainty::Exact => {}
            Certainty::Unproven => return Some(source),
            Certainty::Guessed { .. } | Certainty::Inexact => return None,
        }
        let is_linked = if source.segment().is_some() {
            segment.previous().is_some_and(|previous| self.verified.contains(&previous))
        } else {
            // A segment without a digest has the time of the segment before it.
            segment.digest().is_none() && segment.header.clock_ms == view.clock().0
        };
        (!is_linked).then_some(source)
    }

    fn note_state_at_base(&mut self, segment: File, view: &View) {
        let evidence = Evidence::State { segment, state: StateAt::of(view) };
        if self.certainty != Certainty::Inexact {
            self.unconfirmed.push(evidence);
        }
    }

    /// Compares the state with that of the segment's writer, if both are at the same index.
    fn compare_digest(&mut self, segment: &VerifiedSegment) {
        let Some(digest) = segment.digest() else { return };
        let Some(view) = &self.result.end else { return };
        if view.applied_index() != segment.name.last {
            return;
        }
        if view.digest().to_bytes() == digest {
            if self.stop_awaits == Some(StopProof::Digest) {
                self.mark_stop(true);
            }
            self.evidence.append(&mut self.unconfirmed);
            self.set_certainty(Certainty::Exact);
            return;
        }
        if let Certainty::Guessed { segment, earlier } = self.certainty {
            self.evidence.push(Evidence::Conflict { segment, earlier });
        }
        if self.certainty != Certainty::Inexact {
            self.result.report(segment.name, "gives another state than its writer had");
        }
        self.set_certainty(Certainty::Inexact);
    }

    /// Also gives up on all that waits for the next digest.
    fn set_certainty(&mut self, certainty: Certainty) {
        self.certainty = certainty;
        self.unconfirmed.clear();
        self.stop_awaits.take_if(|proof| *proof == StopProof::Digest);
    }

    fn open_command(&self, entry: &LogEntry) -> Option<Command> {
        let binding = [self.input.archive.cluster.bytes(), &entry.command_id[..]].concat();
        let plain =
            self.input.keyring.decrypt_value(Purpose::LogPayload, &binding, &entry.sealed_command);
        Command::decode(&plain.ok()?[..]).ok()
    }

    fn apply_command(
        &mut self,
        view: &mut View,
        index: u64,
        command: &Command,
    ) -> Result<(), UnknownCommand> {
        keystead_background::give_way();
        self.stop_if_past(view, UnixMillis(command.time_ms));
        let releases = matches!(command.operation, Some(Operation::ReleaseChanges(_)));
        let before = releases.then(|| view.clone());
        apply(view, index, command)?;
        before.iter().for_each(|before| self.pass_released_records(before, view));
        // An operator may have corrected a clock that was ahead.
        self.result.stop.take_if(|_| Some(view.clock()) <= self.input.until);
        Ok(())
    }

    /// Keeps the state if it is the last one up to the requested time, and returns whether it is.
    fn stop_if_past(&mut self, view: &View, next: UnixMillis) -> bool {
        if !self.input.until.is_some_and(|until| (view.clock()..next).contains(&until)) {
            return false;
        }
        self.result.stop = Some(Stop { view: view.clone(), is_complete: self.is_exact() });
        let is_guessed = matches!(self.certainty, Certainty::Guessed { .. });
        self.stop_awaits = is_guessed.then_some(StopProof::Digest);
        true
    }

    fn mark_stop(&mut self, is_complete: bool) {
        if let Some(stop) = &mut self.result.stop {
            stop.is_complete = is_complete;
        }
    }

    fn pass_released_records(&mut self, before: &View, after: &View) {
        let is_released =
            |change: &&ChangeRecord| change.number <= after.audit().released_through();
        let released = before.audit().changes_after(0).take_while(is_released);
        released.for_each(|change| (self.input.records)(before, change));
    }
}
