//! Compares the records that a cluster has anchored with those that its members hold. Every answer
//! takes its gaps from here.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::blocks::Span;
use crate::extent::{Extent, ExtentKind};
use crate::gap::Gap;
use crate::log::LogName;
use crate::runs::{Run, Runs};

const DROPPED: &str = "retention has dropped them";
pub const FILES_MISSING: &str = "their files are missing";

/// What one or more stores hold.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Holdings {
    /// By origin.
    pub trees: BTreeMap<String, HeldTree>,
    /// The numbers of the replicated changes.
    pub changes: Runs,
    /// Whether a store has not read all of its changes since it was opened.
    pub has_unlisted_changes: bool,
    /// What the stores know to be damaged or unfinished.
    pub gaps: Vec<Gap>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct HeldTree {
    pub holder: String,
    pub runs: Runs,
    /// Retention has dropped the records before this number.
    pub first_kept: u64,
    /// The latest time among them, if that is known.
    pub dropped_until: Option<u64>,
    /// Whether the holder appends to it.
    pub is_written: bool,
}

/// A tree as the replicated state knows it.
#[derive(Debug, Clone)]
pub struct AnchoredTree {
    pub origin: String,
    pub member: String,
    pub records: Run,
    /// The period in which it may have got further records, unless a member continues it.
    pub unanchored: Option<Span>,
    /// Why no member has it, if none has.
    pub cause: &'static str,
}

impl AnchoredTree {
    /// Returns the gap for the time after its last anchor, unless the tree was closed.
    pub fn unanchored_gap(&self, cause: &str) -> Option<Gap> {
        let period = self.unanchored?;
        let size = self.records.numbers.end;
        let extent = Extent::new(ExtentKind::Unanchored, &self.origin, size..size, period);
        let gap = Gap::lost(LogName::of_origin(&self.origin), period, cause);
        Some(gap.of_member(&self.member).with_extent(extent))
    }
}

/// A gap, and the records in it if their numbers are known.
#[derive(Debug, Clone)]
pub struct Missing {
    pub gap: Gap,
    pub records: Option<(String, Range<u64>)>,
}

impl From<Gap> for Missing {
    fn from(gap: Gap) -> Self {
        Self { gap, records: None }
    }
}

impl Holdings {
    /// Adds what another store holds.
    pub fn add(&mut self, member: &str, other: Self) {
        for (origin, tree) in other.trees {
            let known = self.trees.entry(origin).or_default();
            member.clone_into(&mut known.holder);
            known.runs.add_all(&tree.runs);
            if tree.first_kept > known.first_kept {
                (known.first_kept, known.dropped_until) = (tree.first_kept, tree.dropped_until);
            }
            known.is_written |= tree.is_written;
        }
        self.changes.add_all(&other.changes);
        self.has_unlisted_changes |= other.has_unlisted_changes;
        self.gaps.extend(other.gaps.into_iter().map(|gap| gap.of_member(member)));
    }

    pub fn is_written(&self, origin: &str) -> bool {
        self.trees.get(origin).is_some_and(|tree| tree.is_written)
    }

    /// Returns the time of the earliest record of a request.
    pub fn earliest(&self) -> u64 {
        let trees = self.trees.iter().filter(|(origin, _)| !LogName::Changes.has_origin(origin));
        trees.map(|(_, tree)| tree.earliest()).min().unwrap_or(u64::MAX)
    }

    /// Returns what no store holds of the anchored trees, and of the trees that it has a part of.
    pub fn missing(&self, anchored: &[AnchoredTree]) -> Vec<Missing> {
        let mut missing = Vec::from_iter(self.gaps.iter().cloned().map(Missing::from));
        let (mut others, none) = (BTreeMap::from_iter(&self.trees), HeldTree::default());
        for tree in anchored {
            missing.extend(others.remove(&tree.origin).unwrap_or(&none).missing(tree));
        }
        for (origin, held) in others {
            missing.extend(held.missing(&AnchoredTree {
                origin: origin.clone(),
                member: held.holder.clone(),
                records: Run { numbers: 0..0, span: Span::ALL },
                unanchored: None,
                cause: FILES_MISSING,
            }));
        }
        missing
    }

