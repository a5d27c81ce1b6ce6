//! Finds the records of replicated changes by their numbers, for members that lack them.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::Store;
use crate::blocks::Span;
use crate::change_id::ChangeId;
use crate::integrity;
use crate::journal::{Entry, Journal};
use crate::log::LogName;
use crate::record::{change_of, time_of};
use crate::runs::{Run, Runs};
use crate::segment::Segment;

const MAX_BYTES: usize = 8 << 20;
const LISTING_TIME: Duration = Duration::from_secs(1);

/// The records of consecutive changes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ChangeLines {
    /// The number after the last change.
    pub end: u64,
    pub written: String,
    /// Those that a node once found without a signature. A copy must not look more certain.
    pub adopted: String,
}

impl Store {
    /// Names the first change of each recovery, oldest first. Until then no change is listed.
    pub fn set_history(&self, first_changes: Vec<ChangeId>) {
        self.history.get_or_init(|| first_changes);
    }

    /// Returns the id of a change, unless a recovery has lost it and used its number again.
    fn change_in_history(&self, line: &[u8]) -> Option<ChangeId> {
        let (id, history) = (change_of(line)?, self.history.get()?);
        let recovery = history.iter().rposition(|first| first.number <= id.number);
        recovery
            .is_none_or(|at| history[at..].iter().any(|first| first.stream == id.stream))
            .then_some(id)
    }

    /// Reads the numbers of the changes that were appended since the last call. Returns whether it
    /// got to the end.
    pub fn list_changes(&self, deadline: Instant) -> bool {
        if self.history.get().is_none() {
            return false;
        }
        let inherited = self.inherited();
        let stores = inherited.values().map(Arc::as_ref).chain([self]);
        for segment in stores.flat_map(|store| store.log(LogName::Changes).own_segments()) {
            let (numbers, mut found) = (segment.run().numbers, Runs::default());
            let unread = segment.contents().changes_read_to.max(numbers.start)..numbers.end;
            if unread.is_empty() {
                continue;
            }
            if Instant::now() > deadline {
                return false;
            }
            let read = segment.visit(
                unread,
                |_| true,
                |_, line| {
                    if let Some((id, time)) = self.change_in_history(line).zip(time_of(line)) {
                        found.add(Run {
                            numbers: id.number..id.number.saturating_add(1),
                            span: Span::at(time),
                        });
                    }
                    true
                },
            );
            if self.note_read(&segment, read).is_err() {
                return false;
            }
            let mut contents = segment.contents();
            contents.changes.add_all(&found);
            contents.changes_read_to = contents.changes_read_to.max(numbers.end);
        }
        true
    }

    /// Appends what `read_changes` has returned on another member.
    pub fn append_changes(&self, lines: &ChangeLines, now: u64) -> io::Result<()> {
        let bytes = (lines.written.len() + lines.adopted.len()) as u64;
        if !self.retention.drops_at_limit && bytes * 2 > self.room() {
            return Err(io::Error::other("they would bring the trail close to audit.max_size"));
        }
        if bytes == 0 {
            return Ok(());
        }
        self.log(LogName::Changes).prepare(now)?;
        self.log(LogName::Changes).append(lines.written.as_bytes(), None)?;
        self.log(LogName::Changes).adopt(lines.adopted.as_bytes())?;
        self.checkpoint(false).map(drop)
    }

    /// Returns the first changes among `numbers` that the store has, after it has verified them.
    pub fn read_changes(&self, numbers: Range<u64>) -> io::Result<ChangeLines> {
        if !self.list_changes(Instant::now() + LISTING_TIME) {
            return Err(io::Error::other("it is still reading its changes"));
        }
        let (_alone, inherited) = (self.maintenance.lock(), self.inherited());
        self.hurry_if_packing_waits();
        let signer =
            self.signer().ok_or_else(|| io::Error::other("it does not sign its trail yet"))?;
        let first_run = |segment: Arc<Segment>| {
            let run = segment
                .contents()
                .changes
                .iter()
                .find(|run| run.numbers.end > numbers.start)?
                .clone();
            let wanted = run.numbers.start.max(numbers.start)..run.numbers.end.min(numbers.end);
            (!wanted.is_empty()).then_some((wanted, segment))
        };
        let stores = std::iter::once(self).chain(inherited.values().map(Arc::as_ref));
        let runs = stores.map(|store| store.log(LogName::Changes)).flat_map(|log| {
            log.own_segments().into_iter().filter_map(first_run).map(move |run| (run, log))
        });
        let Some(((wanted, segment), log)) = runs.min_by_key(|((wanted, _), _)| wanted.start)
        else {
            return Ok(ChangeLines { end: numbers.end, ..ChangeLines::default() });
        };
        let signed = segment.run().numbers;
        self.log(LogName::Changes).checkpoint(Some(&signer), false)?;
        let mut from = log.segments();
        from.retain(|one| one.files.sequence >= segment.files.sequence);
        if !self.passes(&segment, integrity::prove(&from, Some(signer.verifier())))? {
            return Err(io::Error::other("its records of changes are damaged"));
        }
        let (adopted, mut found) = (adopted_in(&from)?, Vec::new());
        segment.visit(
            signed,
            |_| true,
            |at, line| {
                let id = self.change_in_history(line).filter(|id| wanted.contains(&id.number));
                found.extend(
                    id.map(|id| (id.number, at, String::from_utf8_lossy(line).into_owned())),
                );
                true
            },
        )?;
        found.sort();
        let mut lines = ChangeLines { end: wanted.end, ..ChangeLines::default() };
        for (number, at, line) in found {
            if lines.written.len() + lines.adopted.len() > MAX_BYTES && number > wanted.start {
                return Ok(ChangeLines { end: number, ..lines });
            }
            let is_adopted = adopted.iter().any(|records| records.contains(&at));
            (if is_adopted { &mut lines.adopted } else { &mut lines.written })
                .extend([&line, "\n"]);
        }
        Ok(lines)
    }
}

/// Returns the adopted records of the first segment, and perhaps others.
fn adopted_in(segments: &[Arc<Segment>]) -> io::Result<Vec<Range<u64>>> {
    let mut adopted = Vec::new();
    for segment in segments.iter().filter(|one| one.origin == segments[0].origin) {
        let entries = Journal::read(&segment.files.journal())?.entries;
        adopted.extend(entries.iter().map(Entry::extensions).flat_map(|lines| lines.adopted));
        if entries.last().is_some_and(|entry| entry.checkpoint.is_some()) {
            break;
        }
    }
    adopted.sort_by_key(|records| (records.start, records.end));
    adopted.dedup();
    Ok(adopted)
}
