//! A history of the cluster: its latest state that was found, and the sources that have a part of it.

use keystead_crypto::digest::sha256;
use keystead_lifecycle::recovery::RecoverySource;
use keystead_raft::DiskVerdict;
use keystead_state_machine::salvage::Loss;
use keystead_state_machine::{Difference, IncarnationClaim, Revocation, View};
use keystead_types::{KeyId, UnixMillis, lower_hex};

use crate::descent::{
    continues, identifying_tenure, is_unchanged_restore, last_common_change, ran_beside_child,
};
use crate::source::{NodeReport, Source, SourceKind};

pub struct History {
    pub state: RecoverySource,
    /// The first one has `state`, and the others have earlier states.
    pub sources: Vec<Source>,
    /// It is false if damaged files were skipped, or if the state is of a member that has diverged.
    pub is_exact: bool,
    /// Whether another history shares its folder in an archive.
    pub(crate) shares_folder: bool,
}

/// What one history lacks of another.
pub struct Shortfall {
    /// The position of the other history in the survey.
    pub other: usize,
    /// The time of the last change that both have, if their lineages show it.
    pub parted_at: Option<UnixMillis>,
    pub keys: Vec<Loss>,
    pub revocations: Vec<Revocation>,
    /// Keys that are pending deletion here, and that the other history keeps.
    pub cancelled_deletions: Vec<KeyId>,
    pub other_changes: Vec<Difference>,
}

impl History {
    pub fn new(state: RecoverySource, source: Source) -> Self {
        let has_diverged = source.node.as_ref().is_some_and(|one| one.doubts.diverged_at.is_some());
        Self { state, sources: vec![source], is_exact: !has_diverged, shares_folder: false }
    }

    pub fn view(&self) -> &View {
        self.state.view()
    }

    /// Returns the name by which an operator chooses this history. It changes with each change, so that
    /// it stands for what the operator has seen. A cluster that serves keeps its name.
    pub(crate) fn fingerprint(&self) -> String {
        let view = self.view();
        let mut bytes = view.incarnation().0.to_be_bytes().to_vec();
        bytes.extend(view.cluster_id().iter().flat_map(|cluster| cluster.bytes()));
        if !self.serves() {
            let tenure = identifying_tenure(view);
            bytes.extend(tenure.id.to_be_bytes());
            bytes.extend(tenure.last_change.to_be_bytes());
            bytes.push(self.is_exact.into());
        }
        // The letter keeps YAML and Helm from taking the name for a number.
        format!("h{}", lower_hex(&sha256(&bytes)[..4]))
    }

    pub fn serves(&self) -> bool {
        self.sources.iter().any(Source::serves)
    }

    pub fn is_named(&self) -> bool {
        self.sources.iter().any(|source| source.is_named)
    }

    pub fn has_source(&self, kind: SourceKind) -> bool {
        self.sources.iter().any(|source| source.kind == kind)
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = (&Source, &NodeReport)> {
        self.sources.iter().filter_map(|source| Some((source, source.node.as_ref()?)))
    }

    pub fn continues(&self, other: &Self) -> bool {
        if !continues(self.view(), other.view()) {
            return false;
        }
        if !other.may_be_unrecorded_branch() {
            return true;
        }
        self.view().revocations_in(other.view()).iter().all(Revocation::ends_only_sessions)
    }

    /// Whether there was a fork, and no lineage shows the side of this history. A longer log then does
    /// not prove that a state has its revocations.
    pub(crate) fn may_be_unrecorded_branch(&self) -> bool {
        let has_met_other_side = |node: &NodeReport| match &node.doubts.verdict {
            Some(DiskVerdict::Forked(fork)) => !fork.is_archive,
            _ => false,
        };
        let has_forked =
            self.shares_folder || self.nodes().any(|(_, node)| has_met_other_side(node));
        has_forked && self.view().lineage().last_tenure().is_none()
    }

    /// Whether an operator has seen all changes of `other`, and has decided for this history.
    pub fn has_abandoned(&self, other: &Self) -> bool {
        self.view().lineage().has_abandoned(&identifying_tenure(other.view()))
    }

    /// Whether this history's incarnation was meant to serve in place of the other's.
    pub fn succeeds(&self, other: &Self) -> bool {
        self.view().cluster_id() == other.view().cluster_id()
            && self.claim().succeeds(other.claim())
    }

    /// Whether this history was restored while its original ran, and no operator has chosen between it and
    /// `other`. Such a copy is usually a test.
    pub fn is_undecided_copy_beside(&self, other: &Self) -> bool {
        self.is_copy_beside(other) && !other.succeeds(self)
    }

    /// Whether this history was restored while its original ran, and has not replaced `other`.
    pub fn is_copy_beside(&self, other: &Self) -> bool {
        self.claim().is_copy_beside(other.claim())
    }

    /// Whether only files are left of this copy, and `other` has every change that clients made in it.
    pub(crate) fn is_unused_copy_of(&self, other: &Self) -> bool {
        self.is_copy_beside(other)
            && self.is_exact
            && self.nodes().next().is_none()
            && is_unchanged_restore(other.view(), self.view())
    }

    pub(crate) fn claim(&self) -> IncarnationClaim<'_> {
        let view = self.view();
        IncarnationClaim { incarnation: view.incarnation(), ancestry: view.lineage().ancestry() }
    }

