//! Plans the policies and permissions boundaries of users, groups and roles.

use std::collections::BTreeSet;

use keystead_admin_api::proto::DeclaredPermissions;
use keystead_state_machine::{ManagedPolicy, Permissions};
use keystead_types::{AccountId, IamArn, PolicyId, PolicyName};

use super::planner::AccountPlanner;
use super::step::{Entity, EntityKind, Step};
use super::{document, requests};
use crate::iam::documents;

/// Returns how declared state refers to a policy: by ARN if AWS manages it, otherwise by name.
fn declared_name(policy: &ManagedPolicy) -> String {
    match policy.account {
        AccountId::AWS => policy.arn().to_string(),
        _ => policy.name.to_string(),
    }
}

impl AccountPlanner<'_, '_, '_> {
    /// Plans the changes to an entity's policies. Additions come before removals, because a removed
    /// policy may hold a Deny that must apply until its replacement exists.
    pub(super) fn plan_permissions(
        &mut self,
        entity: &Entity,
        current: &Permissions,
        desired: &DeclaredPermissions,
    ) {
        self.plan_inline_policies(entity, current, desired);
        let attached = self.plan_attachments(entity, current, desired);
        for (name, policy) in &current.inline {
            if desired.inline.iter().any(|declared| declared.name == name.as_str()) {
                continue;
            }
            let request = requests::delete_inline_policy(entity, name.as_str());
            let step =
                self.change_step(entity, request).with_detail(format!("inline policy {name}"));
            self.push(step.with_old_value(document::canonicalise(&policy.text)));
        }
        for id in &current.attached {
            let Some(policy) = self.view.managed_policy(id) else { continue };
            let name = declared_name(policy);
            if !attached.contains(name.as_str()) {
                let request = requests::detach_policy(entity, policy.arn().to_string());
                let step = self.change_step(entity, request).with_detail("attached policy");
                let other = Some(Entity::new(EntityKind::Policy, &name));
                self.push(step.with_old_value(name).with_dependency(other));
            }
        }
    }

    fn plan_inline_policies(
        &mut self,
        entity: &Entity,
        current: &Permissions,
        desired: &DeclaredPermissions,
    ) {
        let mut seen = BTreeSet::new();
        for policy in &desired.inline {
            let name = &policy.name;
            let Ok(parsed) = name.parse::<PolicyName>() else {
                self.report_problem(
                    entity,
                    format_args!("{name:?} cannot be the name of a policy"),
                );
                continue;
            };
            if !seen.insert(name) {
                self.report_problem(entity, format_args!("inline policy {name} is declared twice"));
            }
            if let Err(fault) = documents::validate_identity_policy(&policy.document) {
                self.report_problem(
                    entity,
                    format_args!("inline policy {name}: {}", fault.message()),
                );
                continue;
            }
            let old =
                current.inline.get(&parsed).map(|policy| document::canonicalise(&policy.text));
            let new = document::canonicalise(&policy.document);
            if old.as_ref() == Some(&new) {
                continue;
            }
            let request = requests::put_inline_policy(entity, name, &policy.document);
            let step =
                self.change_step(entity, request).with_detail(format!("inline policy {name}"));
            let step = step.with_new_value(new);
            self.push(match old {
                Some(old) => step.with_old_value(old),
                None => step,
            });
        }
    }

    /// Plans to attach the missing policies. Returns all names in `desired.attached`.
    fn plan_attachments<'w>(
        &mut self,
        entity: &Entity,
        current: &Permissions,
        desired: &'w DeclaredPermissions,
    ) -> BTreeSet<&'w str> {
        let held: BTreeSet<_> = current
            .attached
            .iter()
            .filter_map(|id| self.view.managed_policy(id))
            .map(|policy| declared_name(policy))
            .collect();
        let mut seen = BTreeSet::new();
        for name in &desired.attached {
            if !seen.insert(name.as_str()) {
                self.report_problem(entity, format_args!("policy {name} is attached twice"));
            }
            let Some(arn) = self.policy_arn(entity, name) else { continue };
            if !held.contains(name) {
                let step = self.change_step(entity, requests::attach_policy(entity, arn));
                let other = Some(Entity::new(EntityKind::Policy, name));
                self.push(
                    step.with_detail("attached policy").with_new_value(name).with_dependency(other),
                );
            }
        }
        seen
    }

    /// Returns the ARN of a declared permissions boundary, or `None` if the name is empty.
    pub(super) fn boundary_arn(&mut self, entity: &Entity, name: &str) -> Option<String> {
        if name.is_empty() { None } else { self.policy_arn(entity, name) }
    }

    /// Returns the step that changes the permissions boundary, if a change is needed.
    pub(super) fn boundary_step(
        &mut self,
        entity: &Entity,
        current: Option<PolicyId>,
        desired: &str,
    ) -> Option<Step> {
        let arn = self.boundary_arn(entity, desired);
        let current = current.and_then(|id| self.view.managed_policy(&id));
        let old = current.map(|policy| declared_name(policy)).unwrap_or_default();
        if old == desired {
            return None;
        }
        let step = match arn {
            Some(arn) => self
                .change_step(entity, requests::put_boundary(entity, arn))
                .with_new_value(desired)
                .with_dependency(Some(Entity::new(EntityKind::Policy, desired))),
            // `boundary_arn` has already reported the invalid name.
            None if !desired.is_empty() => return None,
            None => self.change_step(entity, requests::delete_boundary(entity)),
        };
        let step = step.with_detail("boundary");
        Some(if old.is_empty() { step } else { step.with_old_value(old) })
    }

    /// Reports a declared name that differs only in case from the existing entity's name.
    pub(super) fn report_case_mismatch(&mut self, entity: &Entity, arn: &IamArn) {
        let friendly = arn.path_and_name();
        let name = friendly.rsplit('/').next().unwrap_or_default();
        if name != entity.name {
            self.report_problem(
                entity,
                format_args!("there is one that is written {name}; write it so"),
            );
        }
    }
}
