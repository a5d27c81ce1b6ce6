//! Decides how a node with a new id takes the role and the place of its former ids.
//!
//! The new node decides, and uses only requests that every release understands. The leader removes a
//! silent member of the same name when it grants a vote.

use keystead_types::NodeId;

use crate::requests::MembershipStatus;

/// What a node knows when it asks for its place in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EnrolFacts<'a> {
    /// The node's role in the membership that it has received so far.
    pub role: MembershipStatus,
    /// The setting `cluster.learner`.
    pub is_configured_as_learner: bool,
    /// Whether the node's data directory has had other ids.
    pub has_former_ids: bool,
    /// Whether no member has confirmed that the node runs at the recorded address of its former id.
    pub may_have_moved: bool,
    /// The former ids that are still members under the node's name.
    pub predecessors: &'a [Predecessor],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Predecessor {
    pub id: NodeId,
    pub is_voter: bool,
    pub answers: bool,
    /// Whether its recorded address is the one at which the new node has received the membership.
    pub has_same_address: bool,
    /// Whether the new node has itself found it silent for `cluster.heal_after`.
    pub is_dead: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum EnrolStep {
    /// Enrol as a learner, and decide again.
    Wait,
    /// Enrol as a learner. That is the node's role, unless it has been promoted.
    StayLearner,
    AskForVote,
    /// Remove this former id, which is a learner, and decide again.
    Remove(NodeId),
    /// The node is a copy of this member. It stores that, leaves, and never enrols again.
    LeaveAsCloneOf(NodeId),
}

pub fn next_enrol_step(facts: EnrolFacts<'_>) -> EnrolStep {
    let EnrolFacts { role, predecessors, .. } = facts;
    // Until its own id is in it, the node's membership is old, and may lack its predecessors.
    if role == MembershipStatus::Absent && facts.has_former_ids {
        return EnrolStep::Wait;
    }
    let is_elsewhere = predecessors.iter().any(|former| !former.has_same_address);
    let may_be_clone = facts.may_have_moved && is_elsewhere && role != MembershipStatus::Voter;
    if may_be_clone && let Some(original) = predecessors.iter().find(|former| former.answers) {
        return EnrolStep::LeaveAsCloneOf(original.id);
    }
    if may_be_clone && predecessors.iter().any(|former| !former.is_dead) {
        return EnrolStep::Wait;
    }
    if predecessors.iter().any(|former| former.is_voter) {
        return EnrolStep::AskForVote;
    }
    match predecessors.first() {
        Some(former) if former.answers => EnrolStep::Wait,
        Some(former) => EnrolStep::Remove(former.id),
        None if facts.is_configured_as_learner => EnrolStep::StayLearner,
        None => EnrolStep::AskForVote,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTER: Predecessor = Predecessor {
        id: NodeId(1),
        is_voter: true,
        answers: false,
        has_same_address: false,
        is_dead: false,
    };
    const HEALED_LEARNER: EnrolFacts<'_> = EnrolFacts {
        role: MembershipStatus::Learner,
        is_configured_as_learner: true,
        has_former_ids: true,
        may_have_moved: false,
        predecessors: &[],
    };

    #[test]
    fn a_new_id_takes_the_role_of_the_old_one() {
        let step = |predecessors| next_enrol_step(EnrolFacts { predecessors, ..HEALED_LEARNER });
        let learner = [Predecessor { is_voter: false, ..VOTER }];
        assert_eq!(step(&[VOTER]), EnrolStep::AskForVote);
        assert_eq!(step(&learner), EnrolStep::Remove(VOTER.id));
        assert_eq!(step(&[]), EnrolStep::StayLearner);
        let absent = EnrolFacts { role: MembershipStatus::Absent, ..HEALED_LEARNER };
        assert_eq!(next_enrol_step(absent), EnrolStep::Wait);
    }

    #[test]
    fn a_node_that_has_healed_elsewhere_replaces_only_a_dead_member() {
        let step = |former| {
            let facts = EnrolFacts { may_have_moved: true, ..HEALED_LEARNER };
            next_enrol_step(EnrolFacts { predecessors: &[former], ..facts })
        };
        assert_eq!(step(VOTER), EnrolStep::Wait);
        assert_eq!(step(Predecessor { is_dead: true, ..VOTER }), EnrolStep::AskForVote);
        assert_eq!(step(Predecessor { has_same_address: true, ..VOTER }), EnrolStep::AskForVote);
        let returned = Predecessor { answers: true, is_dead: true, ..VOTER };
        assert_eq!(step(returned), EnrolStep::LeaveAsCloneOf(VOTER.id));
    }
}
