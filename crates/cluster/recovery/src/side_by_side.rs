//! Clusters that run, or have run, at the same time. Only an operator knows which is the real one.

use std::collections::BTreeSet;

use keystead_state_machine::proto::ChooseHistory;
use keystead_state_machine::{IncarnationClaim, View};
use keystead_types::{Incarnation, UnixMillis};

use crate::caution::Caution;
use crate::descent::{changed_beside, identifying_tenure, outlasts};
use crate::history::History;
use crate::plan::Plan;
use crate::source::{Source, SourceKind};
use crate::survey::Survey;

/// A timeline has stopped if its archive ends so much earlier than another. This allows for clock skew.
const LONG_SILENCE_MS: u64 = 15 * 60_000;

impl Survey {
    /// Whether a restore of `chosen` is only a copy, because its original is among the `running`
    /// incarnations. For an old backup, the original is the incarnation that has taken over since.
    pub fn has_running_original(&self, chosen: &View, running: &BTreeSet<Incarnation>) -> bool {
        let own = chosen.incarnation();
        let has_taken_over = |other: &View| {
            running.contains(&other.incarnation())
                && other.lineage().ancestry().replacement_of(own).is_some()
        };
        // An operator who goes back to a member's disk does so against its successor.
        let is_member = self.nodes().any(|(source, _)| source.incarnation == own);
        running.contains(&own)
            || (!is_member && self.relatives_of(chosen).map(History::view).any(has_taken_over))
    }

    /// Whether a restore of `chosen` need not ask `timeline`: it is a copy or was replaced, and its
    /// archive ended long before `chosen` did. The clock of `chosen` may be ahead, so `now` limits it.
    pub fn is_long_gone(&self, timeline: Incarnation, chosen: &View, now: UnixMillis) -> bool {
        let ancestry = chosen.lineage().ancestry();
        let own = IncarnationClaim { incarnation: chosen.incarnation(), ancestry };
        let mut claims = self.relatives_of(chosen).map(History::claim);
        let is_copy = claims.any(|one| one.incarnation == timeline && one.is_copy_beside(own));
        let ends = self.archive_ends.iter().filter(|end| end.incarnation == timeline);
        let end = ends.map(|end| end.time).max();
        (is_copy || ancestry.replacement_of(timeline).is_some())
            && end.is_some_and(|end| end.plus(LONG_SILENCE_MS) < chosen.clock().min(now))
            && !self.has_running_original(chosen, &BTreeSet::from([timeline]))
    }

    /// Like [`Self::choice_for_successor_of`], but decides nothing against the `running` incarnations.
    pub fn choice_sparing(&self, chosen: &View, running: &BTreeSet<Incarnation>) -> ChooseHistory {
        if self.has_running_original(chosen, running) {
            return ChooseHistory::default();
        }
        let mut choice = self.choice_for_successor_of(chosen);
        choice.replaced.retain(|one| !running.contains(&Incarnation(one.incarnation)));
        for other in self.relatives_of(chosen).map(History::view) {
            if running.contains(&other.incarnation()) {
                choice.abandoned.retain(|one| *one != identifying_tenure(other));
            }
        }
        choice
    }

    /// Whether the plan needs a choice only because copies of its history exist.
    pub fn is_contested_only_by_copies(&self, plan: &Plan) -> bool {
        let history = &self.histories[plan.history];
        let is_copy = |other: usize| self.histories[other].is_copy_beside(history);
        plan.needs_choice()
            && plan.shortfalls.iter().all(|shortfall| is_copy(shortfall.other))
            && plan.cautions.iter().all(|caution| matches!(caution, Caution::HasCopy(_)))
    }

    /// Returns the positions of the best plan's history and of those that ran at the same time, in the
    /// survey's order. If there are any, a command proposes none of them.
    pub fn contenders(&self, best: &Plan) -> Vec<usize> {
        let history = &self.histories[best.history];
        let others = self.others(best.history).filter(|(_, other)| contends_with(history, other));
        let mut found = Vec::from_iter(others.map(|(position, _)| position));
        if found.is_empty() || !best.needs_choice() {
            return Vec::new();
        }
        found.push(best.history);
        found.sort_unstable();
        found
    }

    /// Returns the positions of the timelines that the operator's source has beside `best`, if the
    /// operator must name one. With `is_accepted`, the operator has agreed to a loss. That suffices
    /// unless the other timeline went on after `best` had ended, as production does after a test.
    pub fn named_alternatives(&self, best: usize, is_accepted: bool) -> Vec<usize> {
        let history = &self.histories[best];
        let mut found = self.contenders(&self.plan(best));
        found.retain(|position| {
            let other = &self.histories[*position];
            // A test restore by 0.5.0 claims to replace its original, so that claim proves nothing.
            let has_later_change = history.succeeds(other)
                && identifying_tenure(other.view()).last_change_ms > history.view().clock().0;
            let went_on = has_later_change || outlasts(other.view().clock(), history.view());
            other.is_named()
                && other.view().incarnation() != history.view().incarnation()
                && (went_on || !is_accepted)
        });
        found
    }

    /// Returns an archive that `chosen` claims to have replaced, and that went on after `chosen` had
    /// ended. Either `chosen` was a test, or a lost site has returned.
    pub fn outlasting_original<'s>(&'s self, chosen: &'s View) -> Option<&'s Source> {
        self.relatives_of(chosen).flat_map(|history| &history.sources).find(|source| {
            let decision = chosen.lineage().ancestry().replacement_of(source.incarnation);
            source.kind == SourceKind::Archive
                && decision.is_some_and(|one| one.last_index < source.index)
                && outlasts(source.time, chosen)
        })
    }
}

fn contends_with(best: &History, other: &History) -> bool {
    if best.is_undecided_copy_beside(other) {
        return true;
    }
    let has_drill = best.view().lineage().is_drill() || other.view().lineage().is_drill();
    if best.serves() || has_drill || best.has_abandoned(other) {
        return false;
    }
    if other.is_unused_copy_of(best) || has_rejected_copy(best, other) {
        return false;
    }
    if best.view().incarnation() == other.view().incarnation() {
        // Only the disks of members can tell a cluster from its clone.
        return best.rivals(other) && best.nodes().chain(other.nodes()).next().is_none();
    }
    other.is_undecided_copy_beside(best)
        || best.rivals(other)
        || changed_beside(best.view(), other.view())
        || changed_beside(other.view(), best.view())
}

/// A program that cannot read a newer copy records only how far that copy's archive reached.
fn has_rejected_copy(best: &History, copy: &History) -> bool {
    let decision = best.view().lineage().ancestry().replacement_of(copy.view().incarnation());
    copy.is_copy_beside(best)
        && decision.is_some_and(|one| identifying_tenure(copy.view()).last_change <= one.last_index)
}
