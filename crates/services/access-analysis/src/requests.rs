//! All requests of one actor for one resource, and which of them the policies allow.

use keystead_policy::symbolic::{
    Assignment, Failure, Formula, Space, Unknowns, allowed_requests, find_request,
};
use keystead_policy::{Action, DecidedBy, Grant, Policies, PolicySource, Query, Verdict, decide};
use keystead_types::Principal;

use crate::actor::{ANY_NAME, Actor, Callers};
use crate::call::{Call, Given, OwnPolicies, Target, Who};
use crate::world::World;

/// In formulas, these keys are present if a policy that the analysis cannot see lacks an Allow.
pub(crate) const IDENTITY_LACKS: &str = "its own policies do not allow it";
pub(crate) const SESSION_LACKS: &str = "its session policy does not allow it";

const MAX_SOURCES: usize = 8;
const MAX_SOURCE_BYTES: usize = 400;

#[derive(Clone, Copy)]
pub(crate) struct Requests<'a> {
    pub world: World<'a>,
    pub actor: &'a Actor,
    pub target: Target<'a>,
    pub given: &'a Given,
    pub supposing: Supposing,
    /// Replaces the stored grants.
    pub grants: Option<&'a [Grant<'a>]>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Supposing {
    /// Hidden identity policies and session policies allow all.
    Nothing,
    /// They may also lack an Allow, which matters to some statements and grants only.
    AnyHiddenPolicies,
    RewrittenPolicies,
    /// Like `AnyHiddenPolicies`, and the key can have any tags and aliases.
    AnyFuture,
}

#[derive(Clone, PartialEq)]
pub(crate) struct Permission {
    pub formula: Formula,
    pub allowed_by: Vec<String>,
}

impl<'a> Requests<'a> {
    pub fn new(world: World<'a>, actor: &'a Actor, target: Target<'a>) -> Self {
        Self {
            world,
            actor,
            target,
            given: Given::NOTHING,
            supposing: Supposing::Nothing,
            grants: None,
        }
    }

    pub fn supposing(self, supposing: Supposing) -> Self {
        Self { supposing, ..self }
    }

    pub fn formula(self, action: Action) -> Formula {
        Formula::any(self.formulas(&[action]))
    }

    pub fn formulas(self, actions: &[Action]) -> Vec<Formula> {
        self.translate(actions, false).into_iter().map(|one| one.formula).collect()
    }

    pub fn permissions(self, actions: &[Action]) -> Vec<Permission> {
        self.translate(actions, true)
    }

    fn translate(self, actions: &[Action], names_sources: bool) -> Vec<Permission> {
        let of = |who| {
            self.call_by(who).ask(self.world, self.target, actions, |action, query, policies| {
                let grants = self.grants.unwrap_or(policies.grants);
                self.permission(action, query, &Policies { grants, ..*policies }, names_sources)
            })
        };
        let mut permissions = of(self.unnamed_caller());
        // Policies treat the root unlike the other members of its account. It cannot assume a role.
        if let (Callers::Members(account, _), Target::Key(_)) = (&self.actor.callers, self.target) {
            let of_root = of(Who::Principal(Principal::Root(*account)));
            let is_root = Formula::equals("aws:PrincipalType", &["Account"]);
            for (member, root) in permissions.iter_mut().zip(of_root) {
                if member.formula != root.formula {
                    let of_members = !is_root.clone() & member.formula.clone();
                    let formula = (is_root.clone() & root.formula) | of_members;
                    *member = Permission { formula, ..root };
                }
            }
        }
        permissions
    }

    /// Returns a caller that policies name only if they name all callers of the actor.
    pub fn unnamed_caller(self) -> Who {
        match &self.actor.callers {
            Callers::One(principal) | Callers::AnySession(principal) => {
                Who::Principal(principal.clone())
            }
            Callers::Members(account, _) => {
                let (name, id) = (ANY_NAME.into(), ANY_NAME.into());
                Who::Principal(Principal::User { account: *account, name, id })
            }
            Callers::External(caller) => Who::External(caller.clone()),
        }
    }

