//! Plans the steps that create or update each kind of entity.

use keystead_admin_api::proto::{DeclaredGroup, DeclaredPolicy, DeclaredRole, DeclaredUser};
use keystead_api::iam;
use keystead_region::policy_text;
use keystead_state_machine::limits::{MAX_POLICY_VERSIONS, ROLE_SESSION_SECONDS};
use keystead_state_machine::{ManagedPolicy, Permissions, Role, User};
use keystead_types::{GroupName, IamPath, PolicyName, RoleName, UserName};

use super::planner::{AccountPlanner, format_tags, permissions_or_empty};
use super::step::{Entity, EntityKind, Step};
use super::{document, requests};
use crate::iam::documents;

impl AccountPlanner<'_, '_, '_> {
    pub(super) fn plan_policy(&mut self, desired: &DeclaredPolicy) {
        let entity = Entity::new(EntityKind::Policy, &desired.name);
        let document =
            self.ok_or_report(&entity, documents::validate_managed_policy(&desired.document));
        let (name, path) =
            (self.parse_name::<PolicyName>(&entity), self.parse_path(&entity, &desired.path));
        let (Some(name), Some(path), Some(document)) = (name, path, document) else { return };
        let Some(found) = self.view.managed_policy_named(self.account, &name) else {
            let request = iam::CreatePolicyRequest {
                policy_name: Some(desired.name.clone()),
                path: Some(path.to_string()),
                description: non_empty(&desired.description),
                policy_document: Some(document),
                tags: requests::to_iam_tags(&desired.tags),
            };
            let mut details = vec![path_detail(&path), description_detail(&desired.description)];
            details.push(tags_detail(&desired.tags));
            let step = self.create_step(&entity, request).with_detail(join_details(details));
            self.push(step.with_new_value(document::canonicalise(&desired.document)));
            return;
        };
        self.report_case_mismatch(&entity, &found.arn());
        self.reject_immutable_change(&entity, "path", found.path.as_str(), path.as_str());
        self.reject_immutable_change(
            &entity,
            "description",
            &found.description,
            &desired.description,
        );
        self.plan_policy_version(&entity, found, document);
        self.plan_tags(&entity, Some(&found.arn().to_string()), &found.tags, &desired.tags);
    }

    /// Adds a policy version. At the version limit, first deletes the oldest non-default version.
    fn plan_policy_version(&mut self, entity: &Entity, found: &ManagedPolicy, desired: String) {
        let old = document::canonicalise(&found.default_version().policy.text);
        let new = document::canonicalise(&desired);
        if old == new {
            return;
        }
        let arn = Some(found.arn().to_string());
        if found.versions.len() >= MAX_POLICY_VERSIONS {
            let mut others = found.versions.iter().map(|version| version.number);
            if let Some(oldest) = others.find(|number| *number != found.default_version) {
                let version_id = Some(format!("v{oldest}"));
                let request =
                    iam::DeletePolicyVersionRequest { policy_arn: arn.clone(), version_id };
                let step =
                    self.change_step(entity, Box::new(request)).with_detail("oldest version");
                self.push(step.with_old_value(format!("v{oldest}")));
            }
        }
        let request = iam::CreatePolicyVersionRequest {
            policy_arn: arn,
            policy_document: Some(desired),
            set_as_default: Some(true),
        };
        let step = self.change_step(entity, Box::new(request)).with_detail("document");
        self.push(step.with_old_value(old).with_new_value(new));
    }

    pub(super) fn plan_group(&mut self, desired: &DeclaredGroup) {
        let entity = Entity::new(EntityKind::Group, &desired.name);
        let (name, path) =
            (self.parse_name::<GroupName>(&entity), self.parse_path(&entity, &desired.path));
        let (Some(name), Some(path)) = (name, path) else { return };
        let declared = permissions_or_empty(&desired.permissions);
        let Some(found) = self.view.group_named(self.account, &name) else {
            let (group_name, new_path) = (Some(desired.name.clone()), Some(path.to_string()));
            let request = iam::CreateGroupRequest { group_name, path: new_path };
            self.push(self.create_step(&entity, request).with_detail(path_detail(&path)));
            return self.plan_permissions(&entity, &Permissions::default(), declared);
        };
        self.report_case_mismatch(&entity, &found.arn());
        if found.path != path {
            let request = iam::UpdateGroupRequest {
                group_name: Some(desired.name.clone()),
                new_path: Some(path.to_string()),
                new_group_name: None,
            };
            self.push(with_path_change(
                self.change_step(&entity, Box::new(request)),
                &found.path,
                &path,
            ));
        }
        self.plan_permissions(&entity, &found.permissions, declared);
    }

    pub(super) fn plan_user(&mut self, desired: &DeclaredUser) {
        let entity = Entity::new(EntityKind::User, &desired.name);
        let (name, path) =
            (self.parse_name::<UserName>(&entity), self.parse_path(&entity, &desired.path));
        let (Some(name), Some(path)) = (name, path) else { return };
        let declared = permissions_or_empty(&desired.permissions);
        let Some(found) = self.view.user_named(self.account, &name) else {
            let request = iam::CreateUserRequest {
                path: Some(path.to_string()),
                user_name: Some(desired.name.clone()),
                permissions_boundary: self.boundary_arn(&entity, &desired.boundary),
                tags: requests::to_iam_tags(&desired.tags),
            };
            let details = vec![
                path_detail(&path),
                boundary_detail(&desired.boundary),
                tags_detail(&desired.tags),
            ];
            let step = self.create_step(&entity, request).with_detail(join_details(details));
            self.push(step.with_dependency(boundary_dependency(&desired.boundary)));
            self.plan_permissions(&entity, &Permissions::default(), declared);
            return self.plan_memberships(&entity, None, desired);
        };
        self.report_case_mismatch(&entity, &found.arn());
        if found.path != path {
            let request = iam::UpdateUserRequest {
                user_name: Some(desired.name.clone()),
                new_path: Some(path.to_string()),
                new_user_name: None,
            };
            self.push(with_path_change(
                self.change_step(&entity, Box::new(request)),
                &found.path,
                &path,
            ));
        }
        self.plan_tags(&entity, None, &found.tags, &desired.tags);
        let boundary = self.boundary_step(&entity, found.boundary, &desired.boundary);
        // The boundary is set first or removed last, so the user never has extra rights in between.
        let (first, last) = order_boundary_step(boundary, &desired.boundary);
        first.into_iter().for_each(|step| self.push(step));
        self.plan_permissions(&entity, &found.permissions, declared);
        self.plan_memberships(&entity, Some(found), desired);
        last.into_iter().for_each(|step| self.push(step));
    }

    fn plan_memberships(
        &mut self,
        entity: &Entity,
        current: Option<&User>,
        desired: &DeclaredUser,
    ) {
        let current = current.into_iter().flat_map(|user| &user.groups);
        let current: Vec<_> = current.filter_map(|id| self.view.group(id)).cloned().collect();
        for (at, name) in desired.groups.iter().enumerate() {
            if desired.groups[..at].contains(name) {
                self.report_problem(entity, format_args!("group {name} is named twice"));
            }
            if !self.desired.groups.iter().any(|group| group.name == *name) {
                let found = name.parse().ok();
                let found = found.and_then(|name| self.view.group_named(self.account, &name));
                let exists = found.is_some_and(|group| group.name.as_str() == name);
                self.check_undeclared_reference(entity, EntityKind::Group, name, exists);
            }
            if !current.iter().any(|group| group.name.as_str() == name) {
                let (group_name, user_name) = (Some(name.clone()), Some(entity.name.clone()));
                let request = iam::AddUserToGroupRequest { group_name, user_name };
                let step = self
                    .change_step(entity, Box::new(request))
                    .with_detail("group")
                    .with_new_value(name);
                self.push(step.with_dependency(Some(Entity::new(EntityKind::Group, name))));
            }
        }
        for group in current {
            if !desired.groups.iter().any(|name| group.name.as_str() == name) {
                let step = self
                    .change_step(entity, leave_group_request(entity, group.name.as_str()))
                    .with_detail("group");
                let other = Some(Entity::new(EntityKind::Group, &group.name));
                self.push(step.with_old_value(group.name.as_str()).with_dependency(other));
            }
        }
    }

    pub(super) fn plan_role(&mut self, desired: &DeclaredRole) {
        let entity = Entity::new(EntityKind::Role, &desired.name);
        let trust = documents::validate_trust_policy(&desired.trust_policy);
        if let Err(fault) = &trust {
            self.report_problem(&entity, format_args!("trust policy: {}", fault.message()));
        }
        let seconds = self.validate_session_seconds(&entity, desired.max_session_seconds);
        let (name, path) =
            (self.parse_name::<RoleName>(&entity), self.parse_path(&entity, &desired.path));
        let (Some(name), Some(path), Ok(trust), Some(seconds)) = (name, path, trust, seconds)
        else {
            return;
        };
        let declared = permissions_or_empty(&desired.permissions);
        let Some(found) = self.view.role_named(self.account, &name) else {
            let request = iam::CreateRoleRequest {
                path: Some(path.to_string()),
                role_name: Some(desired.name.clone()),
                assume_role_policy_document: Some(trust),
                description: non_empty(&desired.description),
                max_session_duration: Some(seconds),
                permissions_boundary: self.boundary_arn(&entity, &desired.boundary),
                tags: requests::to_iam_tags(&desired.tags),
            };
            let mut details = vec![path_detail(&path), description_detail(&desired.description)];
            details.extend([boundary_detail(&desired.boundary), tags_detail(&desired.tags)]);
            let step = self.create_step(&entity, request).with_detail(join_details(details));
            let step = step.with_new_value(document::canonicalise(&desired.trust_policy));
            self.push(step.with_dependency(boundary_dependency(&desired.boundary)));
            return self.plan_permissions(&entity, &Permissions::default(), declared);
        };
        self.report_case_mismatch(&entity, &found.arn());
        self.reject_immutable_change(&entity, "path", found.path.as_str(), path.as_str());
        self.plan_role_settings(&entity, found, desired, seconds);
        self.plan_tags(&entity, None, &found.tags, &desired.tags);
        let boundary = self.boundary_step(&entity, found.boundary, &desired.boundary);
        let (first, last) = order_boundary_step(boundary, &desired.boundary);
        first.into_iter().for_each(|step| self.push(step));
        self.plan_permissions(&entity, &found.permissions, declared);
        last.into_iter().for_each(|step| self.push(step));
    }

    fn plan_role_settings(
        &mut self,
        entity: &Entity,
        found: &Role,
        desired: &DeclaredRole,
        max_seconds: i32,
    ) {
        let role_name = Some(desired.name.clone());
        let old = (&*found.description, i32::try_from(found.max_session_seconds).unwrap_or(0));
        if old != (desired.description.as_str(), max_seconds) {
            let request = iam::UpdateRoleRequest {
                role_name: role_name.clone(),
                description: Some(desired.description.clone()),
                max_session_duration: Some(max_seconds),
            };
            let shown =
                |(description, seconds)| format!("{description:?}, sessions of {seconds} s");
            let step =
                self.change_step(entity, Box::new(request)).with_detail("description and sessions");
            self.push(
                step.with_old_value(shown(old))
                    .with_new_value(shown((desired.description.as_str(), max_seconds))),
            );
        }
        // Compare with the principals' current ARNs. A deleted principal then appears as its id, so
        // the policy is updated if a new principal has taken its name.
        let old = document::canonicalise(&policy_text::policy_with_current_arns(
            self.view,
            &found.trust_policy,
        ));
        let new = document::canonicalise(&desired.trust_policy);
        if old != new {
            let policy_document = Some(desired.trust_policy.clone());
            let request = iam::UpdateAssumeRolePolicyRequest { role_name, policy_document };
            let step = self.change_step(entity, Box::new(request)).with_detail("trust policy");
            self.push(step.with_old_value(old).with_new_value(new));
        }
    }

    /// Validates the maximum session duration. Zero means the default of one hour.
    fn validate_session_seconds(&mut self, entity: &Entity, desired: u32) -> Option<i32> {
        let (least, most) = (*ROLE_SESSION_SECONDS.start(), *ROLE_SESSION_SECONDS.end());
        let desired = if desired == 0 { least } else { desired };
        if !ROLE_SESSION_SECONDS.contains(&desired) {
            let range = format!("sessions last between {least} and {most} seconds, not {desired}");
            self.report_problem(entity, range);
            return None;
        }
        i32::try_from(desired).ok()
    }
}

