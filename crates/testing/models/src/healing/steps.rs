//! What each action of the model of healing does.

use keystead_raft::{
    ClaimFacts, Confirmed, EnrolFacts, EnrolStep, LastEntry, MembershipStatus, NotConfirmed,
    Predecessor, judge_claim, next_enrol_step,
};
use keystead_types::NodeId;

use super::{Action, COPY, Damage, Healing, Id, IdEnd, Machine, Member, Membership, Mistake};
use super::{ORIGINAL, State};

/// Healing needs fewer turns than this, also with a copy.
const MAX_TURNS: usize = 12;

impl Machine {
    fn has_moved(&self) -> bool {
        self.former_ids.values().any(|end| *end == IdEnd::Moved)
    }

    /// A node that has its place is no longer suspected of being a copy.
    fn end_enrolment(&mut self) {
        self.has_enrolled = true;
        for end in self.former_ids.values_mut().filter(|end| **end == IdEnd::Moved) {
            *end = IdEnd::Replaced;
        }
    }

    fn end_process(&mut self) {
        self.dead.clear();
        self.has_enrolled = false;
    }
}

impl State {
    /// This is `Core::enrol` on the leader. `asker` is a machine.
    fn enrol(&mut self, asker: usize, stays_learner: bool) -> MembershipStatus {
        let id = self.machines[asker].id;
        match role_in(&self.membership, id) {
            MembershipStatus::Absent if !self.has_living_namesake(id) => {
                self.membership.insert(id, Member { is_voter: false, address: asker });
            }
            MembershipStatus::Learner if !stays_learner => self.promote(asker),
            _ => {}
        }
        role_in(&self.membership, id)
    }

    /// This is `Core::promote`.
    fn promote(&mut self, asker: usize) {
        let id = self.machines[asker].id;
        if self.has_living_namesake(id) {
            return;
        }
        let namesakes: Vec<Id> =
            self.membership.keys().copied().filter(|other_id| *other_id != id).collect();
        namesakes.into_iter().for_each(|namesake| self.remove(asker, namesake));
        self.membership.insert(id, Member { is_voter: true, address: asker });
    }

    fn remove(&mut self, asker: usize, id: Id) {
        if self.membership.remove(&id).is_none() {
            return;
        }
        self.removed.insert(id);
        self.dead.remove(&id);
        // A copy that votes is the member by now, and the original is the stranger.
        let votes = role_in(&self.membership, self.machines[asker].id) == MembershipStatus::Voter;
        if asker == COPY && !votes && id == self.machines[ORIGINAL].id {
            self.past.has_evicted_original = true;
            self.past.has_evicted_early |= !self.past.is_original_dead;
        }
    }

    fn copy_machine(&mut self) {
        let original = self.machines[ORIGINAL].clone();
        let mut copy = Machine { runs: true, damage: Some(Damage::TORN), ..original };
        copy.end_process();
        self.machines.push(copy);
    }

    /// The machine sets its database aside, and joins.
    fn take_new_id(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        machine.id = self.next_id;
        machine.damage = None;
        machine.membership.clear();
        self.next_id += 1;
        self.note_answers(at);
    }

    /// This is `Core::incumbent_of`, and the call to that member.
    fn is_member_running(&self, id: Id) -> bool {
        let holder = self.membership.get_key_value(&id).or(self.membership.first_key_value());
        holder.is_some_and(|(holder, _)| self.answers(*holder))
    }

    fn has_living_namesake(&self, id: Id) -> bool {
        self.membership.keys().any(|other| *other != id && self.answers(*other))
    }

    /// Each running node finds the silent ones among its members dead.
    fn wait(&mut self) {
        let silent = |membership: &Membership| -> Vec<Id> {
            membership.keys().copied().filter(|id| !self.answers(*id)).collect()
        };
        let found_by_others = silent(&self.membership);
        let found: Vec<_> =
            self.machines.iter().map(|machine| silent(&machine.membership)).collect();
        self.dead.extend(found_by_others);
        for (machine, found) in self.machines.iter_mut().zip(found) {
            if machine.answers() {
                machine.dead.extend(found);
            }
        }
        self.past.is_original_dead = !self.machines[ORIGINAL].answers();
    }

