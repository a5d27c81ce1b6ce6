//! One simulated request, which goes through the code that authorises real ones.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use keystead_auth::authorisation_query::Requester;
use keystead_auth::conditions::{ConditionInputs, RequestSource, Simulation};
use keystead_auth::resource::{RequestedName, ResolvedTarget, Resource};
use keystead_policy::{
    Action, Caller, Context, Document, Kind, NamedDocument, Policies, Query, decide,
    decision_step_bound,
};
use keystead_state_machine::{Key, Role};
use keystead_types::{AccountId, Principal};

use crate::key_actions::key_resource;
use crate::world::World;

static ALLOW_ALL: LazyLock<Document> = LazyLock::new(|| Document::allow_all(Kind::Identity));
static ALLOW_NOTHING: LazyLock<Document> =
    LazyLock::new(|| Document::allow_nothing(Kind::Identity));

/// The values that a question gives to all requests.
#[derive(Clone, Default)]
pub struct Given {
    pub conditions: Vec<(String, Vec<String>)>,
    pub encryption_context: BTreeMap<String, String>,
}

impl Given {
    pub const NOTHING: &Self =
        &Self { conditions: Vec::new(), encryption_context: BTreeMap::new() };

    /// Takes a condition key in lower case.
    pub(crate) fn has(&self, key: &str) -> bool {
        match key.strip_prefix("kms:encryptioncontext:") {
            Some(name) => self.encryption_context.keys().any(|it| it.to_lowercase() == name),
            None => self.conditions.iter().any(|(it, _)| it.to_lowercase() == key),
        }
    }

    pub(crate) fn set(&mut self, key: &str, value: impl ToString) {
        self.conditions.push((key.to_owned(), vec![value.to_string()]));
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Target<'a> {
    Key(&'a Arc<Key>),
    Role(&'a Arc<Role>),
    /// Any entity of an account's IAM. A formula tells which ARNs it may have.
    Iam(AccountId),
}

impl<'a> Target<'a> {
    pub fn key(self) -> Option<&'a Key> {
        if let Self::Key(key) = self { Some(key.as_ref()) } else { None }
    }
}

#[derive(Clone)]
pub(crate) enum Who {
    Principal(Principal),
    External(Caller),
}

/// The caller's own policies.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum OwnPolicies {
    Stored,
    /// Allows all within the stored permissions boundary.
    Rewritten,
    /// Stands for hidden policies, which allow all or nothing.
    Assumed(bool),
}

#[derive(Clone)]
pub(crate) struct Call {
    pub who: Who,
    pub values: Given,
    pub own_policies: OwnPolicies,
    pub session_allows: bool,
}

impl Call {
    pub fn is_allowed(&self, world: World<'_>, target: Target<'_>, action: Action) -> bool {
        let allows = |_: Action, query: &Query<'_>, policies: &Policies<'_>| {
            decision_step_bound(query, policies).is_some() && decide(query, policies).is_allow()
        };
        self.ask(world, target, &[action], allows) == [true]
    }

    /// Calls `answer` with each action and its query.
    pub fn ask<T>(
        &self,
        world: World<'_>,
        target: Target<'_>,
        actions: &[Action],
        mut answer: impl FnMut(Action, &Query<'_>, &Policies<'_>) -> T,
    ) -> Vec<T> {
        let [all, nothing] =
            [&*ALLOW_ALL, &*ALLOW_NOTHING].map(|document| [NamedDocument { name: "", document }]);
        let simulation = self.simulation(world);
        let requester = self.requester(world, &simulation);
        let answers = actions.iter().filter_map(|&action| {
            requester.with_query(&self.resource(world, target, action), |found| {
                let stored = found.policies;
                let (identity, boundary): (&[_], _) = match self.own_policies {
                    OwnPolicies::Stored => (stored.identity, stored.boundary),
                    OwnPolicies::Rewritten => (&all, stored.boundary),
                    OwnPolicies::Assumed(allows) => (if allows { &all } else { &nothing }, None),
                };
                let session: &[_] = if self.session_allows { &[] } else { &nothing };
                answer(action, &found.query, &Policies { identity, boundary, session, ..stored })
            })
        });
        answers.collect()
    }

    pub fn context(&self, world: World<'_>, target: Target<'_>, action: Action) -> Context {
        let (simulation, resource) = (self.simulation(world), self.resource(world, target, action));
        self.requester(world, &simulation).condition_context.context_for(&resource)
    }

    fn simulation(&self, world: World<'_>) -> Simulation {
        let mut overrides = Vec::new();
        if let (Who::Principal(principal), OwnPolicies::Assumed(_)) = (&self.who, self.own_policies)
        {
            let hidden = world.view.principal_tags(principal);
            overrides
                .extend(hidden.map(|(key, _)| (format!("aws:PrincipalTag/{key}"), Vec::new())));
        }
        overrides.extend_from_slice(&self.values.conditions);
        Simulation { time: world.now, overrides }
    }

    fn requester<'a>(&'a self, world: World<'a>, simulation: &'a Simulation) -> Requester<'a> {
        let (World { view, region, .. }, source) = (world, RequestSource::Simulation(simulation));
        let inputs = ConditionInputs { view, region, principal: None, session: None, source };
        match &self.who {
            Who::Principal(principal) => Requester::new(principal, inputs),
            Who::External(caller) => Requester::external(caller.clone(), inputs),
        }
    }

    fn resource(&self, world: World<'_>, target: Target<'_>, action: Action) -> Resource<'_> {
        let mut resource = match target {
            Target::Key(key) => key_resource(world.region, action, key),
            Target::Role(role) => Resource {
                requested_name: RequestedName::Role(role.arn().to_string()),
                resolved_target: ResolvedTarget::Role(role.clone()),
                ..Resource::whole_account(action, role.account)
            },
            Target::Iam(account) => Resource::whole_account(action, account),
        };
        resource.condition_values.set_encryption_context(&self.values.encryption_context);
        resource
    }
}
