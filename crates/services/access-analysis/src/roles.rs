//! Who may assume which role, directly or through other roles.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use keystead_auth::certificate_session::SERVICE_PRINCIPAL;
use keystead_auth::role_session::{SET_SOURCE_IDENTITY_ACTION, TAG_SESSION_ACTION};
use keystead_policy::symbolic::Formula;
use keystead_policy::{Action, Caller, NamedPrincipal, action};
use keystead_review_api::{PrincipalKind, RolePath};
use keystead_state_machine::Role;
use keystead_types::{Principal, RoleId};

use crate::actor::{Actor, Callers};
use crate::call::Target;
use crate::domains::WEB_IDENTITY_ACTION;
use crate::requests::Requests;
use crate::world::{OutOfTime, World};

const ASSUME_ROLE_ACTION: Action = action!("sts:AssumeRole");

/// A role that a principal can assume, and how.
pub struct Reached {
    pub role: Arc<Role>,
    pub path: RolePath,
}

/// An actor that may assume a certain role directly.
pub(crate) struct Hop {
    pub from: Rc<Actor>,
    pub conditions: Vec<String>,
}

/// Finds the hops to each role when they are first needed.
pub(crate) struct RoleGraph<'a> {
    world: World<'a>,
    /// Those whom a trust policy admits by naming their account.
    delegates: OnceCell<Vec<Rc<Actor>>>,
    /// Has each actor once, so that its address identifies it.
    actors: RefCell<HashMap<String, Rc<Actor>>>,
    hops: RefCell<HashMap<RoleId, Rc<[Hop]>>>,
}

impl<'a> RoleGraph<'a> {
    pub fn new(world: World<'a>) -> Self {
        let (delegates, actors, hops) = Default::default();
        Self { world, delegates, actors, hops }
    }

    /// Returns one path for each principal: a shortest one without conditions, or else a shortest.
    pub fn paths_to(&self, role: &'a Arc<Role>) -> Result<Vec<RolePath>, OutOfTime> {
        let (mut paths, mut listed) = (Vec::new(), HashSet::from([role.arn().to_string()]));
        for takes_conditions in [false, true] {
            let (mut queue, mut seen) =
                (VecDeque::from([(role, RolePath::default())]), BTreeSet::new());
            let mut has_skipped = false;
            while let Some((role, rest)) = queue.pop_front() {
                for Hop { from, conditions } in self.hops_to(role)?.iter() {
                    if !takes_conditions && !conditions.is_empty() {
                        has_skipped = true;
                    } else if seen.insert(Rc::as_ptr(from)) {
                        let path = RolePath {
                            principal: from.name.clone(),
                            roles: [&[role.arn().to_string()][..], &rest.roles].concat(),
                            conditions: [&conditions[..], &rest.conditions].concat(),
                        };
                        queue
                            .extend(from.visible_role(self.world).map(|role| (role, path.clone())));
                        paths.extend(listed.insert(from.name.clone()).then_some(path));
                    }
                }
            }
            if !has_skipped {
                break;
            }
        }
        Ok(paths)
    }

    /// Returns the roles that an actor can assume. Paths without conditions go first.
    pub fn reached_by(&self, actor: &Actor) -> Result<Vec<Reached>, OutOfTime> {
        let own = actor.visible_role(self.world).filter(|_| actor.kind == PrincipalKind::Role);
        let mut left = Vec::from_iter(self.world.roles().filter(|role| Some(*role) != own));
        let start = RolePath { principal: actor.name.clone(), ..RolePath::default() };
        let (mut from, mut path, mut reached) = (actor.clone(), start, Vec::new());
        let (mut queues, mut queued) = ([VecDeque::new(), VecDeque::new()], HashSet::new());
        loop {
            self.world.check_time()?;
            for role in &left {
                if queued.contains(&(role.id, false)) {
                    continue;
                }
                let Some(conditions) = self.conditions_of_any_session(&from, role) else {
                    continue;
                };
                let mut path = path.clone();
                path.roles.push(role.arn().to_string());
                path.conditions.extend(conditions);
                let has_conditions = !path.conditions.is_empty();
                if queued.insert((role.id, has_conditions)) {
                    queues[usize::from(has_conditions)]
                        .push_back(Reached { role: Arc::clone(role), path });
                }
            }
            let mut next = std::iter::from_fn(|| queues.iter_mut().find_map(VecDeque::pop_front));
            let Some(next) = next.find(|it| left.iter().any(|role| role.id == it.role.id)) else {
                return Ok(reached);
            };
            left.retain(|role| role.id != next.role.id);
            (from, path) = (Actor::role(&next.role), next.path.clone());
            reached.push(next);
        }
    }

