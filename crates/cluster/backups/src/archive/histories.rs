//! Sorts the files of an archive into histories. No I/O.
//!
//! Clones of a cluster, and a cluster that was rolled back, write branches into one folder. A history
//! begins as the last file that belongs to none yet, with the files that its links lead to. It then
//! takes each earlier file that does not contradict it: the segments of other members, bases, and what
//! lies before a broken link.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, btree_map};

use super::claims::{Claims, StateAt, Timeline};
use super::contents::{Contents, File};
use super::names::{BaseName, SegmentName};

/// What is known about the files of an archive, without their contents.
pub struct Catalog<'a> {
    listed: &'a BTreeSet<File>,
    overlapping: BTreeSet<SegmentName>,
    verified: BTreeMap<File, Entry>,
}

/// What only a replay can show about a segment.
pub enum Evidence {
    /// The segment passes through this state.
    State { segment: File, state: StateAt },
    /// The segment does not continue a file that it has no link to.
    Conflict { segment: File, earlier: File },
}

#[derive(Default)]
struct Entry {
    claims: Claims,
    clock_ms: u64,
    previous: Option<File>,
    base: Option<File>,
    conflicts: Vec<File>,
}

#[derive(Default)]
struct History {
    files: BTreeSet<File>,
    timeline: Timeline,
    /// Files that are known to be of other histories.
    foreign: BTreeSet<File>,
}

impl<'a> Catalog<'a> {
    pub fn new(listed: &'a BTreeSet<File>) -> Self {
        Self { listed, overlapping: overlapping_segments(listed), verified: BTreeMap::new() }
    }

    pub fn note(&mut self, file: File, contents: &Contents) {
        let entry = match contents {
            Contents::LockedState(_) => return,
            Contents::State { view, .. } => Entry {
                claims: Claims::of_state(view),
                clock_ms: view.clock().0,
                ..Entry::default()
            },
            Contents::Segment(segment) => Entry {
                claims: Claims::of_segment(segment, self.overlapping.contains(&segment.name)),
                clock_ms: segment.header.clock_ms,
                previous: segment.previous().map(File::Segment),
                base: BaseName::parse(&segment.header.base).map(File::Base),
                conflicts: Vec::new(),
            },
        };
        self.verified.entry(file).or_insert(entry);
    }

    /// Takes the evidence from the replay of one history. Returns whether any of it was new.
    pub fn learn(&mut self, evidence: Vec<Evidence>) -> bool {
        let mut is_new = false;
        for one in evidence {
            match one {
                Evidence::State { segment, state } => {
                    let states = &mut self.verified.entry(segment).or_default().claims.states;
                    is_new |= push_new(states, state);
                }
                Evidence::Conflict { segment, earlier } => {
                    let conflicts = &mut self.verified.entry(segment).or_default().conflicts;
                    is_new |= push_new(conflicts, earlier);
                }
            }
        }
        is_new
    }

    /// Returns the files of each history, the longest history first. There is at least one.
    pub fn histories(&self) -> Vec<BTreeSet<File>> {
        let mut files = Vec::from_iter(self.verified.keys().copied());
        files.retain(|file| !file.is_added() && !self.is_faulty_base(file));
        files.sort_by_key(|file| Reverse((file.end(), *file)));
        let mut histories = Vec::new();
        let mut assigned = BTreeSet::new();
        for last in &files {
            if !assigned.contains(last) {
                let history = self.history_of(*last, &files, &assigned);
                assigned.extend(history.iter().copied());
                histories.push(history);
            }
        }
        if histories.is_empty() {
            return vec![self.listed.clone()];
        }
        let damaged = self.listed.difference(&assigned).filter(|file| !file.is_added());
        assign_by_name(damaged.copied().collect(), &mut histories);
        histories
    }

    fn history_of(&self, last: File, files: &[File], assigned: &BTreeSet<File>) -> BTreeSet<File> {
        let mut history = History::default();
        self.add_chain(&mut history, last);
        let mut candidates = Vec::from_iter(files.iter().filter(|file| file.end() <= last.end()));
        // Files that reach the chain go first, because a digest will check them. Of the others, those
        // that no longer history has taken are the likely ones.
        let chain = history.files.iter().filter(|file| self.verified.contains_key(file));
        let chain_start = chain.map(File::start).min().unwrap_or_default();
        candidates.sort_by_key(|file| (file.end() < chain_start, assigned.contains(file)));
        for file in candidates {
            if !self.is_foreign_base(&history, *file) && self.chain_fits(&mut history, *file) {
                self.add_chain(&mut history, *file);
            }
        }
        // A backup from outside has no say in which files belong together.
        for added in self.listed.iter().filter(|file| file.is_added()) {
            if self.fits(&history, *added) {
                history.files.insert(*added);
            }
        }
        history.files
    }

    fn fits(&self, history: &History, file: File) -> bool {
        let Some(entry) = self.verified.get(&file) else { return true };
        let is_foreign =
            |file: &File| history.foreign.contains(file) && !history.files.contains(file);
        !is_foreign(&file)
            && !self.bases_of(entry).iter().any(is_foreign)
            && !history.timeline.contradicts(&entry.claims)
            && !entry.conflicts.iter().any(|other| history.files.contains(other))
    }