pub(super) fn leave_group_request(
    user: &Entity,
    group: &str,
) -> Box<dyn crate::iam::OperatorRequest> {
    let (group_name, user_name) = (Some(group.to_owned()), Some(user.name.clone()));
    Box::new(iam::RemoveUserFromGroupRequest { group_name, user_name })
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn with_path_change(step: Step, from: &IamPath, to: &IamPath) -> Step {
    step.with_detail("path").with_old_value(from.as_str()).with_new_value(to.as_str())
}

/// Returns the step as (run first, run last). It runs last only if it removes the boundary.
fn order_boundary_step(step: Option<Step>, desired: &str) -> (Option<Step>, Option<Step>) {
    if desired.is_empty() { (None, step) } else { (step, None) }
}

fn boundary_dependency(name: &str) -> Option<Entity> {
    (!name.is_empty()).then(|| Entity::new(EntityKind::Policy, name))
}

fn path_detail(path: &IamPath) -> String {
    if *path == IamPath::default() { String::new() } else { format!("path {}", path.as_str()) }
}

fn description_detail(description: &str) -> String {
    if description.is_empty() { String::new() } else { format!("{description:?}") }
}

fn boundary_detail(boundary: &str) -> String {
    if boundary.is_empty() { String::new() } else { format!("boundary {boundary}") }
}

fn tags_detail(tags: &std::collections::BTreeMap<String, String>) -> String {
    if tags.is_empty() { String::new() } else { format!("tags {}", format_tags(tags.iter())) }
}

fn join_details(parts: Vec<String>) -> String {
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
}
