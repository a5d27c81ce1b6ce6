use super::{Barrier, Bounds, Mistake, NEVER_DECREASES, SEES_ACKNOWLEDGED};
use crate::checking::{refute, verify};
use crate::raft::{Membership, Raft, THREE_VOTERS};

const FIVE_VOTERS: &[Membership] = &[Membership::of_voters(&[&[0, 1, 2, 3, 4]])];
/// Node 3 takes the place of node 2.
const REPLACEMENT: &[Membership] = &[
    Membership { voters: &[&[0, 1, 2]], learners: &[3] },
    Membership::of_voters(&[&[0, 1, 2], &[0, 1, 3]]),
    Membership::of_voters(&[&[0, 1, 3]]),
];
const NEW_LEARNER: &[Membership] = GROWTH.split_at(2).0;
/// A single node gets a learner, which becomes a voter.
const GROWTH: &[Membership] = &[
    Membership::of_voters(&[&[0]]),
    Membership { voters: &[&[0]], learners: &[1] },
    Membership::of_voters(&[&[0], &[0, 1]]),
    Membership::of_voters(&[&[0, 1]]),
];
/// One of two voters leaves.
const SHRINKAGE: &[Membership] = &[
    Membership::of_voters(&[&[0, 1]]),
    Membership::of_voters(&[&[0, 1], &[0]]),
    Membership::of_voters(&[&[0]]),
];

const CALM: Raft = Raft { nodes: 3, memberships: THREE_VOTERS, elections: 0, commands: 1 };
const TWO_READS: Bounds = Bounds { raft: CALM, reads: 2, restarts: 0 };
const ELECTION: Bounds = Bounds { raft: Raft { elections: 1, ..CALM }, reads: 1, restarts: 0 };
const GROWING: Bounds =
    Bounds { raft: Raft { nodes: 2, memberships: GROWTH, ..CALM }, ..TWO_READS };
const WITH_LEARNER: Bounds =
    Bounds { raft: Raft { nodes: 2, memberships: NEW_LEARNER, ..CALM }, ..TWO_READS };
const SHRINKING: Bounds =
    Bounds { raft: Raft { nodes: 2, memberships: SHRINKAGE, ..CALM }, ..TWO_READS };
const FIVE: Bounds = Bounds {
    raft: Raft { nodes: 5, memberships: FIVE_VOTERS, elections: 1, commands: 0 },
    ..ELECTION
};

fn verify_all(all_bounds: &[Bounds]) {
    for bounds in all_bounds {
        verify("read barrier", bounds, Barrier::new(*bounds, None));
    }
}

#[test]
fn reads_are_current() {
    verify_all(&[TWO_READS, ELECTION, WITH_LEARNER, SHRINKING]);
}

#[test]
#[ignore = "scripts/long models"]
fn reads_are_current_within_larger_bounds() {
    verify_all(&[
        Bounds { raft: Raft { elections: 1, ..CALM }, reads: 2, restarts: 0 },
        Bounds { raft: Raft { elections: 2, ..CALM }, reads: 1, restarts: 1 },
        Bounds { restarts: 1, ..GROWING },
        FIVE,
        Bounds { raft: Raft { nodes: 4, memberships: REPLACEMENT, ..FIVE.raft }, ..ELECTION },
    ]);
}

#[test]
fn a_read_that_uses_a_round_from_before_its_arrival_is_found() {
    refute(Barrier::new(TWO_READS, Some(Mistake::JoinRunningRound)), SEES_ACKNOWLEDGED);
}

#[test]
fn a_question_that_uses_a_confirmation_from_before_its_arrival_is_found() {
    refute(Barrier::new(TWO_READS, Some(Mistake::JoinRunningConfirmation)), SEES_ACKNOWLEDGED);
}

#[test]
fn a_leader_that_trusts_an_inherited_commit_index_is_found() {
    refute(Barrier::new(ELECTION, Some(Mistake::TrustInheritedCommit)), SEES_ACKNOWLEDGED);
}

#[test]
fn a_leader_that_remembers_an_unsettled_commit_index_is_found() {
    refute(Barrier::new(TWO_READS, Some(Mistake::RememberUnsettled)), SEES_ACKNOWLEDGED);
}

#[test]
fn two_of_five_voters_that_confirm_a_leader_are_found() {
    refute(Barrier::new(FIVE, Some(Mistake::TrustAnyFollower)), SEES_ACKNOWLEDGED);
}

#[test]
fn a_sole_voter_that_ignores_its_learner_is_found() {
    refute(Barrier::new(WITH_LEARNER, Some(Mistake::IgnoreLearners)), NEVER_DECREASES);
}

#[test]
fn a_last_member_that_ignores_a_removed_one_is_found() {
    refute(Barrier::new(SHRINKING, Some(Mistake::IgnoreRemovedMembers)), NEVER_DECREASES);
}
