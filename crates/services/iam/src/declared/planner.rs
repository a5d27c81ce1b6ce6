//! Finds the differences between the current state and the declared state.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::str::FromStr;

use keystead_admin_api::proto::{self, DeclaredAccount, DeclaredState, StepKind};
use keystead_api::query::Fault;
use keystead_state_machine::View;
use keystead_types::{AccountId, IamArn, IamPath, IamResource, PolicyName};

use super::requests;
use super::step::{Entity, EntityKind, Step};
use crate::iam::OperatorRequest;

/// Collects steps and problems, one account after the other.
pub(super) struct Planner<'v> {
    pub(super) view: &'v View,
    /// Whether to delete entities that exist in a declared account but are not declared themselves.
    pub(super) prune: bool,
    steps: Vec<Step>,
    problems: Vec<String>,
}

pub(super) struct AccountPlanner<'p, 'v, 'w> {
    planner: &'p mut Planner<'v>,
    pub(super) view: &'v View,
    pub(super) account: AccountId,
    pub(super) desired: &'w DeclaredAccount,
}

impl<'v> Planner<'v> {
    pub(super) fn new(view: &'v View, prune: bool) -> Self {
        Self { view, prune, steps: Vec::new(), problems: Vec::new() }
    }

    /// Returns the steps or the problems found. The dry run may still reorder the steps.
    pub(super) fn plan(mut self, desired: &DeclaredState) -> Result<Vec<Step>, Vec<String>> {
        let mut seen = BTreeSet::new();
        for declared in &desired.accounts {
            let Ok(account) = declared.id.parse::<AccountId>() else {
                self.problems.push(format!("account {:?}: it is no account id", declared.id));
                continue;
            };
            if !seen.insert(account) {
                self.problems.push(format!("account {account}: it is declared twice"));
                continue;
            }
            match self.view.account(account) {
                None => self.steps.push(Step::create_account(account)),
                Some(known) => {
                    if let Some(service) = &known.service {
                        let problem = format!("account {account}: it is that of {service}");
                        self.problems.push(problem);
                        continue;
                    }
                }
            }
            let view = self.view;
            AccountPlanner { planner: &mut self, view, account, desired: declared }.plan();
        }
        if self.problems.is_empty() { Ok(self.steps) } else { Err(self.problems) }
    }
}

