//! Everything that was found of a cluster's state, sorted into histories.

use keystead_lifecycle::recovery::RecoverySource;
use keystead_state_machine::View;
use keystead_types::{ClusterId, Incarnation};

use crate::descent::is_effect_of_restore;
use crate::history::{History, Shortfall};
use crate::source::{Claim, NodeReport, Source, SourceKind, Unread};

#[derive(Default)]
pub struct Survey {
    pub local_disk: LocalDisk,
    pub histories: Vec<History>,
    pub unread: Vec<Unread>,
    /// Sentences about what was noticed on the way, and loses no change.
    pub notes: Vec<String>,
    /// The end of each archive, with all its histories.
    pub(crate) archive_ends: Vec<Claim>,
}

/// What the data directory of this machine holds.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum LocalDisk {
    #[default]
    Empty,
    /// The node was admitted to this incarnation, and has received no state.
    Admitted(ClusterId, Incarnation),
    /// Its state is among the histories.
    Read,
    /// It is among the unread sources.
    Unreadable,
}

impl Survey {
    /// Adds the state of this node, or of a member that has answered.
    pub fn add_node(
        &mut self,
        kind: SourceKind,
        name: &str,
        state: RecoverySource,
        node: NodeReport,
    ) {
        if kind == SourceKind::ThisNode {
            self.local_disk = LocalDisk::Read;
        }
        let source = Source { node: Some(node), ..Source::new(kind, name, state.view()) };
        self.add(History::new(state, source));
    }

    /// Keeps only the latest state of each history in memory.
    pub fn add(&mut self, mut new: History) {
        let stands_for_new = |known: &History| {
            // Of two states with the same changes, the later one has more counts and audit records.
            let is_new_later = new.view().applied_index() > known.view().applied_index();
            known.can_stand_for(&new) && !(is_new_later && new.can_stand_for(known))
        };
        // A source goes to the history that it is closest to.
        let candidates = self.histories.iter_mut().filter(|known| stands_for_new(known));
        if let Some(known) = candidates.min_by_key(|known| !new.sources[0].reaches(known.view())) {
            known.absorb(new);
            return;
        }
        for known in std::mem::take(&mut self.histories) {
            if new.can_stand_for(&known) {
                new.absorb(known);
            } else {
                self.histories.push(known);
            }
        }
        self.histories.push(new);
    }

    /// Returns the name of a history, for `--choose`.
    pub fn name_of(&self, position: usize) -> String {
        let name = self.histories[position].fingerprint();
        match self.histories[..position].iter().filter(|one| one.fingerprint() == name).count() {
            0 => name,
            namesakes => format!("{name}-{}", namesakes + 1),
        }
    }

    pub fn find(&self, name: &str) -> Option<usize> {
        (0..self.histories.len()).find(|position| self.name_of(*position) == name)
    }

    /// Returns the position of the history that this node has.
    pub fn local_history(&self) -> Option<usize> {
        self.histories.iter().position(|history| history.has_source(SourceKind::ThisNode))
    }

    pub fn local_node(&self) -> Option<&NodeReport> {
        self.nodes().find(|(source, _)| source.kind == SourceKind::ThisNode).map(|(_, node)| node)
    }

    pub fn nodes(&self) -> impl Iterator<Item = (&Source, &NodeReport)> {
        self.histories.iter().flat_map(History::nodes)
    }

    /// Whether an archive reaches as far as this state, and none of its incarnation goes further.
    pub fn is_end_of_archive(&self, view: &View) -> bool {
        let sources = self.histories.iter().flat_map(|history| &history.sources);
        let mut archives = sources.filter(|source| source.kind == SourceKind::Archive);
        let mut ends = self.archive_ends.iter().filter(|end| end.incarnation == view.incarnation());
        archives.any(|archive| archive.reaches(view))
            && ends.all(|end| end.index <= Some(view.applied_index()))
    }

    /// Returns the clusters that the operator may mean. A bucket may also have the files of others.
    pub fn clusters_in_question(&self) -> Vec<ClusterId> {
        let clusters = |counts: fn(SourceKind, bool) -> bool| {
            let mut found = Vec::new();
            for history in &self.histories {
                if history.sources.iter().any(|one| counts(one.kind, one.is_named)) {
                    found.extend(history.view().cluster_id());
                }
            }
            let unread = self.unread.iter().filter(|one| counts(one.kind, one.is_named));
            found.extend(unread.filter_map(|one| one.claim).map(|claim| claim.cluster));
            found.sort_by_key(|cluster| *cluster.bytes());
            found.dedup();
            found
        };
        let meant = clusters(|kind, is_named| {
            is_named || matches!(kind, SourceKind::ThisNode | SourceKind::Member)
        });
        if meant.is_empty() { clusters(|_, _| true) } else { meant }
    }

    /// Returns the other histories of the same cluster, with their positions. A drill does not count,
    /// unless the operator has named it.
    pub(crate) fn others(&self, position: usize) -> impl Iterator<Item = (usize, &History)> {
        let cluster = self.histories[position].view().cluster_id();
        self.histories.iter().enumerate().filter(move |(at, other)| {
            let is_drill = other.view().lineage().is_drill() && !other.is_named();
            *at != position && other.view().cluster_id() == cluster && !is_drill
        })
    }

    /// Returns what a history lacks of the others, apart from what an operator has given up before.
    pub fn shortfalls(&self, position: usize) -> Vec<Shortfall> {
        let history = &self.histories[position];
        let mut found = Vec::new();
        for (at, other) in self.others(position) {
            if history.has_abandoned(other)
                || history.continues(other)
                || other.is_unused_copy_of(history)
            {
                continue;
            }
            let mut shortfall = Shortfall::between(history.view(), other.view(), at);
            if !history.serves() {
                // A new incarnation ends all sessions anyway.
                shortfall.revocations.retain(|one| !one.ends_only_sessions());
            } else if other.is_copy_beside(history) || other.succeeds(history) {
                shortfall
                    .revocations
                    .retain(|one| !is_effect_of_restore(one, history.view(), other.view()));
            }
            if !shortfall.is_empty() {
                found.push(shortfall);
            }
        }
        found
    }
}
