//! What each action of the barrier's model does.

use keystead_raft::decisions::{Leadership, has_applied, is_sole_member};
use keystead_types::NodeId;

use super::{Action, Barrier, Confirmation, Event, Mistake, Phase, RaftState, Round, Server};
use super::{State, Told};
use crate::raft::{self, Id, Index, log_id};

impl Barrier {
    /// Returns `None` if the action is not possible.
    pub(super) fn take(&self, state: &mut State, action: Action) -> Option<()> {
        match action {
            Action::Raft(step) => self.take_raft_step(state, &step),
            Action::Acknowledge(leader) => {
                let committed = state.cluster.nodes[leader].committed;
                state.servers[leader].applied = committed;
                state.told.acknowledged = state.told.acknowledged.max(committed);
            }
            Action::Restart(id) => self.restart(state, id),
            Action::Arrive(id) => self.arrive(state, id)?,
            Action::AnswerAtOnce(id) => self.answer_at_once(state, id)?,
            Action::Enqueue(id) => {
                let Phase::Asking(vote) = state.servers[id].round?.phase else { return None };
                let leader = vote.leader.node;
                state.cluster.nodes[leader].leads().then_some(())?;
                self.ask_leader(state, id, leader);
            }
            Action::BeginConfirmation(leader) => self.begin_confirmation(state, leader)?,
            Action::Confirm { leader, voter } => self.confirm(state, leader, voter)?,
            Action::Serve { node, index } => {
                let round = state.servers[node].round.take()?;
                serve(state, node, index, round.told);
                if let Some(told) = state.servers[node].waiting.take() {
                    // Without a leader, these reads fail.
                    self.begin_round(state, node, told);
                }
            }
        }
        Some(())
    }

    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn take_raft_step(&self, state: &mut State, step: &raft::Step) {
        self.bounds.raft.take(&mut state.cluster, step);
        // The version of a log grows with each new vote or entry.
        let changed = match step {
            raft::Step::Elect { voters, .. } => &voters[..],
            raft::Step::Propose { leader } | raft::Step::ChangeMembership { leader } => &[*leader],
            raft::Step::Replicate { follower, .. } => &[*follower],
        };
        changed.iter().for_each(|id| state.servers[*id].settled = None);
    }

    /// A node forgets its commit index, and may lose its state. A sole voter applies its whole log.
    fn restart(&self, state: &mut State, id: Id) {
        state.restarts += 1;
        let node = &mut state.cluster.nodes[id];
        node.restart();
        let is_sole_voter = self.bounds.raft.memberships[node.membership()].voters == [[id]];
        node.committed = if is_sole_voter { node.last_index() } else { 0 };
        state.servers[id] = Server { applied: node.committed, ..Server::default() };
        for server in &mut state.servers {
            server.round.take_if(|round| {
                round.phase == Phase::Queued(id) || round.phase == Phase::Confirming(id)
            });
        }
    }

    fn arrive(&self, state: &mut State, id: Id) -> Option<()> {
        state.reads += 1;
        let told = state.told;
        if self.needs_no_round(state, id) {
            serve(state, id, state.servers[id].applied, told);
            return Some(());
        }
        let server = &mut state.servers[id];
        match &mut server.round {
            Some(round) if self.makes(Mistake::JoinRunningRound) => round.told = told,
            Some(_) => server.waiting = Some(told),
            None => self.begin_round(state, id, told)?,
        }
        Some(())
    }

    /// This is `Core::view_of_sole_member`.
    fn needs_no_round(&self, state: &State, id: Id) -> bool {
        let node = &state.cluster.nodes[id];
        let (position, index) = node.membership_through(node.last_index());
        let membership = self.bounds.raft.memberships[position];
        if self.makes(Mistake::IgnoreLearners) {
            return node.leads() && membership.voters == [[id]];
        }
        let applied = state.servers[id].applied as u64;
        node.leads()
            && is_sole_member(NodeId(id as u64), &self.memberships[position])
            && (has_applied(&membership.to_product(Some(node.log_id(index))), applied)
                || self.makes(Mistake::IgnoreRemovedMembers))
    }

    /// Returns `None` if the node knows no leader.
    fn begin_round(&self, state: &mut State, id: Id, told: Told) -> Option<()> {
        let vote = state.cluster.nodes[id].vote;
        vote.is_committed.then_some(())?;
        state.servers[id].round = Some(Round { told, phase: Phase::Asking(vote) });
        if vote.leader.node == id {
            self.ask_leader(state, id, id);
        }
        Some(())
    }

