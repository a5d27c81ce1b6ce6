//! The detection of a clone with an intact disk (`crates/core/raft/src/membership/copies.rs`, and
//! `crates/core/raft/src/history/fork_claims.rs`). The model of healing has the clone with a damaged disk.
//!
//! The original and its clone have the same id. The clone belongs to a copy of the cluster that has
//! forked, and says so in each call. The other members judge each of them on their own.

use keystead_raft::decisions::ClaimRecord;
use keystead_types::NodeId;
use stateright::{Model, Property};

use crate::checking::{refute, verify};

const CLONED: NodeId = NodeId(0);

const CLONE_REFUSED: &str =
    "no member admits a clone beside an original that it has always reached";
const STAYS_REFUSED: &str = "a refused clone stays refused until it or the member restarts";
const ORIGINAL_ADMITTED: &str = "no member refuses the original unless a clone was admitted";
const STOPS_NOBODY: &str = "no clone stops a member that has heard from the original";

#[derive(Debug, Clone, Copy)]
struct Bounds {
    /// The number of members besides the original.
    members: usize,
    /// How often any process restarts.
    restarts: u8,
    /// How often a member loses its link to the original.
    outages: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mistake {
    /// A member forgets its verdict, and checks the caller again at each call.
    ForgetVerdicts,
    /// A member keeps one verdict for each node id, and not one for each process.
    JudgeIds,
    /// A member believes each caller that reports a fork.
    BelieveCallers,
}

struct Clones {
    bounds: Bounds,
    mistake: Option<Mistake>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Process {
    Original,
    Clone,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    members: Vec<Member>,
    /// Whose address the membership has.
    recorded: Process,
    has_admitted_clone: bool,
    restarts: u8,
    outages: u8,
    /// Whether the last call got the answer that its member's `Past` forbids.
    broken_promise: Option<&'static str>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Member {
    is_cut_off: bool,
    /// For each `Process`: whether it is a copy. This is the product's `CopyVerdicts`.
    verdicts: [Option<bool>; 2],
    claims: ClaimRecord,
    has_stopped: bool,
    past: Past,
}

/// What has happened since a member's start. Only the properties read this.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Past {
    was_cut_off: bool,
    has_heard_original: bool,
    has_refused_clone: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Call {
        caller: Process,
        member: usize,
    },
    /// A member ends a round of its comparison of histories.
    EndRound(usize),
    /// The leader, which is the first member, records the address of a process that it has admitted.
    Enrol(Process),
    Restart(Process),
    RestartMember(usize),
    /// The original is down, or the member cannot reach it.
    CutOff(usize),
    Reconnect(usize),
}

impl Member {
    fn reaches(&self, process: Process) -> bool {
        process == Process::Clone || !self.is_cut_off
    }
}

impl Clones {
    /// This is `Inbox::is_copy`, and then `Inbox::history`.
    fn call(&self, state: &mut State, caller: Process, position: usize) {
        let member = &mut state.members[position];
        let runs_as_other_process = state.recorded != caller && member.reaches(state.recorded);
        let slot = if self.mistake == Some(Mistake::JudgeIds) { 0 } else { caller as usize };
        if self.mistake == Some(Mistake::ForgetVerdicts) {
            member.verdicts[slot] = None;
        }
        let is_refused = *member.verdicts[slot].get_or_insert(runs_as_other_process);
        match (caller, is_refused) {
            (Process::Original, false) => {}
            (Process::Original, true) => {
                state.broken_promise = (!state.has_admitted_clone).then_some(ORIGINAL_ADMITTED);
            }
            (Process::Clone, true) => member.past.has_refused_clone = true,
            (Process::Clone, false) => {
                if member.past.has_refused_clone {
                    state.broken_promise = Some(STAYS_REFUSED);
                } else if !member.past.was_cut_off && !state.has_admitted_clone {
                    state.broken_promise = Some(CLONE_REFUSED);
                }
                state.has_admitted_clone = true;
                member.claims.note(CLONED);
                member.has_stopped |= self.mistake == Some(Mistake::BelieveCallers);
            }
        }
    }

