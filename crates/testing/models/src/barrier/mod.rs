//! The read barrier (`crates/core/raft/src/reads`, decision 4).
//!
//! ```text
//! Arrive ─► the node's round ─► AnswerAtOnce ───────────────────────────────► Serve
//!                            └► Enqueue ─► BeginConfirmation ─► Confirm ... ─┘
//! ```
//!
//! Any steps of Raft and of other reads may come between two of these, so each message may be late.
//! A round that fails simply ends, because a retry can do nothing that a new read cannot.

mod steps;
mod tests;

use std::sync::Arc;

use keystead_raft::decisions::StoredMembership;
use stateright::{Model, Property};

use crate::raft::{self, Cluster, Id, Index, Leader, Raft, Vote};

const SEES_ACKNOWLEDGED: &str = "a read sees every change that was acknowledged before it arrived";
const NEVER_DECREASES: &str = "the indexes of consecutive reads never decrease";

#[derive(Debug, Clone, Copy)]
struct Bounds {
    raft: Raft,
    reads: u8,
    restarts: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mistake {
    /// A read joins the round that its node began before it arrived.
    JoinRunningRound,
    /// A question joins the confirmation that the leader began before it arrived.
    JoinRunningConfirmation,
    /// A new leader names its commit index before an entry of its own term is committed.
    TrustInheritedCommit,
    /// A leader remembers its commit index although entries are still uncommitted.
    RememberUnsettled,
    /// A leader takes each follower's question for a confirmation, however many voters there are.
    TrustAnyFollower,
    /// As in release 0.6.0, the only voter reads without a round although it has other members.
    IgnoreLearners,
    /// The last member reads without a round before it has applied the removal of the others.
    IgnoreRemovedMembers,
}

struct Barrier {
    bounds: Bounds,
    mistake: Option<Mistake>,
    /// The memberships of the bounds, in the product's form.
    memberships: Vec<Arc<StoredMembership>>,
}

impl Barrier {
    fn new(bounds: Bounds, mistake: Option<Mistake>) -> Self {
        let memberships =
            bounds.raft.memberships.iter().map(|membership| membership.to_product(None)).collect();
        Self { bounds, mistake, memberships }
    }
}

/// What clients have been told. No node knows this.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Told {
    acknowledged: Index,
    read: Index,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    cluster: Cluster,
    servers: Vec<Server>,
    told: Told,
    reads: u8,
    restarts: u8,
    /// What the last step did.
    event: Option<Event>,
}

