//! What each action of the model of rollbacks does.

use std::collections::BTreeMap;

use keystead_raft::decisions::{
    Clearance, Landmarks, RollbackGuard, acknowledged_index, find_rollback, is_at_least,
    leads_without_acknowledged, leads_without_applied,
};
use keystead_raft::{AckReport, Landmark};
use keystead_types::NodeId;

use super::{Action, Mistake, NODES, Rollback, Snapshot, State, Status, agree, pairs};
use crate::raft::{self, Id, Index, Leader, Node, Vote};

impl State {
    pub(super) fn take_snapshot(&mut self, id: Id) {
        let mut node = self.cluster.nodes[id].clone();
        node.restart();
        let acknowledged = self.members[id].acknowledged;
        self.members[id].snapshot = Snapshot::Taken { node, acknowledged };
    }

    fn roll_back(&mut self, id: Id) {
        let member = &mut self.members[id];
        let snapshot = std::mem::replace(&mut member.snapshot, Snapshot::Restored);
        if let Snapshot::Taken { node, acknowledged } = snapshot {
            self.has_restored_replaced_entry |= !agree(&node.log, &self.announced);
            self.cluster.nodes[id] = node;
            member.acknowledged = acknowledged;
            member.status = Status::Starting;
        }
    }

    /// This is `Core::start_participating`. The head start of a longer log may end at any time.
    fn start_participating(&mut self, id: Id, term: u64) {
        let seen = Vote { leader: Leader { term, node: 0 }, is_committed: false };
        let node = &mut self.cluster.nodes[id];
        node.vote = node.vote.max(seen);
        self.members[id].status = Status::Verified { term };
    }

    /// This is `AckTable::record`.
    fn record(&mut self, id: Id, table: [Index; NODES]) {
        for (known, index) in self.members[id].acknowledged.iter_mut().zip(table) {
            *known = index.max(*known);
        }
    }
}

impl Rollback {
    pub(super) fn take(&self, state: &mut State, action: Action) {
        match action {
            Action::Raft(step) => self.take_raft_step(state, &step),
            Action::TakeSnapshot(id) => state.take_snapshot(id),
            Action::RollBack(id) => state.roll_back(id),
            Action::Restart(id) => {
                state.restarts += 1;
                state.cluster.nodes[id].restart();
                state.members[id].status = Status::Starting;
            }
            Action::CheckDisk { node, answering } => self.check_disk(state, node, &answering),
            Action::Broadcast { leader, receivers } => self.broadcast(state, leader, &receivers),
            Action::Compare { node, .. } => state.members[node].status = Status::Forked,
        }
    }

    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    /// Whether the guards of the `Inbox` let a step of Raft happen.
    pub(super) fn allows(&self, state: &State, step: &raft::Step) -> bool {
        match *step {
            raft::Step::Elect { candidate, ref voters } => {
                let term = state.cluster.nodes[candidate].vote.leader.term + 1;
                let vote = Vote { leader: Leader { term, node: candidate }, is_committed: false };
                let grants = |voter: &Id| {
                    let Status::Verified { term } = state.members[*voter].status else {
                        return false;
                    };
                    let guard = RollbackGuard::default();
                    guard.mark_verified(term, None);
                    !guard.may_have_voted(&vote.to_product())
                };
                self.bounds.candidates.contains(&candidate) && voters.iter().all(grants)
            }
            raft::Step::Propose { leader } | raft::Step::ChangeMembership { leader } => {
                state.takes_part(leader)
            }
            raft::Step::Replicate { leader, follower } => {
                state.takes_part(leader)
                    && state.takes_part(follower)
                    && self.admits(&state.cluster.nodes[follower], &state.cluster.nodes[leader])
            }
        }
    }

    /// This is `Core::admit_entries`, for a request that begins where the logs match.
    fn admits(&self, follower: &Node, leader: &Node) -> bool {
        let previous = follower.matching_entries(leader) - 1;
        let entries = (previous + 1..leader.log.len()).map(|index| self.landmark(leader, index));
        let entries = entries.chain([without_command(leader.landmark(previous))]);
        let is_refused = self.history_of(follower).contradicts(entries)
            && is_at_least(&leader.vote.to_product(), Some(follower.vote.to_product()));
        !is_refused || self.makes(Mistake::AdmitAllEntries)
    }

    fn take_raft_step(&self, state: &mut State, step: &raft::Step) {
        let raft::Step::Replicate { follower, .. } = *step else {
            return self.raft.take(&mut state.cluster, step);
        };
        let applied = state.applied(follower).to_vec();
        self.raft.take(&mut state.cluster, step);
        state.has_replaced_applied_entry |= !state.applied(follower).starts_with(&applied);
    }

    /// This is `Core::collect_ack_reports`.
    fn check_disk(&self, state: &mut State, id: Id, answering: &[Id]) {
        let reports = self.check_with_members(state, id, answering);
        if state.members[id].status != Status::Starting {
            return;
        }
        match Clearance::by(&reports, NodeId(id as u64), &self.membership) {
            Some(clearance) => state.start_participating(id, clearance.term),
            None if self.makes(Mistake::StartWithoutMajority) => state.start_participating(id, 1),
            None => {}
        }
    }