    /// This is the loop of `Core::compare_histories_forever`, while the original has its address.
    fn end_round(member: &mut Member) {
        let (answering, silent): (&[NodeId], &[NodeId]) =
            if member.is_cut_off { (&[], &[CLONED]) } else { (&[CLONED], &[]) };
        member.past.has_heard_original |= !member.is_cut_off;
        member.has_stopped |= member.claims.end_round(answering, silent).is_some();
    }
}

impl Model for Clones {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            members: vec![Member::default(); self.bounds.members],
            recorded: Process::Original,
            has_admitted_clone: false,
            restarts: 0,
            outages: 0,
            broken_promise: None,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.members.iter().any(|member| member.has_stopped) {
            return;
        }
        let may_restart = state.restarts < self.bounds.restarts;
        for process in [Process::Original, Process::Clone] {
            let reached = (0..state.members.len())
                .filter(|position| state.members[*position].reaches(process));
            actions.extend(reached.map(|member| Action::Call { caller: process, member }));
            if state.members[0].verdicts[process as usize] == Some(false) {
                actions.push(Action::Enrol(process));
            }
            if may_restart {
                actions.push(Action::Restart(process));
            }
        }
        for (position, member) in state.members.iter().enumerate() {
            if state.recorded == Process::Original {
                actions.push(Action::EndRound(position));
            }
            if may_restart {
                actions.push(Action::RestartMember(position));
            }
            if member.is_cut_off {
                actions.push(Action::Reconnect(position));
            } else if state.outages < self.bounds.outages {
                actions.push(Action::CutOff(position));
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = State { broken_promise: None, ..state.clone() };
        match action {
            Action::Call { caller, member } => self.call(&mut next, caller, member),
            Action::EndRound(member) => Self::end_round(&mut next.members[member]),
            Action::Enrol(process) => next.recorded = process,
            Action::Restart(process) => {
                next.restarts += 1;
                for member in &mut next.members {
                    member.verdicts[process as usize] = None;
                    member.past.has_refused_clone &= process != Process::Clone;
                }
            }
            Action::RestartMember(member) => {
                next.restarts += 1;
                let is_cut_off = next.members[member].is_cut_off;
                let past = Past { was_cut_off: is_cut_off, ..Past::default() };
                next.members[member] = Member { is_cut_off, past, ..Member::default() };
            }
            Action::CutOff(member) => {
                next.outages += 1;
                next.members[member].is_cut_off = true;
                next.members[member].past.was_cut_off = true;
            }
            Action::Reconnect(member) => next.members[member].is_cut_off = false,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(CLONE_REFUSED, |_, state: &State| {
                state.broken_promise != Some(CLONE_REFUSED)
            }),
            Property::always(STAYS_REFUSED, |_, state: &State| {
                state.broken_promise != Some(STAYS_REFUSED)
            }),
            Property::always(ORIGINAL_ADMITTED, |_, state: &State| {
                state.broken_promise != Some(ORIGINAL_ADMITTED)
            }),
            Property::always(STOPS_NOBODY, |_, state: &State| {
                !state
                    .members
                    .iter()
                    .any(|member| member.has_stopped && member.past.has_heard_original)
            }),
            Property::sometimes("a refused clone outlasts its original", |_, state: &State| {
                state
                    .members
                    .iter()
                    .any(|member| member.past.has_refused_clone && member.is_cut_off)
            }),
            // The manual names these two limits.
            Property::sometimes("a clone passes for a member that moved", |_, state: &State| {
                state.recorded == Process::Clone
            }),
            Property::sometimes("a member believes an unheard caller", |_, state: &State| {
                state.members.iter().any(|member| member.has_stopped)
            }),
        ]
    }
}

const SMALL: Bounds = Bounds { members: 2, restarts: 1, outages: 1 };

#[test]
fn clones_are_refused() {
    verify("clones", &SMALL, Clones { bounds: SMALL, mistake: None });
}

#[test]
#[ignore = "scripts/long models"]
fn clones_are_refused_within_larger_bounds() {
    let bounds = Bounds { members: 2, restarts: 4, outages: 4 };
    verify("clones", &bounds, Clones { bounds, mistake: None });
}

#[test]
fn a_member_that_forgets_its_verdicts_is_found() {
    refute(Clones { bounds: SMALL, mistake: Some(Mistake::ForgetVerdicts) }, STAYS_REFUSED);
}

#[test]
fn a_member_that_judges_ids_in_place_of_processes_is_found() {
    refute(Clones { bounds: SMALL, mistake: Some(Mistake::JudgeIds) }, CLONE_REFUSED);
    refute(Clones { bounds: SMALL, mistake: Some(Mistake::JudgeIds) }, ORIGINAL_ADMITTED);
}

#[test]
fn a_member_that_believes_each_caller_is_found() {
    refute(Clones { bounds: SMALL, mistake: Some(Mistake::BelieveCallers) }, STOPS_NOBODY);
}
