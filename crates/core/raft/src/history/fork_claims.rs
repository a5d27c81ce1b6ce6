//! Decides when a node believes a caller that says that the history has forked.
//!
//! Usually the node asks its members instead, because the caller may belong to a copy of the cluster.
//! But a disk from a snapshot knows neither the id nor the address of a member that came later. Such
//! a node misses a member from its very start, and the caller may be the one that took its place.

use std::collections::BTreeSet;

use keystead_types::NodeId;
use parking_lot::Mutex;

/// In the first rounds after a start, a member that runs may not have answered yet.
const MIN_ROUNDS: u32 = 3;

#[derive(Debug, Default)]
pub(crate) struct ForkClaims(Mutex<ClaimRecord>);

/// What a node remembers of its rounds of calls, and of the callers in between.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct ClaimRecord {
    /// The last caller that knew of a fork, in this round.
    claimant: Option<NodeId>,
    have_answered: BTreeSet<NodeId>,
    /// The number of rounds, up to `MIN_ROUNDS`.
    rounds: u32,
}

impl ForkClaims {
    pub(crate) fn note(&self, claimant: NodeId) {
        self.0.lock().note(claimant);
    }

    pub(crate) fn end_round(&self, answering: &[NodeId], silent: &[NodeId]) -> Option<NodeId> {
        self.0.lock().end_round(answering, silent)
    }
}

impl ClaimRecord {
    /// Notes a caller that says that the history has forked.
    pub fn note(&mut self, claimant: NodeId) {
        self.claimant = Some(claimant);
    }

    /// Ends a round of calls to the members. Returns a caller whom this node must believe.
    pub fn end_round(&mut self, answering: &[NodeId], silent: &[NodeId]) -> Option<NodeId> {
        self.have_answered.extend(answering);
        self.rounds = MIN_ROUNDS.min(self.rounds + 1);
        let claimant = self.claimant.take().filter(|_| self.rounds == MIN_ROUNDS)?;
        let is_unheard = |id: &NodeId| !self.have_answered.contains(id);
        (is_unheard(&claimant) && silent.iter().any(is_unheard)).then_some(claimant)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_counts_only_in_the_place_of_a_member_that_never_answered() {
        let [present, missing, unknown] = [1, 2, 3].map(NodeId);
        let believes = |at_first: &[NodeId], claimant| {
            let claims = ForkClaims::default();
            claims.end_round(at_first, &[]);
            (0..MIN_ROUNDS).any(|_| {
                claims.note(claimant);
                claims.end_round(&[present], &[missing]).is_some()
            })
        };
        assert!(believes(&[present], unknown) && believes(&[present], missing));
        assert!(!believes(&[present], present), "a copy of a member that answers");
        assert!(!believes(&[present, missing], unknown), "a member only restarts");
    }
}
