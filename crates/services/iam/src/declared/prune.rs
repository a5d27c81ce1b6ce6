//! Plans the deletion of an account's IAM entities that the declared state does not list.

use keystead_api::iam;
use keystead_state_machine::{Permissions, Role, User};
use keystead_types::lower_hex;

use super::entities::leave_group_request;
use super::kmip_removal::RemoveKmipCertificate;
use super::planner::AccountPlanner;
use super::requests;
use super::step::{Entity, EntityKind};

impl AccountPlanner<'_, '_, '_> {
    /// Adds steps that delete each undeclared entity. Earlier steps remove the entity's policies,
    /// group memberships and access keys, because these block the deletion.
    pub(super) fn prune(&mut self) {
        let (view, account, desired) = (self.view, self.account, self.desired);
        for user in view.users_of(account, None) {
            if !is_declared(desired.users.iter().map(|user| &user.name), user.name.as_str()) {
                self.prune_user(user);
            }
        }
        for role in view.roles_of(account, None) {
            if !is_declared(desired.roles.iter().map(|role| &role.name), role.name.as_str()) {
                let entity = Entity::new(EntityKind::Role, &role.name);
                self.prune_kmip_certificates(&entity, role);
                self.prune_permissions(&entity, &role.permissions);
                self.push(self.delete_step(&entity, requests::delete(&entity)));
            }
        }
        for group in view.groups_of(account, None) {
            if !is_declared(desired.groups.iter().map(|group| &group.name), group.name.as_str()) {
                let entity = Entity::new(EntityKind::Group, &group.name);
                self.prune_permissions(&entity, &group.permissions);
                self.push(self.delete_step(&entity, requests::delete(&entity)));
            }
        }
        self.prune_providers();
        for policy in view.managed_policies_of(account, None) {
            if is_declared(desired.policies.iter().map(|policy| &policy.name), policy.name.as_str())
            {
                continue;
            }
            let entity = Entity::new(EntityKind::Policy, &policy.name);
            let policy_arn = Some(policy.arn().to_string());
            for version in policy.versions.iter().filter(|v| v.number != policy.default_version) {
                let version_id = Some(format!("v{}", version.number));
                let request =
                    iam::DeletePolicyVersionRequest { policy_arn: policy_arn.clone(), version_id };
                let step = self.delete_step(&entity, Box::new(request)).with_detail("version");
                self.push(step.with_old_value(format!("v{}", version.number)));
            }
            self.push(self.delete_step(&entity, Box::new(iam::DeletePolicyRequest { policy_arn })));
        }
    }

    fn prune_user(&mut self, user: &User) {
        let entity = Entity::new(EntityKind::User, &user.name);
        for key in self.view.access_keys_of(self.account, Some(&user.id)) {
            let request = iam::DeleteAccessKeyRequest {
                user_name: Some(entity.name.clone()),
                access_key_id: Some(key.id.to_string()),
            };
            let step = self.delete_step(&entity, Box::new(request)).with_detail("access key");
            self.push(step.with_old_value(key.id.to_string()));
        }
        for group in user.groups.iter().filter_map(|id| self.view.group(id)) {
            let step = self
                .delete_step(&entity, leave_group_request(&entity, group.name.as_str()))
                .with_detail("group");
            let other = Some(Entity::new(EntityKind::Group, &group.name));
            self.push(step.with_old_value(group.name.as_str()).with_dependency(other));
        }
        self.prune_permissions(&entity, &user.permissions);
        self.push(self.delete_step(&entity, requests::delete(&entity)));
    }

    /// They would end with their role anyway, but the plan must show them.
    fn prune_kmip_certificates(&mut self, entity: &Entity, role: &Role) {
        let (view, role_id) = (self.view, role.id.to_string());
        for client in view.kmip_clients_of(self.account).filter(|client| client.role_id == role_id)
        {
            let request = RemoveKmipCertificate { fingerprint: client.fingerprint.clone() };
            let step = self.delete_step(entity, Box::new(request)).with_detail("KMIP certificate");
            self.push(step.with_old_value(lower_hex(&client.fingerprint)));
        }
    }

    fn prune_permissions(&mut self, entity: &Entity, held: &Permissions) {
        for name in held.inline.keys() {
            let request = requests::delete_inline_policy(entity, name.as_str());
            self.push(
                self.delete_step(entity, request).with_detail(format!("inline policy {name}")),
            );
        }
        for policy in held.attached.iter().filter_map(|id| self.view.managed_policy(id)) {
            let request = requests::detach_policy(entity, policy.arn().to_string());
            let step = self.delete_step(entity, request).with_detail("attached policy");
            let other = Some(Entity::new(EntityKind::Policy, &policy.name));
            self.push(step.with_old_value(policy.name.as_str()).with_dependency(other));
        }
    }
}

/// Whether `name` is among the declared names, ignoring case.
fn is_declared<'n>(mut names: impl Iterator<Item = &'n String>, name: &str) -> bool {
    names.any(|declared| declared.eq_ignore_ascii_case(name))
}
