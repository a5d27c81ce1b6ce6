//! What the chosen history takes from the survey: the record of the choice, and audit records.

use std::collections::BTreeMap;

use keystead_audit::ArchivedRecords;
use keystead_state_machine::View;
use keystead_state_machine::proto::{ChooseHistory, ReplacedIncarnation, Tenure};
use keystead_types::Incarnation;

use crate::descent::{continues, identifying_tenure, ran_beside_child};
use crate::history::History;
use crate::survey::Survey;

impl Survey {
    /// Returns what the lineage of `chosen` does not yet say about the other histories. With it, later
    /// surveys do not ask again, and the other incarnations know that they are replaced.
    pub fn choice_for(&self, chosen: &View) -> ChooseHistory {
        let mut choice = self.choice_for_successor_of(chosen);
        choice.replaced.retain(|one| one.incarnation != chosen.incarnation().0);
        choice
    }

    /// Like [`Self::choice_for`], for a new incarnation, which also replaces that of `chosen`.
    pub fn choice_for_successor_of(&self, chosen: &View) -> ChooseHistory {
        ChooseHistory {
            origin: None,
            replaced: self.replaced_by(chosen),
            abandoned: self.abandoned_by(chosen),
        }
    }

    pub(crate) fn relatives_of<'s>(&'s self, view: &'s View) -> impl Iterator<Item = &'s History> {
        self.histories.iter().filter(|history| history.view().cluster_id() == view.cluster_id())
    }

    fn replaced_by(&self, chosen: &View) -> Vec<ReplacedIncarnation> {
        let mut ends: BTreeMap<u64, u64> = BTreeMap::new();
        let mut note = |incarnation: Incarnation, index: u64| {
            let end = ends.entry(incarnation.0).or_default();
            *end = index.max(*end);
        };
        for source in self.relatives_of(chosen).flat_map(|history| &history.sources) {
            note(source.incarnation, source.index);
        }
        let claims = self.unread.iter().filter_map(|unread| unread.claim.as_ref());
        for claim in claims.chain(&self.archive_ends) {
            if Some(claim.cluster) == chosen.cluster_id() {
                note(claim.incarnation, claim.index.unwrap_or_default());
            }
        }
        let ancestries = || self.relatives_of(chosen).map(|one| one.view().lineage().ancestry());
        let decisions = ancestries().flat_map(|one| &one.replaced).map(|one| one.decision);
        let decision = decisions.max().unwrap_or_default().saturating_add(1);
        let against = ancestries().filter_map(|one| one.replacement_of(chosen.incarnation()));
        let last_against = against.map(|one| one.decision).max().unwrap_or_default();
        let mut replaced = Vec::new();
        for (incarnation, last_index) in ends {
            let known = chosen.lineage().ancestry().replacement_of(Incarnation(incarnation));
            if known.is_none_or(|one| one.last_index < last_index || one.decision <= last_against) {
                replaced.push(ReplacedIncarnation { incarnation, last_index, decision });
            }
        }
        replaced
    }

    fn abandoned_by(&self, chosen: &View) -> Vec<Tenure> {
        let lineage = chosen.lineage();
        let own = identifying_tenure(chosen);
        let mut abandoned = Vec::new();
        for other in self.relatives_of(chosen) {
            let last = identifying_tenure(other.view());
            let is_branch =
                (other.shares_folder || other.may_be_unrecorded_branch()) && last != own;
            let is_rival = is_branch || ran_beside_child(other.view(), chosen);
            if lineage.has_abandoned(&last) || (continues(chosen, other.view()) && !is_rival) {
                continue;
            }
            let earlier = other.view().lineage().tenures().filter(|one| !lineage.includes(one));
            for tenure in earlier.chain([&last]) {
                if !abandoned.contains(tenure) {
                    abandoned.push(*tenure);
                }
            }
        }
        abandoned
    }

    /// Takes the audit records of the archives that lead to `chosen`, the oldest first. Each comes with
    /// the number of its last record that belongs to this history and has left the state.
    pub fn take_records(&mut self, chosen: &View) -> Vec<(ArchivedRecords, u64)> {
        let mut found = Vec::new();
        for history in &mut self.histories {
            if history.view().cluster_id() != chosen.cluster_id() {
                continue;
            }
            let is_ancestor = continues(chosen, history.view());
            let is_descendant = continues(history.view(), chosen);
            for source in &mut history.sources {
                let is_included =
                    source.last_tenure.is_some_and(|it| chosen.lineage().includes(&it));
                let goes_further = is_descendant && source.incarnation == chosen.incarnation();
                let left_at =
                    last_record_of_parent(chosen, history.state.view(), source.incarnation);
                if is_ancestor || is_included || goes_further || left_at.is_some() {
                    let through =
                        chosen.audit().released_through().min(left_at.unwrap_or(u64::MAX));
                    found.extend(source.records.take().map(|it| (through, source.index, it)));
                }
            }
        }
        found.sort_by_key(|(through, index, _)| (*through, *index));
        found.into_iter().map(|(through, _, records)| (records, through)).collect()
    }
}

/// If `chosen` has left the history of `other` in the incarnation `parent`, returns the number of the
/// last audit record that it took from there.
fn last_record_of_parent(chosen: &View, other: &View, parent: Incarnation) -> Option<u64> {
    let origin = chosen.lineage().ancestry().origins.iter().find(|one| one.parent == parent.0)?;
    let left = chosen.lineage().tenures().rfind(|one| one.last_change <= origin.parent_index)?;
    if !other.lineage().includes(left) {
        return None;
    }
    let starts = chosen.audit().incarnations();
    let start = starts.iter().find(|start| start.incarnation == origin.incarnation)?;
    Some(start.first_change.saturating_sub(1))
}