    /// Whether two clusters wrote these histories side by side. The one with more changes may be a clone.
    pub(crate) fn rivals(&self, other: &Self) -> bool {
        if ran_beside_child(self.view(), other.view())
            || ran_beside_child(other.view(), self.view())
        {
            return true;
        }
        self.shares_folder
            && other.shares_folder
            && self.view().incarnation() == other.view().incarnation()
            && identifying_tenure(self.view()) != identifying_tenure(other.view())
    }

    /// Whether the two are rivals, and an intact member has taken part in the other one.
    pub(crate) fn looks_like_clone_of(&self, other: &Self) -> bool {
        let intact = other.nodes().filter(|(_, node)| node.is_intact());
        let mut tenures = intact.filter_map(|(source, _)| source.last_tenure);
        self.rivals(other) && tenures.any(|tenure| !self.view().lineage().includes(&tenure))
    }

    /// Whether no node has this history, and the cluster went on without its changes after it had ended.
    /// That is what becomes of a test, or of an accident that was undone.
    pub(crate) fn is_outlived_by(&self, other: &Self) -> bool {
        let has_node = self.nodes().any(|(source, _)| source.reaches(self.view()));
        let has_parted = self.rivals(other) || !self.continues(other);
        !has_node && has_parted && other.view().clock() > self.view().clock()
    }

    /// Whether the survey can forget the state of `other`, and list its sources under this history.
    pub(crate) fn can_stand_for(&self, other: &Self) -> bool {
        if !self.is_exact || self.rivals(other) || self.is_copy_beside(other) {
            return false;
        }
        if other.is_named() && !self.is_named() {
            return false;
        }
        if self.view().lineage().is_drill() && !other.view().lineage().is_drill() {
            return false;
        }
        if !self.continues(other) {
            return false;
        }
        if other.serves() {
            return self.serves() && self.view().incarnation() == other.view().incarnation();
        }
        // The operator can always choose the state of this node.
        !other.has_source(SourceKind::ThisNode) || other.continues(self)
    }

    pub(crate) fn absorb(&mut self, other: Self) {
        self.shares_folder |=
            other.shares_folder && self.view().incarnation() == other.view().incarnation();
        self.sources.extend(other.sources);
    }
}

impl Shortfall {
    /// Compares the contents of two states. They do not show which side has changed a record.
    pub fn between(ours: &View, theirs: &View, other: usize) -> Self {
        Self {
            other,
            parted_at: last_common_change(ours, theirs).map(|one| UnixMillis(one.last_change_ms)),
            keys: ours.losses(theirs),
            revocations: ours.revocations_in(theirs),
            cancelled_deletions: ours.deletions_cancelled_in(theirs),
            other_changes: ours.other_changes_in(theirs),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
            && self.revocations.is_empty()
            && self.cancelled_deletions.is_empty()
            && self.other_changes.is_empty()
    }
}
