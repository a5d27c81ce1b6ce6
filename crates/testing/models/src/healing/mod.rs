//! The healing of a member with a damaged database (`crates/core/raft/src/healing`, decision 19).
//!
//! The model follows one member's name. Its machine may stop and be damaged, and an operator may start a
//! copy of that machine at another address, with a torn database or with none. The other voters keep a quorum, and
//! change the membership in one step. A node's own copy of the membership may lag.

mod steps;
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use keystead_raft::LastEntry;
use stateright::{Model, Property};

/// The positions in `State::machines`, which are also the machines' addresses.
const ORIGINAL: usize = 0;
const COPY: usize = 1;

const ORIGINAL_STAYS: &str =
    "a copy evicts only an original that was silent for cluster.heal_after";
const STAYS_REFUSED: &str = "a copy that was refused beside its original removes no member";
const VOTE_RETURNS: &str = "once all is calm, a running node has the name's vote";
const OLD_IDS_LEAVE: &str =
    "once all is calm, the name has a member, and none of its members is dead";
const KEEPS_VOTE: &str = "healing neither takes a vote from a member nor gives it one";
const KEEPS_LAST_COPY: &str = "no node sets aside a log entry that the cluster lacks";

type Id = u8;

#[derive(Debug, Clone, Copy)]
struct Bounds {
    /// How often the original's database is damaged.
    damages: u8,
    /// How often any machine stops.
    stops: u8,
    has_copy: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mistake {
    /// The logic of release 0.6.0. No member checks the caller's address, a refusal is forgotten, and a new
    /// id asks for the role in its settings.
    Release060,
    /// A copy does not store that it was refused.
    ForgetRefusal,
    /// A new id chooses its role before it has received the membership.
    ChooseRoleEarly,
    /// A copy chooses its next step without a barrier, so its membership may be old.
    SkipBarrier,
    /// A copy looks only at its own former ids, and not at an id that the original has got since.
    IgnoreNamesakes,
    /// A member that has lost the note of its last entry counts as one that has noted nothing.
    TrustLostNote,
    /// A directory without a database counts as the original if no member refuses it at its start.
    TrustMissingRefusal,
}

struct Healing {
    bounds: Bounds,
    mistake: Option<Mistake>,
}

/// The members that have the name.
type Membership = BTreeMap<Id, Member>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Member {
    is_voter: bool,
    address: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    /// The setting `cluster.learner` of both machines.
    is_configured_as_learner: bool,
    machines: Vec<Machine>,
    membership: Membership,
    removed: BTreeSet<Id>,
    /// The ids that the other members have found silent for `cluster.heal_after`.
    dead: BTreeSet<Id>,
    next_id: Id,
    damages: u8,
    stops: u8,
    past: Past,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Machine {
    id: Id,
    runs: bool,
    damage: Option<Damage>,
    /// The file `former-ids`.
    former_ids: BTreeMap<Id, IdEnd>,
    /// The membership as far as this node has received it.
    membership: Membership,
    /// The ids that this process has found silent for `cluster.heal_after`.
    dead: BTreeSet<Id>,
    /// Whether this process has stopped asking for a place.
    has_enrolled: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Damage {
    /// Whether the database has an entry that the others have lost in a rollback.
    has_last_copy: bool,
    has_lost_note: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum IdEnd {
    Replaced,
    Moved,
    Clone,
}

/// What has happened. Only the properties read this.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Past {
    /// Whether the settings or an operator have given the name a vote.
    has_vote: bool,
    /// Whether `cluster.heal_after` has passed since the original last answered.
    is_original_dead: bool,
    /// Whether the copy has asked for a confirmation while the original ran as that member.
    was_copy_refused: bool,
    has_evicted_original: bool,
    has_evicted_early: bool,
    has_lost_last_copy: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Stop(usize),
    Start(usize),
    /// The original restarts with a damaged database.
    Damage(Damage),
    CopyMachine,
    CopyMachineWithoutDatabase,
    /// An operator runs `cluster promote` for the original.
    Promote,
    /// `cluster.heal_after` passes.
    Wait,
    AskForConfirmation(usize),
    ReceiveMembership(usize),
    /// The machine takes one step towards its place.
    Enrol(usize),
}

impl Damage {
    const TORN: Self = Self { has_last_copy: false, has_lost_note: false };

    fn last_entry(self) -> LastEntry {
        match self {
            Self { has_lost_note: true, .. } => LastEntry::NotNamed,
            Self { has_last_copy: true, .. } => LastEntry::Unknown,
            _ => LastEntry::Known,
        }
    }
}

impl Machine {
    /// Whether the machine runs as a node, and so answers calls for its id.
    fn answers(&self) -> bool {
        self.runs && self.damage.is_none()
    }
}

impl State {
    fn answers(&self, id: Id) -> bool {
        self.machines.iter().any(|machine| machine.id == id && machine.answers())
    }

    /// Whether the copy is the member by now, and the original has enrolled beside it under this id.
    /// Two machines with one name need an operator.
    fn is_stranger(&self, id: Id) -> bool {
        self.machines.get(COPY).is_some_and(|copy| {
            self.membership.contains_key(&copy.id) && !copy.former_ids.contains_key(&id)
        })
    }

    fn votes(&self) -> usize {
        self.membership.values().filter(|member| member.is_voter).count()
    }
}

impl Model for Healing {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let first_state = |is_configured_as_learner: bool| {
            let is_voter = !is_configured_as_learner;
            let membership = Membership::from([(0, Member { is_voter, address: ORIGINAL })]);
            let original = Machine {
                id: 0,
                runs: true,
                damage: None,
                former_ids: BTreeMap::new(),
                membership: membership.clone(),
                dead: BTreeSet::new(),
                has_enrolled: true,
            };
            State {
                is_configured_as_learner,
                machines: vec![original],
                membership,
                removed: BTreeSet::new(),
                dead: BTreeSet::new(),
                next_id: 1,
                damages: 0,
                stops: 0,
                past: Past { has_vote: is_voter, ..Past::default() },
            }
        };
        vec![first_state(false), first_state(true)]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (at, machine) in state.machines.iter().enumerate() {
            if !machine.runs {
                actions.push(Action::Start(at));
                continue;
            }
            if state.stops < self.bounds.stops {
                actions.push(Action::Stop(at));
            }
            if machine.damage.is_some() {
                actions.push(Action::AskForConfirmation(at));
            } else {
                actions.extend([Action::ReceiveMembership(at), Action::Enrol(at)]);
            }
        }
        actions.push(Action::Wait);
        let original = &state.machines[ORIGINAL];
        if original.damage.is_some() || !state.membership.contains_key(&original.id) {
            return;
        }
        if state.damages < self.bounds.damages {
            let kinds = [(false, false), (true, false), (true, true)];
            let damage = |(has_last_copy, has_lost_note)| Damage { has_last_copy, has_lost_note };
            actions.extend(kinds.map(damage).map(Action::Damage));
        }
        if self.bounds.has_copy && state.machines.len() == 1 {
            actions.extend([Action::CopyMachine, Action::CopyMachineWithoutDatabase]);
        }
        if !state.past.has_vote && original.answers() {
            actions.push(Action::Promote);
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        self.take(&mut next, action);
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(ORIGINAL_STAYS, |_, state: &State| !state.past.has_evicted_early),
            Property::always(STAYS_REFUSED, |_, state: &State| {
                !(state.past.was_copy_refused && state.past.has_evicted_original)
            }),
            Property::always(KEEPS_VOTE, |_, state: &State| {
                state.votes() == usize::from(state.past.has_vote)
            }),
            Property::always(KEEPS_LAST_COPY, |_, state: &State| !state.past.has_lost_last_copy),
            Property::always(VOTE_RETURNS, |model: &Self, state: &State| {
                model.after_calm(state).is_none_or(|calm| {
                    let votes = |(id, member): (&Id, &Member)| member.is_voter && calm.answers(*id);
                    calm.membership.iter().any(votes) == calm.past.has_vote
                })
            }),
            Property::always(OLD_IDS_LEAVE, |model: &Self, state: &State| {
                model.after_calm(state).is_none_or(|calm| {
                    let may_stay = |id: &Id| calm.answers(*id) || calm.is_stranger(*id);
                    !calm.membership.is_empty() && calm.membership.keys().all(may_stay)
                })
            }),
            Property::sometimes("a promoted learner heals", |_, state: &State| {
                let is_healed = |(id, member): (&Id, &Member)| *id > 0 && member.is_voter;
                state.is_configured_as_learner && state.membership.iter().any(is_healed)
            }),
            Property::sometimes("a learner heals", |_, state: &State| {
                !state.past.has_vote && state.removed.contains(&0)
            }),
        ];
        if self.bounds.has_copy {
            properties.extend([
                Property::sometimes("a copy is refused", |_, state: &State| {
                    state.past.was_copy_refused && state.past.is_original_dead
                }),
                Property::sometimes("a copy replaces a dead original", |_, state: &State| {
                    state.past.has_evicted_original
                }),
                Property::sometimes("a healed copy leaves again", |_, state: &State| {
                    let has_left = |copy: &Machine| copy.id > 0 && state.removed.contains(&copy.id);
                    state.machines.get(COPY).is_some_and(has_left) && state.answers(0)
                }),
            ]);
        }
        properties
    }
}