    /// This is `Core::read_index`.
    fn ask_leader(&self, state: &mut State, id: Id, leader: Id) {
        let is_confirming = state.servers[leader].confirmation.is_some();
        let phase = if self.needs_no_round(state, leader) {
            Phase::Answered(state.servers[leader].applied)
        } else if is_confirming && self.makes(Mistake::JoinRunningConfirmation) {
            Phase::Confirming(leader)
        } else {
            Phase::Queued(leader)
        };
        set_phase(&mut state.servers[id], phase);
    }

    /// This is `Core::read_index_confirmed_by`.
    fn answer_at_once(&self, state: &mut State, id: Id) -> Option<()> {
        let Phase::Asking(vote) = state.servers[id].round?.phase else { return None };
        let leader = vote.leader.node;
        let (_, leadership) = self.read_leadership(state, leader)?;
        let is_confirmed = leadership.is_confirmed_by(NodeId(id as u64), vote.to_product());
        (is_confirmed || self.makes(Mistake::TrustAnyFollower)).then_some(())?;
        set_phase(&mut state.servers[id], Phase::Answered(leadership.commit_index as Index));
        state.event = Some(Event::ConfirmedByQuestion);
        Some(())
    }

    fn begin_confirmation(&self, state: &mut State, leader: Id) -> Option<()> {
        let (of, _) = self.read_leadership(state, leader)?;
        state.servers[leader].confirmation = Some(Confirmation { of, followers: Vec::new() });
        advance_rounds(state, Phase::Queued(leader), Phase::Confirming(leader));
        if state.cluster.nodes.iter().any(|node| node.leads() && node.vote > of.vote) {
            state.event = Some(Event::DeposedLeaderAsked);
        }
        self.confirm(state, leader, leader)
    }

    /// This is the loop of `following_majority`.
    fn confirm(&self, state: &mut State, leader: Id, voter: Id) -> Option<()> {
        let confirmation = state.servers[leader].confirmation.as_mut()?;
        let membership = self.bounds.raft.memberships[confirmation.of.membership];
        (voter == leader || membership.is_voter(voter)).then_some(())?;
        confirmation.followers.push(voter as u64);
        confirmation.followers.sort_unstable();
        let leadership = self.leadership_of(leader, confirmation.of)?;
        if leadership.is_majority(&confirmation.followers) {
            state.servers[leader].confirmation = None;
            let answer = Phase::Answered(leadership.commit_index as Index);
            advance_rounds(state, Phase::Confirming(leader), answer);
            state.event = Some(Event::ConfirmedByVoters { is_joint: membership.voters.len() > 1 });
        }
        Some(())
    }

    /// This is `Core::leadership`.
    fn read_leadership(&self, state: &mut State, id: Id) -> Option<(RaftState, Leadership)> {
        if let Some(settled) = state.servers[id].settled {
            return Some((settled, self.leadership_of(id, settled)?));
        }
        let node = &state.cluster.nodes[id];
        let author = if self.makes(Mistake::TrustInheritedCommit) {
            node.vote.leader
        } else {
            node.log[node.committed].leader
        };
        let committed = (author, node.committed);
        let copy = RaftState { vote: node.vote, committed, membership: node.membership() };
        let leadership = self.leadership_of(id, copy)?;
        let last = node.log_id(node.last_index());
        if leadership.is_settled(Some(last)) || self.makes(Mistake::RememberUnsettled) {
            state.servers[id].settled = Some(copy);
        }
        Some((copy, leadership))
    }

    fn leadership_of(&self, id: Id, copy: RaftState) -> Option<Leadership> {
        let (author, index) = copy.committed;
        let membership = self.memberships[copy.membership].clone();
        let committed = Some(log_id(author, index));
        Leadership::of(NodeId(id as u64), copy.vote.to_product(), committed, membership)
    }
}

fn serve(state: &mut State, node: Id, index: Index, told: Told) {
    state.servers[node].applied = index;
    state.told.read = state.told.read.max(index);
    state.event = Some(Event::Served { index, told });
}

fn set_phase(server: &mut Server, phase: Phase) {
    if let Some(round) = &mut server.round {
        round.phase = phase;
    }
}

fn advance_rounds(state: &mut State, from: Phase, to: Phase) {
    let rounds = state.servers.iter_mut().filter_map(|server| server.round.as_mut());
    rounds.filter(|round| round.phase == from).for_each(|round| round.phase = to);
}
