//! Builds the state from the files of an archive, and names each one that does not fit. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_crypto::seal::newest_epoch;
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::backup::proto::{LogEntry, SegmentHeader};
use keystead_state::proto::ChangeRecord;
use keystead_state::proto::command::Operation;
use keystead_state::{Command, UnknownCommand, View, apply};
use keystead_types::UnixMillis;
use prost::Message;

use super::names::{ArchiveId, BaseName, SegmentName};
use super::segment::{Segment, SegmentError, root_epoch};

pub const OTHER_HISTORY: &str = "is from another history of this cluster";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum File {
    Base(BaseName),
    Segment(SegmentName),
}

/// A fault of the archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// A path, or a range of log entries.
    pub subject: String,
    pub problem: String,
}

#[derive(Default)]
pub struct Replayed {
    /// The state at the end of the archive; `None` if no base can be read.
    pub end: Option<View>,
    /// The state at the time that was asked for, if the archive goes on, and how many findings concern it.
    pub stop: Option<(View, usize)>,
    pub begins_at: UnixMillis,
    pub term: u64,
    pub findings: Vec<Finding>,
    /// Periods of which the archive has the result, but not the single changes and their audit records.
    pub gaps: Vec<(UnixMillis, UnixMillis)>,
}

/// Takes the audit records that leave the state.
pub type RecordSink<'a> = &'a mut (dyn FnMut(&View, &ChangeRecord) + Send);

pub struct Replay<'a> {
    archive: &'a ArchiveId,
    keyring: &'a Keyring,
    listed: &'a BTreeSet<File>,
    until: UnixMillis,
    records: RecordSink<'a>,
    pub result: Replayed,
    /// Whether no entry is missing since the last base.
    is_exact: bool,
    /// The ids of the last commands, for segments that overlap.
    command_ids: BTreeMap<u64, Vec<u8>>,
    /// Segments that begin before the next base, and end after it.
    straddling: Vec<(SegmentName, SegmentHeader, Vec<LogEntry>)>,
    /// For each verified segment, the one before it.
    links: BTreeMap<SegmentName, Option<SegmentName>>,
    foreign: BTreeSet<SegmentName>,
}

impl File {
    pub fn parse(path: &str) -> Option<Self> {
        BaseName::parse(path)
            .map(Self::Base)
            .or_else(|| SegmentName::parse(path).map(Self::Segment))
    }

    /// A replay takes the files in the order of this key.
    pub fn order(&self) -> (u64, Self) {
        match self {
            Self::Base(base) => (base.index, *self),
            Self::Segment(segment) => (segment.after(), *self),
        }
    }

    pub fn base(&self) -> Option<BaseName> {
        if let Self::Base(base) = self { Some(*base) } else { None }
    }
}

impl<'a> Replay<'a> {
    pub fn new(
        (archive, listed): (&'a ArchiveId, &'a BTreeSet<File>),
        keyring: &'a Keyring,
        until: Option<UnixMillis>,
        records: RecordSink<'a>,
    ) -> Self {
        Self {
            archive,
            keyring,
            listed,
            until: until.unwrap_or(UnixMillis(u64::MAX)),
            records,
            result: Replayed::default(),
            is_exact: false,
            command_ids: BTreeMap::new(),
            straddling: Vec::new(),
            links: BTreeMap::new(),
            foreign: BTreeSet::new(),
        }
    }

    /// # Errors
    /// The archive needs a newer version of Keystead.
    pub fn add(&mut self, file: File, bytes: &[u8]) -> Result<(), UnknownCommand> {
        match file {
            File::Base(name) => self.add_base(name, bytes),
            File::Segment(name) => self.add_segment(name, bytes),
        }
    }

    pub fn report(&mut self, subject: impl ToString, problem: impl ToString) {
        let finding = Finding { subject: subject.to_string(), problem: problem.to_string() };
        if self.result.findings.last() != Some(&finding) {
            self.result.findings.push(finding);
        }
    }

    /// If the archive has two histories, returns the files that are not of the longer one.
    pub fn shorter_history(&self) -> BTreeSet<File> {
        let last = self.links.keys().next_back().filter(|_| !self.foreign.is_empty());
        let previous = |name: &SegmentName| self.links.get(name).copied()?.filter(|it| it < name);
        let longer: BTreeSet<_> = std::iter::successors(last.copied(), previous).collect();
        let ends: BTreeSet<_> = longer.iter().map(|name| name.last).collect();
        let is_of_shorter = |file: &&File| match file {
            _ if ends.first().is_none_or(|first| file.order().0 < *first) => false,
            File::Base(base) => !ends.contains(&base.index),
            File::Segment(name) => self.links.contains_key(name) && !longer.contains(name),
        };
        self.listed.iter().filter(is_of_shorter).copied().collect()
    }

    fn add_base(&mut self, name: BaseName, bytes: &[u8]) -> Result<(), UnknownCommand> {
        match Backup::open(bytes).and_then(|backup| backup.decrypt_with(self.keyring)) {
            Err(error) => self.report(name, format!("cannot be read: {error}")),
            Ok((_, base)) if ArchiveId::of(&base).as_ref() != Some(self.archive) => {
                self.report(name, SegmentError::Foreign);
            }
            Ok((info, _)) if info.index != name.index => self.report(name, SegmentError::Misplaced),
            Ok((info, base)) => {
                self.result.term = self.result.term.max(info.term);
                self.continue_from(name, base);
            }
        }
        for (name, header, entries) in std::mem::take(&mut self.straddling) {
            self.apply_segment(name, &header, &entries)?;
        }
        Ok(())
    }

