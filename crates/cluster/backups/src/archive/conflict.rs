//! What a place shows of other histories of the cluster, and which of them need an operator. No I/O.

use std::collections::BTreeMap;
use std::fmt;

use keystead_raft::RECOVERY_ADVICE;
use keystead_state_machine::proto::{Ancestry, Tenure};
use keystead_state_machine::{IncarnationClaim, View};
use keystead_types::Incarnation;

use super::names::SegmentName;

/// Another history on which no operator has decided, or which has gone on since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryConflict {
    pub incarnation: Incarnation,
    pub kind: ConflictKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictKind {
    /// The cluster's own folder has changes that it lacks, from a copy or from before a rollback.
    OtherBranch,
    /// An operator has put the other incarnation in place of this one.
    Successor,
    /// The other incarnation has archived more than this one knew of.
    WentOn,
    /// Neither incarnation has replaced the other.
    Undecided,
}

/// A segment of another history in the cluster's own folder.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Branch {
    pub segment: SegmentName,
    /// `None` before cluster version 12.
    pub tenure: Option<Tenure>,
    /// Whether its proof is under this cluster's newest root key. A replaced key stops nobody.
    pub is_trusted: bool,
}

/// The last verified segment in the folder of another incarnation.
#[derive(Debug, Clone)]
pub(super) struct OtherEnd {
    pub segment: SegmentName,
    pub ancestry: Option<Ancestry>,
    pub is_trusted: bool,
    /// Whether this process has seen an earlier end.
    pub has_moved: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct OtherHistories {
    /// The last segment of each tenure.
    pub branches: Vec<Branch>,
    pub incarnations: BTreeMap<Incarnation, OtherEnd>,
}

impl Branch {
    /// Whether it may have changes that the cluster neither has nor has decided against.
    pub fn is_open(&self, view: &View) -> bool {
        let Some(tenure) = &self.tenure else { return true };
        !view.lineage().includes(tenure) && !view.lineage().has_abandoned(tenure)
    }
}

impl OtherEnd {
    fn conflict(&self, incarnation: Incarnation, view: &View) -> Option<ConflictKind> {
        let own = IncarnationClaim {
            incarnation: view.incarnation(),
            ancestry: view.lineage().ancestry(),
        };
        if let Some(ancestry) = &self.ancestry
            && (IncarnationClaim { incarnation, ancestry }).succeeds(own)
        {
            return Some(ConflictKind::Successor);
        }
        match own.ancestry.replacement_of(incarnation) {
            Some(known) => (self.segment.last > known.last_index).then_some(ConflictKind::WentOn),
            None if self.ancestry.is_some() => Some(ConflictKind::Undecided),
            None => self.has_moved.then_some(ConflictKind::WentOn),
        }
    }
}

impl OtherHistories {
    pub fn note_branch(&mut self, branch: Branch) {
        let key = |one: &Branch| (one.tenure.map(|tenure| tenure.id), one.is_trusted);
        match self.branches.iter_mut().find(|known| key(known) == key(&branch)) {
            Some(known) if known.segment < branch.segment => *known = branch,
            Some(_) => {}
            None => self.branches.push(branch),
        }
    }

    pub fn has_open_branch(&self, view: &View) -> bool {
        self.branches.iter().any(|branch| branch.is_open(view))
    }

    /// Returns the branches that may stop a cluster at its start.
    pub fn trusted_open_branches(&self, view: &View) -> Vec<Branch> {
        self.branches.iter().copied().filter(|one| one.is_trusted && one.is_open(view)).collect()
    }

    pub fn trusted_successor(&self, view: &View) -> Option<Incarnation> {
        let mut trusted = self.incarnations.iter().filter(|(_, end)| end.is_trusted);
        let (successor, _) =
            trusted.find(|(id, end)| end.conflict(**id, view) == Some(ConflictKind::Successor))?;
        Some(*successor)
    }

    pub fn conflicts(&self, view: &View) -> Vec<HistoryConflict> {
        let mut found = Vec::new();
        if self.has_open_branch(view) {
            let incarnation = view.incarnation();
            found.push(HistoryConflict { incarnation, kind: ConflictKind::OtherBranch });
        }
        for (&incarnation, end) in &self.incarnations {
            if let Some(kind) = end.conflict(incarnation, view) {
                found.push(HistoryConflict { incarnation, kind });
            }
        }
        found
    }
}

impl fmt::Display for HistoryConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let finding = match self.kind {
            ConflictKind::OtherBranch => "has segments from another history of this cluster",
            ConflictKind::Successor => {
                "shows that it has replaced this cluster, which will not serve after a full restart"
            }
            ConflictKind::WentOn => "has grown, so its members may have served beside this cluster",
            ConflictKind::Undecided => "has another history, on which no operator has decided",
        };
        write!(f, "the archive of timeline {} {finding}. {RECOVERY_ADVICE}", self.incarnation)
    }
}
