//! The detection of rollbacks and forks (`crates/core/raft/src/history`, decision 9).
//!
//! Three voters run Raft, while some of their disks return from snapshots. A call and its answer are
//! one step, and a node applies an entry as soon as it knows that it is committed.

mod steps;
mod tests;

use std::sync::Arc;

use keystead_raft::decisions::StoredMembership;
use stateright::{Model, Property};

use crate::raft::{self, Cluster, Entry, Id, Index, Node, Raft, THREE_VOTERS, subsets};

const NODES: usize = 3;

const NO_FALSE_ALARM: &str = "no node stops unless a disk was rolled back";
const ONLY_OLD_DISKS_REFUSED: &str = "no node refuses an intact disk";
const ONE_ROLLBACK_SURVIVED: &str = "one rollback loses no change of which all members were told";
const APPLIED_ENTRIES_STAY: &str = "no leader replaces an entry that a node has applied";
const ALL_STOP_AT_FORK: &str = "all members stop when two histories meet";

#[derive(Debug, Clone, Copy)]
struct Bounds {
    elections: u8,
    commands: u8,
    /// The nodes that may campaign.
    candidates: &'static [Id],
    /// How often a leader tells the members what each has acknowledged.
    broadcasts: u8,
    restarts: u8,
    /// Each of these disks may return from its snapshot once.
    snapshots: &'static [Id],
    /// Whether each snapshot is taken at any time. Otherwise all are taken in the first state.
    at_any_time: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mistake {
    /// A starting node votes and accepts entries before any member has answered.
    StartWithoutMajority,
    /// The leader holds a member to entries that are not committed yet.
    CountUncommitted,
    /// Members compare the log ids of their entries, but not the ids of the commands.
    CompareLogIdsAlone,
    /// A follower leaves it to Raft to accept or refuse a leader's entries.
    AdmitAllEntries,
    /// A node expects its applied entries also of a leader from before its own vote.
    BlameDeposedLeader,
}

struct Rollback {
    bounds: Bounds,
    mistake: Option<Mistake>,
    raft: Raft,
    membership: Arc<StoredMembership>,
}

impl Rollback {
    fn new(bounds: Bounds, mistake: Option<Mistake>) -> Self {
        let Bounds { elections, commands, .. } = bounds;
        let raft = Raft { nodes: NODES, memberships: THREE_VOTERS, elections, commands };
        Self { bounds, mistake, raft, membership: THREE_VOTERS[0].to_product(None) }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    cluster: Cluster,
    members: [Member; NODES],
    broadcasts: u8,
    restarts: u8,
    /// The committed log at the last broadcast that reached all members before any rollback.
    announced: Vec<Entry>,
    has_replaced_applied_entry: bool,
    /// Whether a snapshot has brought back an uncommitted entry in the place of an announced one.
    has_restored_replaced_entry: bool,
}

/// The part of a node above Raft.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Member {
    status: Status,
    /// The product's `AckTable`.
    acknowledged: [Index; NODES],
    snapshot: Snapshot,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Status {
    Starting,
    /// The node takes part, and votes only after this term.
    Verified {
        term: u64,
    },
    /// The node has refused its disk, and has exited.
    Refused,
    /// The node has left consensus, but still answers questions.
    Forked,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Snapshot {
    NotTaken,
    Taken { node: Node, acknowledged: [Index; NODES] },
    Restored,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Action {
    Raft(raft::Step),
    TakeSnapshot(Id),
    RollBack(Id),
    Restart(Id),
    /// A starting node asks all members, of which some answer.
    CheckDisk {
        node: Id,
        answering: Vec<Id>,
    },
    Broadcast {
        leader: Id,
        receivers: Vec<Id>,
    },
    Compare {
        node: Id,
        with: Id,
    },
}

impl State {
    fn takes_part(&self, id: Id) -> bool {
        matches!(self.members[id].status, Status::Verified { .. })
    }

    fn runs(&self, id: Id) -> bool {
        self.members[id].status != Status::Refused
    }

    fn has(&self, status: Status) -> bool {
        self.members.iter().any(|member| member.status == status)
    }

    fn rollbacks(&self) -> usize {
        self.members.iter().filter(|member| member.snapshot == Snapshot::Restored).count()
    }

    fn applied(&self, id: Id) -> &[Entry] {
        let node = &self.cluster.nodes[id];
        &node.log[..=node.committed]
    }

    /// Whether a round of the barrier would confirm this node as the leader.
    fn is_confirmed_leader(&self, id: Id) -> bool {
        let node = &self.cluster.nodes[id];
        let follows = |id: Id| self.takes_part(id) && self.cluster.nodes[id].vote == node.vote;
        node.leads()
            && self.takes_part(id)
            && node.log[node.committed].leader == node.vote.leader
            && THREE_VOTERS[0].is_quorum(follows)
    }

    fn has_lost_change_by_one_rollback(&self) -> bool {
        let has_lost = |id: Id| {
            let has_all = self.cluster.nodes[id].log.starts_with(&self.announced);
            !agree(self.applied(id), &self.announced) || (self.is_confirmed_leader(id) && !has_all)
        };
        !self.announced.is_empty() && self.rollbacks() <= 1 && (0..NODES).any(has_lost)
    }

    /// Whether two running nodes have applied different entries, or a leader would serve without an
    /// entry that a member has applied. This judge compares whole logs, which the nodes cannot.
    fn has_two_histories(&self) -> bool {
        pairs().any(|(one, other)| {
            let lacks_entry =
                self.cluster.nodes[one].last_index() < self.cluster.nodes[other].committed;
            let differs = !agree(self.applied(one), self.applied(other));
            (differs || lacks_entry && self.is_confirmed_leader(one))
                && self.runs(one)
                && self.runs(other)
        })
    }
}

/// Whether one log is the beginning of the other.
fn agree(one: &[Entry], other: &[Entry]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

fn pairs() -> impl Iterator<Item = (Id, Id)> {
    [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)].into_iter()
}

impl Model for Rollback {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let member = |_| Member {
            status: Status::Verified { term: 0 },
            acknowledged: [0; NODES],
            snapshot: Snapshot::NotTaken,
        };
        let mut state = State {
            cluster: self.raft.first_state(),
            members: std::array::from_fn(member),
            broadcasts: 0,
            restarts: 0,
            announced: Vec::new(),
            has_replaced_applied_entry: false,
            has_restored_replaced_entry: false,
        };
        if !self.bounds.at_any_time {
            self.bounds.snapshots.iter().for_each(|id| state.take_snapshot(*id));
        }
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let steps = self.raft.steps(&state.cluster).into_iter();
        actions.extend(steps.filter(|step| self.allows(state, step)).map(Action::Raft));
        for (id, member) in state.members.iter().enumerate() {
            match member.snapshot {
                Snapshot::NotTaken
                    if self.bounds.snapshots.contains(&id) && state.takes_part(id) =>
                {
                    actions.push(Action::TakeSnapshot(id));
                }
                Snapshot::Taken { .. } => actions.push(Action::RollBack(id)),
                _ => {}
            }
            let others = || -> Vec<Id> {
                (0..NODES).filter(|other| *other != id && state.runs(*other)).collect()
            };
            if member.status == Status::Starting {
                let check = |answering| Action::CheckDisk { node: id, answering };
                actions.extend(subsets(&others()).into_iter().map(check));
            }
            if state.restarts < self.bounds.restarts && state.takes_part(id) {
                actions.push(Action::Restart(id));
            }
            if state.broadcasts < self.bounds.broadcasts && state.is_confirmed_leader(id) {
                let broadcast = |receivers| Action::Broadcast { leader: id, receivers };
                actions.extend(subsets(&others()).into_iter().map(broadcast));
            }
        }
        // A comparison that finds nothing changes nothing.
        let finds_fork = |(node, with): &(Id, Id)| self.finds_fork(state, *node, *with);
        actions
            .extend(pairs().filter(finds_fork).map(|(node, with)| Action::Compare { node, with }));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        self.take(&mut next, action);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(NO_FALSE_ALARM, |_, state: &State| {
                state.rollbacks() > 0 || !(state.has(Status::Forked) || state.has(Status::Refused))
            }),
            Property::always(ONLY_OLD_DISKS_REFUSED, |_, state: &State| {
                let mut refused =
                    state.members.iter().filter(|member| member.status == Status::Refused);
                refused.all(|member| member.snapshot == Snapshot::Restored)
            }),
            Property::always(ONE_ROLLBACK_SURVIVED, |_, state: &State| {
                state.has_restored_replaced_entry || !state.has_lost_change_by_one_rollback()
            }),
            Property::always(APPLIED_ENTRIES_STAY, |_, state: &State| {
                !state.has_replaced_applied_entry
            }),
            Property::always(ALL_STOP_AT_FORK, |model: &Self, state: &State| {
                !state.has_two_histories() || model.stops_after_meeting(state)
            }),
            Property::sometimes("a node passes its check, and leads", |_, state: &State| {
                let has_started = |id: Id| state.members[id].status != Status::Verified { term: 0 };
                (0..NODES).any(|id| state.is_confirmed_leader(id) && has_started(id))
            }),
        ];
        if !self.bounds.snapshots.is_empty() {
            properties.push(Property::sometimes("a disk is refused", |_, state: &State| {
                state.has(Status::Refused)
            }));
            properties.push(Property::sometimes("the history forks", |_, state: &State| {
                state.has_two_histories()
            }));
        }
        if !self.bounds.snapshots.is_empty() && self.bounds.broadcasts > 0 {
            properties
                .push(Property::sometimes("a rollback follows a broadcast", |_, state: &State| {
                    state.announced.len() > 1 && state.rollbacks() == 1
                }));
        }
        // The manual names this limit. Members record indexes, which replaced entries also reach.
        let Bounds { at_any_time, snapshots, elections, .. } = self.bounds;
        if at_any_time && snapshots == [0] && elections > 1 {
            properties.push(Property::sometimes("old entries hide a loss", |_, state: &State| {
                state.has_lost_change_by_one_rollback()
            }));
        }
        properties
    }
}