    /// A node that answers is no longer dead for anybody.
    fn note_answers(&mut self, at: usize) {
        if !self.machines[at].answers() {
            return;
        }
        let id = self.machines[at].id;
        self.dead.remove(&id);
        for machine in &mut self.machines {
            machine.dead.remove(&id);
        }
        self.past.is_original_dead &= at != ORIGINAL;
    }
}

impl Healing {
    pub(super) fn take(&self, state: &mut State, action: Action) {
        match action {
            Action::Stop(at) => {
                state.stops += 1;
                state.machines[at].runs = false;
                state.machines[at].end_process();
            }
            Action::Start(at) => {
                state.machines[at].runs = true;
                state.note_answers(at);
            }
            Action::Damage(damage) => {
                state.damages += 1;
                state.machines[ORIGINAL].damage = Some(damage);
                state.machines[ORIGINAL].end_process();
            }
            Action::CopyMachine => state.copy_machine(),
            Action::CopyMachineWithoutDatabase => {
                state.copy_machine();
                self.join_without_database(state);
            }
            Action::Promote => {
                state.promote(ORIGINAL);
                state.past.has_vote = state.votes() > 0;
            }
            Action::Wait => state.wait(),
            Action::AskForConfirmation(at) => self.ask_for_confirmation(state, at),
            Action::ReceiveMembership(at) => {
                let machine = &mut state.machines[at];
                if machine.answers() && state.membership.contains_key(&machine.id) {
                    machine.membership.clone_from(&state.membership);
                }
            }
            Action::Enrol(at) => self.take_place(state, at),
        }
    }

    /// Returns the state after all machines have run without faults for as long as anything changes.
    /// Returns `None` if the original must wait for an operator, as decision 19 says.
    pub(super) fn after_calm(&self, state: &State) -> Option<State> {
        if state.machines[ORIGINAL].damage.is_some_and(|damage| damage != Damage::TORN) {
            return None;
        }
        let mut calm = state.clone();
        let machines = 0..calm.machines.len();
        machines.clone().for_each(|machine| self.take(&mut calm, Action::Start(machine)));
        for _ in 0..MAX_TURNS {
            let before = calm.clone();
            for at in machines.clone() {
                for step in [Action::AskForConfirmation, Action::ReceiveMembership, Action::Enrol] {
                    self.take(&mut calm, step(at));
                }
            }
            if calm == before {
                calm.wait();
            }
            if calm == before {
                break;
            }
        }
        Some(calm)
    }

    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    /// This is `DamagedDatabase::set_aside_when_confirmed`, and `Node::confirm_damaged_member`.
    fn ask_for_confirmation(&self, state: &mut State, at: usize) {
        let Machine { id, damage: Some(damage), ref former_ids, .. } = state.machines[at] else {
            return;
        };
        if former_ids.get(&id) == Some(&IdEnd::Clone) {
            return;
        }
        let member = state.membership.get(&id);
        let is_member_running = state.is_member_running(id);
        let is_lost_note_trusted = damage.has_lost_note && self.makes(Mistake::TrustLostNote);
        let verdict = judge_claim(ClaimFacts {
            is_same_timeline: true,
            unavailable: None,
            may_heal: true,
            has_external_ca: false,
            is_member: member.is_some(),
            is_member_running,
            is_at_recorded_address: member.is_some_and(|member| member.address == at)
                || self.makes(Mistake::Release060),
            is_id_dead: state.dead.contains(&id),
            last_entry: if is_lost_note_trusted { LastEntry::Known } else { damage.last_entry() },
        });
        state.past.was_copy_refused |= at == COPY && is_member_running;
        let end = match verdict {
            Ok(Confirmed::AtRecordedAddress) => IdEnd::Replaced,
            Ok(Confirmed::Elsewhere) => IdEnd::Moved,
            Err(NotConfirmed::Clone) if !self.makes(Mistake::ForgetRefusal) => IdEnd::Clone,
            Err(_) => return,
        };
        state.machines[at].former_ids.insert(id, end);
        if end != IdEnd::Clone {
            state.take_new_id(at);
            state.past.has_lost_last_copy |= damage.has_last_copy;
        }
    }