    fn continue_from(&mut self, name: BaseName, base: View) {
        match self.result.end.clone() {
            None => self.result.begins_at = base.clock(),
            Some(view) if self.is_exact && view.applied_index() > name.index => return,
            Some(view) => {
                if view.applied_index() < name.index {
                    self.result.gaps.push((view.clock(), base.clock()));
                } else if self.is_exact && view.digest() != base.digest() {
                    self.report(name, "differs from the state that the segments give");
                }
                self.stop_if_past(&view, base.clock());
                self.pass_released_records(&view, &base);
            }
        }
        (self.result.end, self.is_exact) = (Some(base), true);
    }

    fn add_segment(&mut self, name: SegmentName, bytes: &[u8]) -> Result<(), UnknownCommand> {
        let opened = Segment::parse(bytes, self.archive, name);
        let (entries, header) =
            match opened.and_then(|it| Ok((it.entries(self.keyring)?, it.header))) {
                Ok(opened) => opened,
                Err(error) => {
                    self.report(name, error);
                    return Ok(());
                }
            };
        let previous = SegmentName::parse(&header.previous);
        self.links.insert(name, previous);
        let mut bases = self.listed.iter().map_while(File::base).peekable();
        let oldest = bases.peek().map_or(0, |base| base.index);
        let retained = previous.filter(|previous| !previous.is_before_base(oldest));
        // Two members may have written the same state.
        let base = BaseName::parse(&header.base)
            .filter(|own| bases.clone().all(|it| it.index != own.index));
        for needed in retained.map(File::Segment).into_iter().chain(base.map(File::Base)) {
            if !self.listed.contains(&needed) {
                self.report(needed, "is missing");
            }
        }
        if previous.is_some_and(|it| self.foreign.contains(&it)) || self.contradicts(name, &entries)
        {
            self.foreign.insert(name);
            self.report(name, OTHER_HISTORY);
            return Ok(());
        }
        self.apply_segment(name, &header, &entries)?;
        if bases.any(|base| name.after() < base.index && base.index < name.last) {
            self.straddling.push((name, header, entries));
        }
        Ok(())
    }

    fn contradicts(&mut self, name: SegmentName, entries: &[LogEntry]) -> bool {
        self.command_ids = self.command_ids.split_off(&name.after());
        (name.after() + 1..).zip(entries).any(|(index, entry)| {
            self.command_ids.get(&index).is_some_and(|known| *known != entry.command_id)
        })
    }

    fn apply_segment(
        &mut self,
        name: SegmentName,
        header: &SegmentHeader,
        entries: &[LogEntry],
    ) -> Result<(), UnknownCommand> {
        let Some(mut view) = self.result.end.take_if(|view| view.applied_index() < name.last)
        else {
            return Ok(());
        };
        if root_epoch(header) < newest_epoch(view.wrapped_root_keys()) {
            self.report(name, "is under a root key that was replaced before it");
            self.result.end = Some(view);
            return Ok(());
        }
        if view.applied_index() < name.after() {
            let missing =
                format!("the log from entry {} to {}", view.applied_index() + 1, name.after());
            self.report(missing, format!("is lost: changes after {}", view.clock()));
            (view, self.is_exact) = (view.with_applied_index(name.after()), false);
        }
        let applied = view.applied_index();
        for (index, entry) in
            (name.after() + 1..).zip(entries).filter(|(index, _)| *index > applied)
        {
            self.command_ids.insert(index, entry.command_id.clone());
            match self.open_command(entry) {
                Some(command) => self.apply_command(&mut view, index, &command)?,
                None if entry.command_id.is_empty() => view = view.with_applied_index(index),
                None => {
                    self.report(name, "has a command that cannot be read");
                    (view, self.is_exact) = (view.with_applied_index(index), false);
                }
            }
        }
        let digest = &header.state_digest;
        if self.is_exact && !digest.is_empty() && *digest != view.digest().to_bytes() {
            self.report(name, "gives another state than its writer had");
            self.is_exact = false;
        }
        self.result.term =
            header.landmarks.iter().map(|one| one.term).fold(self.result.term, u64::max);
        self.result.end = Some(view);
        Ok(())
    }

    fn open_command(&self, entry: &LogEntry) -> Option<Command> {
        let binding = [self.archive.cluster.bytes(), &entry.command_id[..]].concat();
        let plain =
            self.keyring.decrypt_value(Purpose::LogPayload, &binding, &entry.sealed_command);
        Command::decode(&plain.ok()?[..]).ok()
    }

    fn apply_command(
        &mut self,
        view: &mut View,
        index: u64,
        command: &Command,
    ) -> Result<(), UnknownCommand> {
        self.stop_if_past(view, UnixMillis(command.time_ms));
        let releases = matches!(command.operation, Some(Operation::ReleaseChanges(_)));
        let before = releases.then(|| view.clone());
        apply(view, index, command)?;
        before.iter().for_each(|before| self.pass_released_records(before, view));
        // An operator may have corrected a clock that was ahead.
        self.result.stop.take_if(|_| view.clock() <= self.until);
        Ok(())
    }

    fn stop_if_past(&mut self, view: &View, next: UnixMillis) {
        if view.clock() <= self.until && self.until < next {
            self.result.stop = Some((view.clone(), self.result.findings.len()));
        }
    }

    fn pass_released_records(&mut self, before: &View, after: &View) {
        let is_released =
            |change: &&ChangeRecord| change.number <= after.audit().released_through();
        let released = before.audit().changes_after(0).take_while(is_released);
        released.for_each(|change| (self.records)(before, change));
    }
}

impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Base(name) => name.fmt(f),
            Self::Segment(name) => name.fmt(f),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.subject, self.problem)
    }
}
