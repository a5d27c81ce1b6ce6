//! Stores and removes IAM entities, and updates their rows, indexes and policy reference counts.

use std::sync::Arc;

use crate::model::{
    AccessKey, Group, ManagedPolicy, OidcProvider, Permissions, Policy, Role, User,
};
use crate::proto::CredentialLink;
use crate::transition::Transition;
use crate::{records, rows};

impl Transition<'_> {
    pub(crate) fn put_user(&mut self, user: User) {
        let old = self.view.iam.users.get(user.id).cloned();
        let record = records::encode_user;
        self.put_row(rows::user(user.id), old.as_deref().map(record), record(&user));
        self.update_policy_refcounts(
            old.as_ref().map_or(Vec::new(), |old| inline_policy_ids(&old.permissions)),
            inline_policy_ids(&user.permissions),
        );
        if let Some(old) = old {
            self.view.iam.index_user(&old, false);
        }
        self.view.iam.index_user(&user, true);
        self.view.iam.users.put(Arc::new(user));
    }

    pub(crate) fn remove_user(&mut self, user: &User) {
        self.remove_tokens_of(user.account.number(), &user.id.to_string());
        let old = self.view.iam.users.get(user.id).map(|old| records::encode_user(old));
        self.delete_row(rows::user(user.id), old);
        self.update_policy_refcounts(inline_policy_ids(&user.permissions), Vec::new());
        self.view.iam.index_user(user, false);
        self.view.iam.users.remove(user);
    }

    pub(crate) fn put_role(&mut self, role: Role) {
        let old = self.view.iam.roles.get(role.id).cloned();
        let record = records::encode_role;
        self.put_row(rows::role(role.id), old.as_deref().map(record), record(&role));
        self.update_policy_refcounts(
            old.as_ref().map_or(Vec::new(), |old| role_policy_ids(old)),
            role_policy_ids(&role),
        );
        if let Some(old) = old {
            self.view.iam.index_role(&old, false);
        }
        self.view.iam.index_role(&role, true);
        self.view.iam.roles.put(Arc::new(role));
    }

    pub(crate) fn remove_role(&mut self, role: &Role) {
        self.remove_kmip_clients_of(role);
        self.remove_tokens_of(role.account.number(), &role.id.to_string());
        self.remove_identity_use(&role.id.to_string());
        let old = self.view.iam.roles.get(role.id).map(|old| records::encode_role(old));
        self.delete_row(rows::role(role.id), old);
        self.update_policy_refcounts(role_policy_ids(role), Vec::new());
        self.view.iam.index_role(role, false);
        self.view.iam.roles.remove(role);
    }

    pub(crate) fn put_group(&mut self, group: Group) {
        let old = self.view.iam.groups.get(group.id).cloned();
        let record = records::encode_group;
        self.put_row(rows::group(group.id), old.as_deref().map(record), record(&group));
        self.update_policy_refcounts(
            old.as_ref().map_or(Vec::new(), |old| inline_policy_ids(&old.permissions)),
            inline_policy_ids(&group.permissions),
        );
        if let Some(old) = old {
            self.view.iam.index_group(&old, false);
        }
        self.view.iam.index_group(&group, true);
        self.view.iam.groups.put(Arc::new(group));
    }

    pub(crate) fn remove_group(&mut self, group: &Group) {
        let old = self.view.iam.groups.get(group.id).map(|old| records::encode_group(old));
        self.delete_row(rows::group(group.id), old);
        self.update_policy_refcounts(inline_policy_ids(&group.permissions), Vec::new());
        self.view.iam.index_group(group, false);
        self.view.iam.groups.remove(group);
    }

    pub(crate) fn put_managed_policy(&mut self, policy: ManagedPolicy) {
        let old = self.view.iam.policies.get(policy.id).cloned();
        let record = records::encode_managed_policy;
        self.put_row(rows::managed_policy(policy.id), old.as_deref().map(record), record(&policy));
        self.update_policy_refcounts(
            old.map_or(Vec::new(), |old| policy_ids_of_versions(&old)),
            policy_ids_of_versions(&policy),
        );
        self.view.iam.policies.put(Arc::new(policy));
    }

    pub(crate) fn remove_managed_policy(&mut self, policy: &ManagedPolicy) {
        let old =
            self.view.iam.policies.get(policy.id).map(|old| records::encode_managed_policy(old));
        self.delete_row(rows::managed_policy(policy.id), old);
        self.update_policy_refcounts(policy_ids_of_versions(policy), Vec::new());
        self.view.iam.policies.remove(policy);
    }

    pub(crate) fn put_oidc_provider(&mut self, provider: OidcProvider) {
        let old = self.view.iam.oidc_providers.get(provider.id);
        let old = old.map(|old| records::encode_oidc_provider(old));
        self.put_row(
            rows::oidc_provider(provider.id),
            old,
            records::encode_oidc_provider(&provider),
        );
        self.view.iam.oidc_providers.put(Arc::new(provider));
    }

    pub(crate) fn remove_oidc_provider(&mut self, provider: &OidcProvider) {
        let old = self.view.iam.oidc_providers.get(provider.id);
        let old = old.map(|old| records::encode_oidc_provider(old));
        self.delete_row(rows::oidc_provider(provider.id), old);
        self.view.iam.oidc_providers.remove(provider);
    }

    pub(crate) fn remove_access_key(&mut self, credential: &AccessKey) {
        self.remove_tokens_issued_by(credential);
        self.remove_identity_use(credential.id.as_str());
        let account = Some(credential.account.number());
        self.remove_origin(&CredentialLink::credential(account, credential.id.as_str()));
        let old = self.view.access_key(&credential.id).map(|old| records::encode_access_key(old));
        self.delete_row(rows::access_key(&credential.id), old);
        self.view.access_keys.remove_mut(&credential.id);
        let entry = (credential.account, credential.user, credential.id.clone());
        self.view.iam.access_keys.remove_mut(&entry);
    }

    /// Adds the `new` references before it drops the `old`, so a policy in both is not deleted.
    fn update_policy_refcounts(&mut self, old: Vec<[u8; 32]>, new: Vec<[u8; 32]>) {
        if old != new {
            new.iter().for_each(|id| self.adjust_policy_refcount(id, true));
            old.iter().for_each(|id| self.adjust_policy_refcount(id, false));
        }
    }

    pub(crate) fn interned_policy(&self, id: &[u8]) -> Option<Arc<Policy>> {
        let id = <[u8; 32]>::try_from(id).ok()?;
        self.view.policies.get(&id).map(|shared| shared.policy.clone())
    }
}

fn inline_policy_ids(permissions: &Permissions) -> Vec<[u8; 32]> {
    permissions.inline.values().map(|policy| policy.id).collect()
}

fn role_policy_ids(role: &Role) -> Vec<[u8; 32]> {
    let mut documents = inline_policy_ids(&role.permissions);
    documents.push(role.trust_policy.id);
    documents
}

fn policy_ids_of_versions(policy: &ManagedPolicy) -> Vec<[u8; 32]> {
    policy.versions.iter().map(|version| version.policy.id).collect()
}