    /// This is `Core::check_with_members`.
    fn check_with_members(
        &self,
        state: &mut State,
        id: Id,
        answering: &[Id],
    ) -> BTreeMap<u64, AckReport> {
        let report = |member: &Id| (*member as u64, self.ack_report(state, *member, id));
        let reports: BTreeMap<u64, AckReport> = answering.iter().map(report).collect();
        let acknowledged = reports.values().map(|report| report.acked_index).max().unwrap_or(0);
        let present = state.cluster.nodes[id].last_index() as u64;
        if answering.iter().any(|member| self.finds_fork(state, id, *member)) {
            state.members[id].status = Status::Forked;
        } else if find_rollback(acknowledged, present).is_some() {
            state.members[id].status = Status::Refused;
        }
        reports
    }

    /// This is `Core::ack_report`.
    fn ack_report(&self, state: &State, id: Id, of: Id) -> AckReport {
        let node = &state.cluster.nodes[id];
        let acknowledged = self.live_table(node)[of].max(state.members[id].acknowledged[of]);
        AckReport {
            acked_index: acknowledged as u64,
            term: node.vote.leader.term,
            last_log_id: Some(node.log_id(node.last_index())),
            ..AckReport::default()
        }
    }

    /// This is `Core::live_acked_index_of`, for all members.
    fn live_table(&self, node: &Node) -> [Index; NODES] {
        let Some(matched) = &node.matched else { return [0; NODES] };
        let applied =
            if self.makes(Mistake::CountUncommitted) { node.last_index() } else { node.committed };
        std::array::from_fn(|id| acknowledged_index(matched[id] as u64, applied as u64) as Index)
    }

    /// This is `Core::broadcast_acks_once`, and `Core::record_acks` on each receiver.
    fn broadcast(&self, state: &mut State, leader: Id, receivers: &[Id]) {
        state.broadcasts += 1;
        state.record(leader, self.live_table(&state.cluster.nodes[leader]));
        let table = state.members[leader].acknowledged;
        let term = state.cluster.nodes[leader].vote.leader.term;
        for &id in receivers {
            if state.members[id].status == Status::Forked {
                continue;
            }
            if table[id] > state.cluster.nodes[id].last_index() {
                self.check_with_members(state, id, &[leader]);
                continue;
            }
            state.record(id, table);
            if state.members[id].status == Status::Starting {
                state.start_participating(id, term);
            }
        }
        if receivers.len() == NODES - 1 && state.rollbacks() == 0 {
            state.announced = state.applied(leader).to_vec();
        }
    }

    /// This is `Core::compare_with`. Returns whether the node `id` leaves consensus.
    pub(super) fn finds_fork(&self, state: &State, id: Id, with: Id) -> bool {
        if !state.runs(id) || !state.runs(with) || state.members[id].status == Status::Forked {
            return false;
        }
        let own = &state.cluster.nodes[id];
        let other = &state.cluster.nodes[with];
        let leadership =
            other.leads().then(|| (other.vote.to_product(), other.last_index() as u64));
        let own_vote = (!self.makes(Mistake::BlameDeposedLeader)).then(|| own.vote.to_product());
        let acknowledged = state.members[id].acknowledged[with] as u64;
        state.members[with].status == Status::Forked
            || leads_without_acknowledged(leadership, acknowledged)
            || leads_without_applied(leadership, Some(own.landmark(own.committed)), own_vote)
            || self.contradicts(own, other)
            || other.committed > own.last_index() && state.is_confirmed_leader(id)
    }

    /// This is `Core::contradicts`.
    fn contradicts(&self, own: &Node, other: &Node) -> bool {
        let last = self.landmark(other, other.committed);
        self.history_of(own).contradicts(self.history_of(other).latest())
            || other.committed <= own.committed
                && self.landmark(own, other.committed).contradicts(&last)
    }

    /// Whether no member takes part any more, once all have compared their histories twice.
    pub(super) fn stops_after_meeting(&self, state: &State) -> bool {
        let mut state = state.clone();
        for (id, with) in pairs().chain(pairs()) {
            if self.finds_fork(&state, id, with) {
                state.members[id].status = Status::Forked;
            }
        }
        (0..NODES).all(|id| !state.runs(id) || state.members[id].status == Status::Forked)
    }

    fn history_of(&self, node: &Node) -> Landmarks {
        let mut history = Landmarks::default();
        for index in 0..=node.committed {
            history.push(self.landmark(node, index));
        }
        history
    }

    fn landmark(&self, node: &Node, index: Index) -> Landmark {
        let landmark = node.landmark(index);
        if self.makes(Mistake::CompareLogIdsAlone) { without_command(landmark) } else { landmark }
    }
}

fn without_command(landmark: Landmark) -> Landmark {
    Landmark::new(landmark.index(), landmark.leader(), None)
}