impl AccountPlanner<'_, '_, '_> {
    fn plan(&mut self) {
        let desired = self.desired;
        self.reject_duplicates(
            EntityKind::Policy,
            desired.policies.iter().map(|policy| &policy.name),
        );
        self.reject_duplicates(EntityKind::Group, desired.groups.iter().map(|group| &group.name));
        self.reject_duplicates(EntityKind::User, desired.users.iter().map(|user| &user.name));
        self.reject_duplicates(EntityKind::Role, desired.roles.iter().map(|role| &role.name));
        let urls = desired.providers.iter().map(|provider| &provider.url);
        self.reject_duplicates(EntityKind::OidcProvider, urls);
        desired.providers.iter().for_each(|provider| self.plan_provider(provider));
        desired.policies.iter().for_each(|policy| self.plan_policy(policy));
        desired.groups.iter().for_each(|group| self.plan_group(group));
        desired.users.iter().for_each(|user| self.plan_user(user));
        desired.roles.iter().for_each(|role| self.plan_role(role));
        if self.planner.prune {
            self.prune();
        }
    }

    fn reject_duplicates<'n>(&mut self, kind: EntityKind, names: impl Iterator<Item = &'n String>) {
        let mut seen = BTreeSet::new();
        for name in names {
            if !seen.insert(name.to_ascii_lowercase()) {
                self.report_problem(&Entity::new(kind, name), "it is declared twice");
            }
        }
    }

    pub(super) fn report_problem(&mut self, entity: &Entity, what: impl Display) {
        self.planner.problems.push(format!("account {}, {entity}: {what}", self.account));
    }

    pub(super) fn ok_or_report<T>(
        &mut self,
        entity: &Entity,
        checked: Result<T, Fault>,
    ) -> Option<T> {
        checked.map_err(|fault| self.report_problem(entity, fault.message())).ok()
    }

    /// Parses the entity's name, and records a problem if the name is invalid.
    pub(super) fn parse_name<T: FromStr>(&mut self, entity: &Entity) -> Option<T> {
        let name = entity.name.parse().ok();
        if name.is_none() {
            self.report_problem(entity, format_args!("it cannot be the name of a {}", entity.kind));
        }
        name
    }

    /// Parses a declared path. An empty path means `/`.
    pub(super) fn parse_path(&mut self, entity: &Entity, path: &str) -> Option<IamPath> {
        if path.is_empty() {
            return Some(IamPath::default());
        }
        let parsed = path.parse().ok();
        if parsed.is_none() {
            self.report_problem(entity, format_args!("{path:?} is no path, which is like /staff/"));
        }
        parsed
    }

    /// Records a problem if an immutable attribute differs from its declared value.
    pub(super) fn reject_immutable_change(
        &mut self,
        entity: &Entity,
        what: &str,
        current: &str,
        desired: &str,
    ) {
        if current != desired {
            let problem = format!(
                "its {what} is {current:?} and never changes; declare it so, not as {desired:?}, or \
                 delete the {} first",
                entity.kind
            );
            self.report_problem(entity, problem);
        }
    }

    pub(super) fn push(&mut self, step: Step) {
        self.planner.steps.push(step);
    }

    pub(super) fn create_step(
        &self,
        entity: &Entity,
        request: impl OperatorRequest + 'static,
    ) -> Step {
        Step::new(StepKind::Create, self.account, entity, Box::new(request))
    }

    pub(super) fn change_step(&self, entity: &Entity, request: Box<dyn OperatorRequest>) -> Step {
        Step::new(StepKind::Change, self.account, entity, request)
    }

    /// Returns a step that deletes an entity, or that removes something which blocks the deletion.
    pub(super) fn delete_step(&self, entity: &Entity, request: Box<dyn OperatorRequest>) -> Step {
        Step::new(StepKind::Delete, self.account, entity, request)
    }

    /// Returns a managed policy's ARN. Records a problem if the policy will not exist afterwards.
    pub(super) fn policy_arn(&mut self, entity: &Entity, name: &str) -> Option<String> {
        if name.parse::<IamArn>().is_ok_and(|arn| arn.account == AccountId::AWS) {
            let found = name.parse().ok().and_then(|arn| self.view.managed_policy_by_arn(&arn));
            if found.is_none_or(|policy| policy.arn().to_string() != name) {
                self.report_problem(
                    entity,
                    format_args!("AWS's managed policy {name} does not exist here"),
                );
            }
            return Some(name.to_owned());
        }
        let Ok(parsed) = name.parse::<PolicyName>() else {
            let what = "is no name of a managed policy; only AWS's own are named by ARN";
            self.report_problem(entity, format_args!("{name:?} {what}"));
            return None;
        };
        let resource = IamResource::Policy(parsed.clone());
        if let Some(declared) = self.desired.policies.iter().find(|policy| policy.name == name) {
            // An invalid path is reported when the policy itself is planned.
            let path = declared.path.parse().unwrap_or_default();
            return Some(IamArn { account: self.account, path, resource }.to_string());
        }
        let found = self.view.managed_policy_named(self.account, &parsed);
        let arn = found.filter(|policy| policy.name == parsed).map(|policy| policy.arn());
        self.check_undeclared_reference(entity, EntityKind::Policy, name, arn.is_some());
        arn.map(|arn| arn.to_string())
    }

    /// Checks a reference from `entity` to the undeclared entity `name`. Records a problem if
    /// `name` does not exist or would be pruned.
    pub(super) fn check_undeclared_reference(
        &mut self,
        entity: &Entity,
        kind: EntityKind,
        name: &str,
        exists: bool,
    ) {
        if !exists {
            self.report_problem(
                entity,
                format_args!("there is no {kind} {name}, nor is one declared"),
            );
        } else if self.planner.prune {
            let what = "is not declared, so that pruning would delete it";
            self.report_problem(entity, format_args!("{kind} {name}, which it has, {what}"));
        }
    }

    /// Plans the changes to an entity's tags. `arn` is set for managed policies and OIDC providers.
    pub(super) fn plan_tags(
        &mut self,
        entity: &Entity,
        arn: Option<&str>,
        current: &BTreeMap<String, String>,
        desired: &BTreeMap<String, String>,
    ) {
        let gone = |name: &&String| !desired.contains_key(*name);
        let gone: Vec<String> = current.keys().filter(gone).cloned().collect();
        if !gone.is_empty() {
            let shown = format_tags(current.iter().filter(|(name, _)| gone.contains(name)));
            let request = requests::untag(entity, arn.map(str::to_owned), gone);
            self.push(self.change_step(entity, request).with_detail("tags").with_old_value(shown));
        }
        let differs = |(name, value): &(&String, &String)| current.get(*name) != Some(value);
        let new: Vec<_> = desired.iter().filter(differs).collect();
        if new.is_empty() {
            return;
        }
        let old = current.iter().filter(|(name, _)| new.iter().any(|(other, _)| other == name));
        let old: Vec<_> = old.collect();
        let shown = format_tags(new.iter().copied());
        let new = new.into_iter().map(|(name, value)| (name.clone(), value.clone())).collect();
        let request = requests::tag(entity, arn.map(str::to_owned), &new);
        let step = self.change_step(entity, request).with_detail("tags").with_new_value(shown);
        let step =
            if old.is_empty() { step } else { step.with_old_value(format_tags(old.into_iter())) };
        self.push(step);
    }
}

pub(super) fn format_tags<'t>(tags: impl Iterator<Item = (&'t String, &'t String)>) -> String {
    tags.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
}

pub(super) fn permissions_or_empty(
    declared: &Option<proto::DeclaredPermissions>,
) -> &proto::DeclaredPermissions {
    static NONE: proto::DeclaredPermissions =
        proto::DeclaredPermissions { inline: Vec::new(), attached: Vec::new() };
    declared.as_ref().unwrap_or(&NONE)
}
