//! Which history a state continues, and which histories its operators have decided against.
//!
//! Log indexes cannot show that: after a rollback or a restore, two histories use the same ones. So the
//! state lists the tenures of its leaders, each with a random id. Design decision 13 has the reasons.

use std::sync::Arc;

use keystead_types::Incarnation;

use crate::proto::{
    Ancestry, IncarnationCause, IncarnationOrigin, LineageRecord, ReplacedIncarnation, Tenure,
};

/// It is empty before cluster version 12.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Lineage {
    pub(crate) record: Option<Arc<LineageRecord>>,
    pub(crate) last_tenure: Option<Tenure>,
}

impl Lineage {
    /// The state forgets the tenures before the last ones. `apply` uses this limit.
    pub const MAX_EARLIER_TENURES: usize = 1000;

    pub fn ancestry(&self) -> &Ancestry {
        static NONE: Ancestry = Ancestry { origins: Vec::new(), replaced: Vec::new() };
        self.record.as_ref().and_then(|record| record.ancestry.as_ref()).unwrap_or(&NONE)
    }

    /// Returns the tenure of the last change. It identifies the whole history up to that change.
    pub fn last_tenure(&self) -> Option<&Tenure> {
        self.last_tenure.as_ref()
    }

    /// Returns the tenures that the state remembers, the oldest first.
    pub fn tenures(&self) -> impl DoubleEndedIterator<Item = &Tenure> {
        self.record.iter().flat_map(|record| &record.earlier_tenures).chain(&self.last_tenure)
    }

    /// Whether this history has all changes of `other`, and so all changes before them.
    pub fn includes(&self, other: &Tenure) -> bool {
        self.tenures().any(|own| own.covers(other))
    }

    /// Whether an operator has decided against all changes of `other`.
    pub fn has_abandoned(&self, other: &Tenure) -> bool {
        self.record.iter().flat_map(|record| &record.abandoned).any(|one| one.covers(other))
    }

    pub fn is_drill(&self) -> bool {
        self.ancestry().origin().is_some_and(|origin| origin.cause() == IncarnationCause::Drill)
    }
}

impl Tenure {
    fn covers(&self, other: &Self) -> bool {
        self.id == other.id && self.last_change >= other.last_change
    }
}

impl Ancestry {
    /// Returns how the incarnation began, unless it is the first one or began before version 0.5.0.
    pub fn origin(&self) -> Option<&IncarnationOrigin> {
        self.origins.last()
    }

    /// Returns the decision by which this incarnation serves in place of `other`.
    pub fn replacement_of(&self, other: Incarnation) -> Option<&ReplacedIncarnation> {
        self.replaced.iter().find(|one| one.incarnation == other.0)
    }
}

/// An incarnation, and what it knows about the others.
#[derive(Debug, Clone, Copy)]
pub struct IncarnationClaim<'a> {
    pub incarnation: Incarnation,
    pub ancestry: &'a Ancestry,
}

impl IncarnationClaim<'_> {
    /// Whether the operators' last decision between the two incarnations was for this one.
    pub fn succeeds(self, other: Self) -> bool {
        let for_this = self.ancestry.replacement_of(other.incarnation).map(|one| one.decision);
        let for_other = other.ancestry.replacement_of(self.incarnation).map(|one| one.decision);
        for_this > for_other
    }

    /// Whether this incarnation comes from a restore that has left its original in service, and `other`
    /// does not. That lasts until an operator puts this incarnation in place of `other`.
    pub fn is_copy_beside(self, other: Self) -> bool {
        let has_spared_parent = |origin: &IncarnationOrigin| {
            origin.cause() != IncarnationCause::Drill
                && self.ancestry.replacement_of(Incarnation(origin.parent)).is_none()
                && !other.ancestry.origins.contains(origin)
        };
        self.incarnation != other.incarnation
            && self.ancestry.replacement_of(other.incarnation).is_none()
            && self.ancestry.origins.iter().any(has_spared_parent)
    }
}
