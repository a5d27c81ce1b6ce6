//! What a node knows about its archive in one place.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;

use keystead_state_machine::View;
use keystead_state_machine::proto::Tenure;
use keystead_types::UnixMillis;
use tokio::time::Instant;

use super::conflict::{HistoryConflict, OtherHistories};
use super::names::{BaseName, SegmentName};

const MAX_NOTED_CHANGES: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Segments,
    Bases,
    Retention,
    TestRestore,
    Verification,
    Comparison,
    Survey,
}

/// The last segment of the cluster's own history.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct End {
    pub segment: SegmentName,
    pub time: UnixMillis,
    pub tenure: Option<Tenure>,
}

#[derive(Debug, Clone, Default)]
pub struct PlaceStatus {
    pub restored_at: Option<Instant>,
    pub(super) end: Option<End>,
    pub(super) answered_at: Option<Instant>,
    /// Whether the last attempt to find the end, or to write a segment, has failed.
    pub(super) is_unavailable: bool,
    pub(super) is_drill: bool,
    pub(super) answers_roll_calls: bool,
    /// The log index with which this node has last answered a roll call, and when.
    pub(super) roll_call_answer: Option<(u64, Instant)>,
    /// A restore may fail until the place has a base after this log index.
    pub(super) damaged_through: Option<u64>,
    /// Whether a segment beyond the end cannot be verified.
    pub(super) has_stray_segment: bool,
    /// In order; `None` until they are listed.
    pub(super) bases: Option<Vec<BaseName>>,
    /// No file has the state or the command of an earlier log index.
    pub(super) earliest_index: u64,
    /// The locations of the other incarnations' archives; `None` until they are listed.
    pub(super) other_archives: Option<Vec<String>>,
    pub(super) others: OtherHistories,
    /// The last error of each kind of work. These are for people, and steer nothing.
    errors: BTreeMap<Work, String>,
    /// Log indexes of changes after the end, and when this node saw them.
    changes: VecDeque<(u64, Instant)>,
}

impl PlaceStatus {
    /// Returns the log index and the time up to which the place has the changes.
    pub fn through(&self) -> Option<(u64, UnixMillis)> {
        self.end.map(|end| (end.segment.last, end.time))
    }

    /// Returns the other histories in this place that need an operator's decision.
    pub fn conflicts(&self, view: &View) -> Vec<HistoryConflict> {
        self.others.conflicts(view)
    }

    /// Describes everything that is wrong, the conflicts included.
    pub fn failures(&self, view: &View) -> Vec<String> {
        let errors = self.errors.iter().map(|(work, why)| format!("{work}: {why}"));
        let conflicts = self.conflicts(view).into_iter();
        errors.chain(conflicts.map(|why| format!("{}: {why}", Work::Comparison))).collect()
    }

    /// Returns the age of the oldest change that the place is not known to have. It counts from the
    /// start of the node at most.
    pub fn lag(&self) -> Duration {
        self.behind_since().map(|since| since.elapsed()).unwrap_or_default()
    }

    pub fn unarchived_entries(&self, view: &View) -> u64 {
        view.last_change_index().saturating_sub(self.through_index())
    }

    pub fn oldest_base(&self) -> Option<UnixMillis> {
        Some(self.bases.as_ref()?.first()?.time)
    }

    pub(super) fn through_index(&self) -> u64 {
        self.end.map_or(0, |end| end.segment.last)
    }

    /// Returns the end, unless the writer fails at present.
    pub(super) fn working_end(&self) -> Option<End> {
        self.end.filter(|_| !self.is_unavailable)
    }

    /// Whether the writer has yet to find the archive, to begin one, or to fail.
    pub(super) fn is_starting(&self) -> bool {
        self.end.is_none() && !self.is_unavailable && !self.is_drill
    }

    pub(super) fn is_answering(&self) -> bool {
        self.answered_at.is_some() && !self.is_unavailable
    }

    /// Returns whether the work has begun to fail, or has ceased to.
    pub(super) fn note_result(&mut self, work: Work, error: Option<String>) -> bool {
        match error {
            Some(error) => self.errors.insert(work, error).is_none(),
            None => self.errors.remove(&work).is_some(),
        }
    }

    /// Notes a base that this node has written.
    pub(super) fn note_base(&mut self, base: BaseName) {
        self.damaged_through = None;
        if let Some(bases) = &mut self.bases {
            bases.push(base);
            bases.sort_unstable();
        }
    }

    pub(super) fn behind_since(&self) -> Option<Instant> {
        self.changes.front().map(|(_, at)| *at)
    }

    pub(super) fn note_change(&mut self, index: u64) {
        if index <= self.changes.back().map_or(self.through_index(), |(last, _)| *last) {
            return;
        }
        let merged =
            if self.changes.len() < MAX_NOTED_CHANGES { None } else { self.changes.pop_back() };
        self.changes.push_back((index, merged.map_or_else(Instant::now, |(_, at)| at)));
    }

    pub(super) fn note_end(&mut self, end: Option<End>) {
        self.end = end;
        self.answered_at = Some(Instant::now());
        self.restored_at = end.and(self.restored_at);
        let through = self.through_index();
        self.changes.retain(|(index, _)| *index > through);
    }
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Segments => "segments",
            Self::Bases => "bases",
            Self::Retention => "retention",
            Self::TestRestore => "test restore",
            Self::Verification => "verification",
            Self::Comparison => "comparison",
            Self::Survey => "survey",
        })
    }
}