    /// Returns the gaps in `changes`, the replicated changes that have left the state.
    pub fn missing_changes(&self, changes: &Run) -> Vec<Gap> {
        let has_dropped = self
            .trees
            .iter()
            .any(|(origin, tree)| LogName::Changes.has_origin(origin) && tree.first_kept > 0);
        let to_gap = |hole: Run| match has_dropped && hole.numbers.start == changes.numbers.start {
            true => Gap::expired(LogName::Changes, hole.span.latest, DROPPED),
            false => Gap::lost(LogName::Changes, hole.span, cause_of_lost_changes(&hole.numbers))
                .with_extent(Extent::records("", hole.numbers)),
        };
        // Until all are listed, the gap in its proposer's `requests` names a lost change.
        let holes = self.changes.holes(changes).into_iter().filter(|_| !self.has_unlisted_changes);
        holes.map(to_gap).collect()
    }
}

/// Gaps with the same cause are merged. The numbers prevent that, so the count stays right.
fn cause_of_lost_changes(numbers: &Range<u64>) -> String {
    let first = numbers.start;
    let last = numbers.end - 1;
    match numbers.end - first {
        1 => format!("no member has them (1 change, number {first})"),
        count => format!("no member has them ({count} changes, numbers {first} to {last})"),
    }
}

impl HeldTree {
    /// Returns the time of its first record, or 0 if that is gone.
    pub fn earliest(&self) -> u64 {
        match self.runs.iter().next() {
            Some(run) if run.numbers.start == 0 => run.span.earliest,
            None if self.first_kept == 0 => u64::MAX,
            _ => 0,
        }
    }

    /// Says why the last records of a tree may be missing.
    pub fn cause_at_end(&self, tree: &AnchoredTree) -> &'static str {
        match self.runs.iter().next_back() {
            Some(last) if last.numbers.end >= tree.records.numbers.end => {
                "the cluster does not know whether that node wrote more than the files have"
            }
            _ => tree.cause,
        }
    }

    fn missing(&self, tree: &AnchoredTree) -> Vec<Missing> {
        let (log, anchored) = (LogName::of_origin(&tree.origin), &tree.records);
        let numbered = |gap, hole: &Run| Missing {
            gap,
            records: Some((tree.origin.clone(), hole.numbers.clone())),
        };
        let lost = |span| Gap::lost(log, span, tree.cause).of_member(&tree.member);
        let end = self.runs.end().max(self.first_kept).max(anchored.numbers.end);
        let latest = if end > anchored.numbers.end { u64::MAX } else { anchored.span.latest };
        let span = Span { latest, ..anchored.span };
        let mut missing = Vec::new();
        for hole in self.runs.holes(&Run { numbers: 0..self.first_kept, span }) {
            let until = self.dropped_until.unwrap_or(hole.span.latest).min(span.latest);
            missing.push(numbered(Gap::expired(log, until, DROPPED), &hole));
        }
        for hole in self.runs.holes(&Run { numbers: self.first_kept..end, span }) {
            let extent = Extent::records(&tree.origin, hole.numbers.clone());
            missing.push(numbered(lost(hole.span).with_extent(extent), &hole));
        }
        if !self.is_written {
            missing.extend(tree.unanchored_gap(self.cause_at_end(tree)).map(Missing::from));
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_gap_in_the_changes_keeps_its_count() {
        let run = |numbers| Run { numbers, span: Span::at(100) };
        let mut holdings = Holdings::default();
        holdings.changes.add(run(2..4));
        holdings.changes.add(run(6..7));
        let mut gaps = holdings.missing_changes(&run(1..9));
        Gap::merge_for_answer(&mut gaps);
        let expected = [
            "no member has them (1 change, number 1)",
            "no member has them (2 changes, numbers 4 to 5)",
            "no member has them (2 changes, numbers 7 to 8)",
        ];
        assert_eq!(Vec::from_iter(gaps.iter().map(|gap| &gap.cause)), expected);
    }
}