    /// Whether a file fits, and so do all files that its links lead to.
    fn chain_fits(&self, history: &mut History, last: File) -> bool {
        let mut visited = Vec::new();
        let mut next = Some(last);
        while let Some(file) = next.filter(|file| !history.files.contains(file)) {
            visited.push(file);
            if !self.fits(history, file) {
                history.foreign.extend(visited);
                return false;
            }
            next = self.verified.get(&file).and_then(|entry| entry.previous);
        }
        true
    }

    fn add_chain(&self, history: &mut History, last: File) {
        let mut next = Some(last);
        while let Some(file) = next {
            let Some(entry) = self.add_file(history, file) else { return };
            for base in self.bases_of(entry) {
                self.add_file(history, base);
            }
            next = entry.previous;
            // After a gap, the writer had no log to compare the earlier segment with.
            if entry.base.is_some() {
                next = next.filter(|previous| self.fits(history, *previous));
            }
        }
    }

    /// Returns the file's entry if the file is verified, and new to the history.
    fn add_file(&self, history: &mut History, file: File) -> Option<&Entry> {
        if !self.listed.contains(&file) || !history.files.insert(file) {
            return None;
        }
        let entry = self.verified.get(&file)?;
        history.timeline.add(&entry.claims);
        history.foreign.extend(&entry.conflicts);
        Some(entry)
    }

    /// Returns the base that a segment names, and those that have one of its states.
    fn bases_of(&self, segment: &Entry) -> Vec<File> {
        let mut found = Vec::from_iter(segment.base);
        let bases = self.verified.iter().take_while(|(file, _)| matches!(file, File::Base(_)));
        for (file, base) in bases {
            if base.shares_state_with(segment) {
                found.push(*file);
            }
        }
        found
    }

    /// Whether a base has the index and the time of a segment's end, but another state. Two histories
    /// do not agree to the millisecond, so that is damage.
    fn is_faulty_base(&self, file: &File) -> bool {
        let File::Base(name) = file else { return false };
        let base = &self.verified[file];
        let mut is_faulty = false;
        for (_, segment) in self.segments_ending_at(name.index) {
            if base.shares_state_with(segment) {
                return false;
            }
            is_faulty |= segment.clock_ms == base.clock_ms && !segment.claims.states.is_empty();
        }
        is_faulty
    }

    /// Whether only segments of other histories end with the state of a base. Without a lineage, nothing
    /// else keeps such a base out of a gap in this history.
    fn is_foreign_base(&self, history: &History, file: File) -> bool {
        let File::Base(name) = file else { return false };
        let base = &self.verified[&file];
        let mut is_foreign = false;
        for (segment, entry) in self.segments_ending_at(name.index) {
            if base.shares_state_with(entry) {
                if !history.foreign.contains(segment) {
                    return false;
                }
                is_foreign = true;
            }
        }
        is_foreign
    }

    fn segments_ending_at(&self, index: u64) -> btree_map::Range<'_, File, Entry> {
        let first_at = |last| File::Segment(SegmentName { last, count: 0, id: 0 });
        self.verified.range(first_at(index)..first_at(index + 1))
    }
}

impl Entry {
    fn shares_state_with(&self, other: &Self) -> bool {
        self.claims.states.iter().any(|state| other.claims.states.contains(state))
    }
}

/// Of a damaged file that no link leads to, only the name is known. It goes to the histories with a
/// file that ends where it begins. If there are none, it may be of any history.
fn assign_by_name(mut damaged: Vec<File>, histories: &mut [BTreeSet<File>]) {
    damaged.sort_by_key(File::order);
    let ends_of = |files: &BTreeSet<File>| {
        BTreeSet::from_iter(files.iter().filter(|file| !file.is_added()).map(File::end))
    };
    let mut all_ends = Vec::from_iter(histories.iter().map(ends_of));
    for file in damaged {
        let has_owner = all_ends.iter().any(|ends| ends.contains(&file.start()));
        for (history, ends) in histories.iter_mut().zip(&mut all_ends) {
            if !has_owner || ends.contains(&file.start()) {
                history.insert(file);
                ends.insert(file.end());
            }
        }
    }
}

fn overlapping_segments(files: &BTreeSet<File>) -> BTreeSet<SegmentName> {
    let mut segments = Vec::from_iter(files.iter().filter_map(File::segment));
    segments.sort_by_key(|segment| segment.after());
    let mut overlapping = BTreeSet::new();
    let Some(mut furthest) = segments.first().copied() else { return overlapping };
    for segment in segments.into_iter().skip(1) {
        if segment.after() < furthest.last {
            overlapping.extend([segment, furthest]);
        }
        furthest = furthest.max(segment);
    }
    overlapping
}

fn push_new<T: PartialEq>(list: &mut Vec<T>, item: T) -> bool {
    let is_new = !list.contains(&item);
    if is_new {
        list.push(item);
    }
    is_new
}