/// The part of a node above Raft.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Server {
    applied: Index,
    /// What had been told when the last read arrived that waits for the next round.
    waiting: Option<Told>,
    round: Option<Round>,
    confirmation: Option<Confirmation>,
    /// The product's `SettledLeadership`, until the vote or the log changes.
    settled: Option<RaftState>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Round {
    /// What had been told when the last of the round's reads arrived.
    told: Told,
    phase: Phase,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Phase {
    /// The question is on its way, with the vote that the node had when it asked.
    Asking(Vote),
    /// The question waits for the next confirmation of this leader.
    Queued(Id),
    Confirming(Id),
    /// The read index is on its way back, or the node has yet to apply it.
    Answered(Index),
}

/// What a leader copies from Raft before it asks the voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct RaftState {
    vote: Vote,
    committed: (Leader, Index),
    membership: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Confirmation {
    of: RaftState,
    /// The voters that have said yes, in the order of their ids.
    followers: Vec<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Event {
    Served { index: Index, told: Told },
    ConfirmedByQuestion,
    ConfirmedByVoters { is_joint: bool },
    DeposedLeaderAsked,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Action {
    Raft(raft::Step),
    /// A leader applies what is committed, and acknowledges it.
    Acknowledge(Id),
    Restart(Id),
    Arrive(Id),
    /// The leader receives this node's question, and needs no round for it.
    AnswerAtOnce(Id),
    /// The leader receives this node's question, and lets it wait.
    Enqueue(Id),
    BeginConfirmation(Id),
    Confirm {
        leader: Id,
        voter: Id,
    },
    /// The node has applied the log up to `index`, and evaluates the reads of its round.
    Serve {
        node: Id,
        index: Index,
    },
}

impl Model for Barrier {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            cluster: self.bounds.raft.first_state(),
            servers: vec![Server::default(); self.bounds.raft.nodes],
            told: Told::default(),
            reads: 0,
            restarts: 0,
            event: None,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let has_reads_left = state.reads < self.bounds.reads;
        if !has_reads_left && state.servers.iter().all(|server| server.round.is_none()) {
            return;
        }
        actions.extend(self.bounds.raft.steps(&state.cluster).into_iter().map(Action::Raft));
        for (id, server) in state.servers.iter().enumerate() {
            let node = &state.cluster.nodes[id];
            if node.leads() && server.applied < node.committed {
                actions.push(Action::Acknowledge(id));
            }
            if state.restarts < self.bounds.restarts {
                actions.push(Action::Restart(id));
            }
            if has_reads_left {
                actions.push(Action::Arrive(id));
            }
            match server.round.map(|round| round.phase) {
                Some(Phase::Asking(_)) => {
                    actions.extend([Action::AnswerAtOnce(id), Action::Enqueue(id)]);
                }
                Some(Phase::Queued(leader)) if state.servers[leader].confirmation.is_none() => {
                    actions.push(Action::BeginConfirmation(leader));
                }
                Some(Phase::Answered(read_index)) => {
                    let indexes = read_index.max(server.applied)..=node.committed;
                    actions.extend(indexes.map(|index| Action::Serve { node: id, index }));
                }
                _ => {}
            }
            if let Some(confirmation) = &server.confirmation {
                let says_yes = |voter: &Id| {
                    state.cluster.nodes[*voter].vote == confirmation.of.vote
                        && !confirmation.followers.contains(&(*voter as u64))
                };
                let voters = (0..self.bounds.raft.nodes).filter(says_yes);
                actions.extend(voters.map(|voter| Action::Confirm { leader: id, voter }));
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = State { event: None, ..state.clone() };
        self.take(&mut next, action)?;
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(SEES_ACKNOWLEDGED, |_, state: &State| match state.event {
                Some(Event::Served { index, told }) => index >= told.acknowledged,
                _ => true,
            }),
            Property::always(NEVER_DECREASES, |_, state: &State| match state.event {
                Some(Event::Served { index, told }) => index >= told.read,
                _ => true,
            }),
            Property::sometimes(
                "a read follows an acknowledged change",
                |_, state: &State| matches!(state.event, Some(Event::Served { told, .. }) if told.acknowledged > 0),
            ),
            Property::sometimes("the voters confirm a leader", |_, state: &State| {
                matches!(state.event, Some(Event::ConfirmedByVoters { .. }))
            }),
        ];
        let Bounds { raft, reads, .. } = self.bounds;
        if raft.nodes < 5 {
            properties.push(Property::sometimes("a question confirms", |_, state: &State| {
                state.event == Some(Event::ConfirmedByQuestion)
            }));
        }
        if reads > 1 {
            properties.push(Property::sometimes("a read follows a read", |_, state: &State| {
                matches!(state.event, Some(Event::Served { told, .. }) if told.read > 0)
            }));
        }
        if raft.elections > 0 {
            properties.push(Property::sometimes("a deposed leader asks", |_, state: &State| {
                state.event == Some(Event::DeposedLeaderAsked)
            }));
        }
        if raft.memberships.iter().any(|membership| membership.voters.len() > 1) {
            properties.push(Property::sometimes("two voter sets confirm", |_, state: &State| {
                state.event == Some(Event::ConfirmedByVoters { is_joint: true })
            }));
        }
        properties
    }
}