    pub fn call_by(self, who: Who) -> Call {
        let own_policies = match self.supposing {
            _ if self.actor.is_hidden => OwnPolicies::Assumed(true),
            Supposing::RewrittenPolicies => OwnPolicies::Rewritten,
            _ => OwnPolicies::Stored,
        };
        Call { who, values: self.given.clone(), own_policies, session_allows: true }
    }

    fn permission(
        self,
        action: Action,
        query: &Query<'_>,
        policies: &Policies<'_>,
        names_sources: bool,
    ) -> Permission {
        let is_open = |key: &str| self.domain(action, key).is_some();
        let unless = |key| if is_open(key) { !Formula::is_present(key) } else { Formula::ALWAYS };
        let (identity_allows, session_allows) = (unless(IDENTITY_LACKS), unless(SESSION_LACKS));
        let unknown_in = |key: &str| self.sessions_without_claim(action, key);
        let unknowns = Unknowns {
            is_open: &is_open,
            unknown_in: &unknown_in,
            identity_allows,
            session_allows,
        };
        let allowed = allowed_requests(query, policies, &unknowns);
        if !names_sources || allowed.requests == Formula::NEVER {
            return Permission { formula: allowed.requests, allowed_by: Vec::new() };
        }
        let applies_always = |by| allowed.by.iter().all(|it| it.0 != by || it.1 == Formula::ALWAYS);
        let sources: Vec<_> =
            match (allowed.requests == Formula::ALWAYS).then(|| decide(query, policies)) {
                Some(Verdict::Allow { by, also_by })
                    if applies_always(by) && also_by.is_none_or(applies_always) =>
                {
                    [by].into_iter().chain(also_by).collect()
                }
                _ => allowed.by.iter().map(|(by, _)| *by).collect(),
            };
        Permission { allowed_by: self.describe(sources), formula: allowed.requests }
    }

    fn describe(self, mut sources: Vec<DecidedBy<'_>>) -> Vec<String> {
        sources.retain(|by| match by {
            DecidedBy::Grant(_) => true,
            DecidedBy::Statement(statement) if statement.source != PolicySource::Identity => true,
            _ => !self.actor.is_hidden,
        });
        let more = sources.len().checked_sub(MAX_SOURCES).filter(|more| *more > 0);
        let names = sources.iter().take(MAX_SOURCES).map(|by| {
            let name = by.to_string();
            name[..name.floor_char_boundary(MAX_SOURCE_BYTES)].to_owned()
        });
        names.chain(more.map(|more| format!("{more} more"))).collect()
    }

    /// Returns what `confirm` makes of a request that satisfies a formula.
    pub fn find<T>(
        self,
        action: Action,
        formula: &Formula,
        confirm: &dyn Fn(&Assignment) -> Option<T>,
    ) -> Result<T, Failure> {
        if *formula == Formula::NEVER {
            return Err(Failure::Impossible);
        }
        self.world.check_time().map_err(|_| Failure::Undecided)?;
        let usual = self.usual_call().context(self.world, self.target, action);
        let space = Space { usual: &usual, domain: &|key| self.domain(action, key) };
        find_request(&(formula.clone() & self.constraints(action, formula)), space, confirm)
    }

    /// Returns `false` only with a proof.
    pub fn may_satisfy(self, action: Action, formula: &Formula) -> bool {
        *formula == Formula::ALWAYS
            || self.find(action, formula, &|_| Some(())) != Err(Failure::Impossible)
    }

    /// Returns the conditions of a formula among the `possible` requests, or `None` if it never holds.
    pub fn conditions(
        self,
        action: Action,
        formula: &Formula,
        possible: &Formula,
    ) -> Option<Vec<String>> {
        let may_be = |formula: Formula| self.may_satisfy(action, &(formula & possible.clone()));
        may_be(formula.clone())
            .then(|| if may_be(!formula.clone()) { formula.sentences() } else { Vec::new() })
    }
}