    /// This is `note_former_ids`, while no member refuses the copy or none answers.
    fn join_without_database(&self, state: &mut State) {
        let is_trusted = self.makes(Mistake::TrustMissingRefusal);
        let copy = &mut state.machines[COPY];
        copy.former_ids.insert(copy.id, if is_trusted { IdEnd::Replaced } else { IdEnd::Moved });
        state.take_new_id(COPY);
    }

    /// This is `OwnPlace::advance`.
    fn take_place(&self, state: &mut State, at: usize) {
        let machine = &state.machines[at];
        let id = machine.id;
        if !machine.answers() || machine.has_enrolled || state.removed.contains(&id) {
            return;
        }
        if machine.has_moved() && !self.makes(Mistake::SkipBarrier) {
            self.take(state, Action::ReceiveMembership(at));
        }
        let machine = &state.machines[at];
        let is_voter = role_in(&machine.membership, id) == MembershipStatus::Voter;
        if machine.former_ids.get(&id) == Some(&IdEnd::Clone) && !is_voter {
            return state.remove(at, id);
        }
        let (step, has_predecessors) = self.next_step(state, at);
        let is_final = match step {
            EnrolStep::LeaveAsCloneOf(_) => {
                state.machines[at].former_ids.insert(id, IdEnd::Clone);
                false
            }
            EnrolStep::Remove(former) => {
                state.remove(at, former.0 as Id);
                false
            }
            EnrolStep::Wait => {
                state.enrol(at, true);
                false
            }
            EnrolStep::StayLearner => state.enrol(at, true) != MembershipStatus::Absent,
            EnrolStep::AskForVote => state.enrol(at, false) == MembershipStatus::Voter,
        };
        if is_final && !has_predecessors {
            state.machines[at].end_enrolment();
        }
    }

    /// This is `OwnPlace::next_step`. It also returns whether a former id is still a member.
    fn next_step(&self, state: &State, at: usize) -> (EnrolStep, bool) {
        let machine = &state.machines[at];
        if self.makes(Mistake::Release060) {
            let is_learner = state.is_configured_as_learner;
            return (
                if is_learner { EnrolStep::StayLearner } else { EnrolStep::AskForVote },
                false,
            );
        }
        let counts_namesakes = machine.has_moved() && !self.makes(Mistake::IgnoreNamesakes);
        let is_former = |id: &Id| {
            *id != machine.id && (counts_namesakes || machine.former_ids.contains_key(id))
        };
        let predecessor = |(id, member): (&Id, &Member)| Predecessor {
            id: NodeId((*id).into()),
            is_voter: member.is_voter,
            answers: state.answers(*id),
            has_same_address: member.address == at,
            is_dead: machine.dead.contains(id),
        };
        let former_members = machine.membership.iter().filter(|(id, _)| is_former(id));
        let predecessors: Vec<Predecessor> = former_members.map(predecessor).collect();
        let step = next_enrol_step(EnrolFacts {
            role: role_in(&machine.membership, machine.id),
            is_configured_as_learner: state.is_configured_as_learner,
            has_former_ids: !machine.former_ids.is_empty() && !self.makes(Mistake::ChooseRoleEarly),
            may_have_moved: machine.has_moved(),
            predecessors: &predecessors,
        });
        (step, !predecessors.is_empty())
    }
}

fn role_in(membership: &Membership, id: Id) -> MembershipStatus {
    match membership.get(&id) {
        Some(member) if member.is_voter => MembershipStatus::Voter,
        Some(_) => MembershipStatus::Learner,
        None => MembershipStatus::Absent,
    }
}
