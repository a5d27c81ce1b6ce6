//! What a node knows about its archive in one place.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;

use keystead_state::View;
use keystead_types::UnixMillis;
use tokio::time::Instant;

use super::names::BaseName;

const MAX_NOTED_CHANGES: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    Segments,
    Bases,
    Retention,
    TestRestore,
    Verification,
    Comparison,
}

#[derive(Debug, Clone, Default)]
pub struct PlaceStatus {
    /// The log index and the time up to which the place has the changes.
    pub through: Option<(u64, UnixMillis)>,
    pub failures: BTreeMap<Work, String>,
    pub restored_at: Option<Instant>,
    pub(super) answered_at: Option<Instant>,
    pub(super) survey: Option<Survey>,
    /// Whether the next base is due at once, because a restore from the last one may fail.
    pub(super) needs_base: bool,
    /// Log indexes of changes after `through`, and when this node saw them.
    changes: VecDeque<(u64, Instant)>,
}

/// What the last listing has found.
#[derive(Debug, Clone)]
pub(super) struct Survey {
    pub bases: Vec<BaseName>,
    /// The earliest log index whose state or command is in any file.
    pub earliest_index: Option<u64>,
    /// The archives of the cluster's other incarnations.
    pub other_archives: Vec<String>,
}

impl PlaceStatus {
    /// Returns the age of the oldest change that the place is not known to have. It counts from the
    /// start of the node at most.
    pub fn lag(&self) -> Duration {
        self.behind_since().map(|since| since.elapsed()).unwrap_or_default()
    }

    pub fn unarchived_entries(&self, view: &View) -> u64 {
        view.last_change_index().saturating_sub(self.through_index())
    }

    pub fn oldest_base(&self) -> Option<UnixMillis> {
        Some(self.survey.as_ref()?.bases.first()?.time)
    }

    pub(super) fn through_index(&self) -> u64 {
        self.through.map_or(0, |(index, _)| index)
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

    pub(super) fn note_end(&mut self, through: Option<(u64, UnixMillis)>) {
        (self.through, self.answered_at) = (through, Some(Instant::now()));
        self.restored_at = through.and(self.restored_at);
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
        })
    }
}
