//! What a verified file says about its history, and whether that fits what other files say.

use std::collections::BTreeMap;

use keystead_state_machine::View;
use keystead_state_machine::proto::Tenure;

use super::contents::VerifiedSegment;

/// These cover the last leader. The segment before has the earlier ones, except after a gap.
const KEPT_LANDMARKS: usize = 4;

/// A value at a log index.
#[derive(Clone, Copy, PartialEq)]
pub struct At<T> {
    pub index: u64,
    pub value: T,
}

/// The digest of the state at a log index.
pub type StateAt = At<[u8; 16]>;

/// Leaders only grow along a log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Leader {
    term: u64,
    node: u64,
}

/// A tenure, after whose last change the history has no other change up to the index `through`.
#[derive(Clone, Copy)]
struct TenureSpan {
    tenure: Tenure,
    through: u64,
}

/// The claims of one file.
#[derive(Default)]
pub struct Claims {
    pub states: Vec<StateAt>,
    /// The first half of each command's random id, or 0 for an entry without a command.
    commands: Vec<At<u64>>,
    leaders: Vec<At<Leader>>,
    tenures: Vec<TenureSpan>,
}

/// The claims of all files of one history, by log index.
#[derive(Default)]
pub struct Timeline {
    states: BTreeMap<u64, [u8; 16]>,
    commands: BTreeMap<u64, u64>,
    leaders: BTreeMap<u64, Leader>,
    tenures: BTreeMap<u64, TenureSpan>,
}

impl StateAt {
    pub fn of(view: &View) -> Self {
        Self { index: view.applied_index(), value: view.digest().to_bytes() }
    }
}

impl Claims {
    pub fn of_state(view: &View) -> Self {
        let mut claims = Self { states: vec![StateAt::of(view)], ..Self::default() };
        let mut through = view.applied_index();
        for tenure in view.lineage().tenures().rev() {
            claims.tenures.push(TenureSpan { tenure: *tenure, through });
            through = tenure.first_change.saturating_sub(1);
        }
        claims
    }

    /// To save memory, this keeps the ids of all commands only if the segment `overlaps` another.
    pub fn of_segment(segment: &VerifiedSegment, overlaps: bool) -> Self {
        let VerifiedSegment { name, header, entries } = segment;
        let mut claims = Self::default();
        if let Some(value) = segment.digest() {
            claims.states = vec![At { index: name.last, value }];
            if let Some(tenure) = header.last_tenure {
                claims.tenures = vec![TenureSpan { tenure, through: name.last }];
            }
        }
        let kept = if name.count == 0 { usize::MAX } else { KEPT_LANDMARKS };
        for landmark in header.landmarks.iter().rev().take(kept) {
            let leader = Leader { term: landmark.term, node: landmark.leader };
            claims.leaders.push(At { index: landmark.index, value: leader });
            // A landmark may lack the id even if its entry has a command.
            if !landmark.command_id.is_empty() {
                claims.add_command(landmark.index, &landmark.command_id);
            }
        }
        if overlaps {
            for (index, entry) in (name.after() + 1..).zip(entries.iter().flatten()) {
                claims.add_command(index, &entry.command_id);
            }
        }
        claims
    }

    fn add_command(&mut self, index: u64, id: &[u8]) {
        let value = id.first_chunk().map_or(0, |half| u64::from_be_bytes(*half));
        self.commands.push(At { index, value });
    }
}

impl Timeline {
    pub fn add(&mut self, claims: &Claims) {
        self.states.extend(claims.states.iter().map(|at| (at.index, at.value)));
        self.commands.extend(claims.commands.iter().map(|at| (at.index, at.value)));
        self.leaders.extend(claims.leaders.iter().map(|at| (at.index, at.value)));
        for span in &claims.tenures {
            let known = self.tenures.entry(span.tenure.first_change).or_insert(*span);
            if known.through < span.through {
                *known = *span;
            }
        }
    }

    pub fn contradicts(&self, claims: &Claims) -> bool {
        claims.states.iter().any(|state| differs(&self.states, state))
            || claims.commands.iter().any(|command| differs(&self.commands, command))
            || claims.leaders.iter().any(|leader| self.contradicts_leader(leader))
            || claims.tenures.iter().any(|span| self.contradicts_tenure(span))
    }

    fn contradicts_leader(&self, claim: &At<Leader>) -> bool {
        let before = self.leaders.range(..=claim.index).next_back();
        let after = self.leaders.range(claim.index..).next();
        before.is_some_and(|(_, leader)| *leader > claim.value)
            || after.is_some_and(|(_, leader)| *leader < claim.value)
    }

    fn contradicts_tenure(&self, claim: &TenureSpan) -> bool {
        let Some((_, known)) = self.tenures.range(..=claim.through).next_back() else {
            return false;
        };
        if known.tenure.id != claim.tenure.id {
            return known.through >= claim.tenure.first_change;
        }
        known.lacks_change_of(claim) || claim.lacks_change_of(known)
    }
}

impl TenureSpan {
    fn lacks_change_of(&self, other: &Self) -> bool {
        let change = other.tenure.last_change;
        self.tenure.last_change < change && change <= self.through
    }
}

fn differs<T: PartialEq>(known: &BTreeMap<u64, T>, claim: &At<T>) -> bool {
    known.get(&claim.index).is_some_and(|value| *value != claim.value)
}