    pub fn hops_to(&self, role: &Arc<Role>) -> Result<Rc<[Hop]>, OutOfTime> {
        self.world.check_time()?;
        if let Some(known) = self.hops.borrow().get(&role.id) {
            return Ok(known.clone());
        }
        let (mut hops, mut seen) = (Vec::new(), HashSet::new());
        for from in self.candidates(role) {
            self.world.check_time()?;
            let conditions = seen.insert(from.name.clone()).then(|| self.conditions(&from, role));
            hops.extend(conditions.flatten().map(|conditions| Hop { from, conditions }));
        }
        Ok(self.hops.borrow_mut().entry(role.id).or_insert(hops.into()).clone())
    }

    /// Returns the actors that a trust policy could admit.
    fn candidates(&self, role: &Role) -> Vec<Rc<Actor>> {
        let (world, trust) = (self.world, &role.trust_policy.document);
        let external = |caller: Caller| {
            let name = caller.name().to_owned();
            self.shared(Actor::new(name, PrincipalKind::Service, Callers::External(caller)))
        };
        let mut found = Vec::new();
        for named in trust.principals() {
            match named {
                NamedPrincipal::Wildcard => {
                    found.extend(world.own_actors().map(|it| self.shared(it)))
                }
                NamedPrincipal::Account(id) => {
                    let is_member =
                        |it: &&Rc<Actor>| it.principal().map(Principal::account) == Some(*id);
                    found.extend(self.delegates().iter().filter(is_member).cloned());
                }
                NamedPrincipal::Federated(name) => {
                    found.push(external(Caller::federated_provider(name)))
                }
                NamedPrincipal::Service(name) if name == SERVICE_PRINCIPAL => {
                    found.push(external(Caller::service(name)));
                }
                _ => {}
            }
        }
        let named = world.named_actors(&[trust], std::iter::empty());
        found.extend(named.into_iter().map(|actor| self.shared(actor)));
        found
    }

    fn delegates(&self) -> &[Rc<Actor>] {
        self.delegates.get_or_init(|| {
            let may_assume = |it: &Actor| it.has_statement_for(ASSUME_ROLE_ACTION, self.world);
            self.world.own_actors().filter(may_assume).map(|actor| self.shared(actor)).collect()
        })
    }

    /// The members of an account are not shared, because each policy has its own exceptions.
    fn shared(&self, actor: Actor) -> Rc<Actor> {
        match actor.is_account() {
            true => actor.into(),
            false => {
                self.actors.borrow_mut().entry(actor.name.clone()).or_insert(actor.into()).clone()
            }
        }
    }

    fn conditions_of_any_session(&self, from: &Actor, role: &Arc<Role>) -> Option<Vec<String>> {
        self.conditions(from, role).or_else(|| {
            let named = self.world.named_sessions(from, role.trust_policy.document.principals());
            named.iter().find_map(|session| {
                let name = format!("if the session is {}", session.name);
                Some([vec![name], self.conditions(session, role)?].concat())
            })
        })
    }

    /// Returns `None` if the actor can never assume the role.
    fn conditions(&self, from: &Actor, role: &Arc<Role>) -> Option<Vec<String>> {
        if matches!(from.principal(), Some(Principal::Root(_) | Principal::Federated { .. })) {
            return None;
        }
        let (requests, action) =
            (Requests::new(self.world, from, Target::Role(role)), action_of(from));
        let formula = requests.formula(action);
        if formula == Formula::ALWAYS || formula == Formula::NEVER {
            return (formula == Formula::ALWAYS).then(Vec::new);
        }
        let needs = |key, action| !Formula::is_present(key) | requests.formula(action);
        let possible = needs("aws:TagKeys", TAG_SESSION_ACTION)
            & needs("sts:SourceIdentity", SET_SOURCE_IDENTITY_ACTION);
        requests.conditions(action, &formula, &possible)
    }
}

/// Returns the action with which an actor assumes roles.
pub(crate) fn action_of(actor: &Actor) -> Action {
    match &actor.callers {
        Callers::External(caller) if caller.name() != SERVICE_PRINCIPAL => WEB_IDENTITY_ACTION,
        _ => ASSUME_ROLE_ACTION,
    }
}
