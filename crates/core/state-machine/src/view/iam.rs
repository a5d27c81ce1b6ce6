//! Queries for IAM entities and their policies.

use std::ops::Bound;
use std::sync::Arc;

use keystead_types::{
    AccountId, GroupId, GroupName, IamArn, IamResource, Issuer, OidcProviderArn, OidcProviderId,
    PolicyId, PolicyName, RoleId, RoleName, UserId, UserName,
};

use crate::model::aws_policies;
use crate::model::{
    AccessKey, Group, ManagedPolicy, OidcProvider, Permissions, Policy, Role, User,
};
use crate::view::{PolicyUse, View};

/// A policy, with a name that says where it comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedPolicy {
    /// `user/<user name>/<policy name>` or similar for an inline policy; else the policy's ARN.
    pub name: String,
    pub policy: Arc<Policy>,
}

impl View {
    pub fn user(&self, id: &UserId) -> Option<&Arc<User>> {
        self.iam.users.get(*id)
    }

    /// Returns the account's user with this name, ignoring case.
    pub fn user_named(&self, account: AccountId, name: &UserName) -> Option<&Arc<User>> {
        self.iam.users.get_by_name(account, name.case_folded())
    }

    /// Returns an account's users in case-insensitive order of name, starting after `after`.
    pub fn users_of(
        &self,
        account: AccountId,
        after: Option<&UserName>,
    ) -> impl Iterator<Item = &Arc<User>> {
        self.iam.users.in_account(account, after.map(UserName::case_folded))
    }

    pub fn role(&self, id: &RoleId) -> Option<&Arc<Role>> {
        self.iam.roles.get(*id)
    }

    /// Returns the account's role with this name, ignoring case.
    pub fn role_named(&self, account: AccountId, name: &RoleName) -> Option<&Arc<Role>> {
        self.iam.roles.get_by_name(account, name.case_folded())
    }

    /// Returns an account's roles, ordered and paged like [`View::users_of`].
    pub fn roles_of(
        &self,
        account: AccountId,
        after: Option<&RoleName>,
    ) -> impl Iterator<Item = &Arc<Role>> {
        self.iam.roles.in_account(account, after.map(RoleName::case_folded))
    }

    pub fn group(&self, id: &GroupId) -> Option<&Arc<Group>> {
        self.iam.groups.get(*id)
    }

    /// Returns the account's group with this name, ignoring case.
    pub fn group_named(&self, account: AccountId, name: &GroupName) -> Option<&Arc<Group>> {
        self.iam.groups.get_by_name(account, name.case_folded())
    }

    /// Returns an account's groups, ordered and paged like [`View::users_of`].
    pub fn groups_of(
        &self,
        account: AccountId,
        after: Option<&GroupName>,
    ) -> impl Iterator<Item = &Arc<Group>> {
        self.iam.groups.in_account(account, after.map(GroupName::case_folded))
    }

    pub fn managed_policy(&self, id: &PolicyId) -> Option<&Arc<ManagedPolicy>> {
        self.iam.policies.get(*id).or_else(|| aws_policies::by_id(id))
    }

    /// Returns the account's managed policy with this name, ignoring case.
    pub fn managed_policy_named(
        &self,
        account: AccountId,
        name: &PolicyName,
    ) -> Option<&Arc<ManagedPolicy>> {
        if account == AccountId::AWS {
            return aws_policies::by_name(name, self.cluster_version());
        }
        self.iam.policies.get_by_name(account, name.case_folded())
    }

    /// Returns the managed policy with this ARN. The path must match too.
    pub fn managed_policy_by_arn(&self, arn: &IamArn) -> Option<&Arc<ManagedPolicy>> {
        let IamResource::Policy(name) = &arn.resource else { return None };
        self.managed_policy_named(arn.account, name).filter(|policy| policy.path == arn.path)
    }

    /// Returns an account's managed policies, ordered and paged like [`View::users_of`].
    pub fn managed_policies_of(
        &self,
        account: AccountId,
        after: Option<&PolicyName>,
    ) -> impl Iterator<Item = &Arc<ManagedPolicy>> {
        self.iam.policies.in_account(account, after.map(PolicyName::case_folded))
    }

    /// Returns the AWS managed policies, which every account can use, ordered by name.
    pub fn aws_policies(&self) -> impl Iterator<Item = &Arc<ManagedPolicy>> {
        aws_policies::all(self.cluster_version()).map(|policy| -> &Arc<_> { policy })
    }

    pub fn oidc_provider(&self, id: &OidcProviderId) -> Option<&Arc<OidcProvider>> {
        self.iam.oidc_providers.get(*id)
    }

    pub fn oidc_provider_by_issuer(
        &self,
        account: AccountId,
        issuer: &Issuer,
    ) -> Option<&Arc<OidcProvider>> {
        self.iam.oidc_providers.get_by_name(account, issuer.to_arc())
    }

    pub fn oidc_provider_by_arn(&self, arn: &OidcProviderArn) -> Option<&Arc<OidcProvider>> {
        self.oidc_provider_by_issuer(arn.account, &arn.issuer)
    }

    /// Returns an account's OIDC providers, ordered by issuer.
    pub fn oidc_providers_of(
        &self,
        account: AccountId,
    ) -> impl Iterator<Item = &Arc<OidcProvider>> {
        self.iam.oidc_providers.in_account(account, None)
    }

    /// Returns the OIDC providers of all accounts, in any order.
    pub fn oidc_providers(&self) -> impl Iterator<Item = &Arc<OidcProvider>> {
        self.iam.oidc_providers.all()
    }

    /// Returns the members of a group, ordered by unique id.
    pub fn group_members(&self, group: &GroupId) -> impl Iterator<Item = &Arc<User>> {
        let group = *group;
        self.iam
            .group_members
            .range((Bound::Included((group, UserId::MIN)), Bound::Unbounded))
            .take_while(move |(of, _)| *of == group)
            .filter_map(|(_, user)| self.iam.users.get(*user))
    }

    /// Returns the account's entities that have a managed policy attached or as their boundary.
    /// The order is: users, groups, user boundaries, roles, role boundaries; then by unique id.
    pub fn policy_uses_in_account(
        &self,
        account: AccountId,
        policy: &PolicyId,
    ) -> impl Iterator<Item = PolicyUse> {
        self.policy_uses(policy)
            .filter(move |entity| self.account_of_policy_use(*entity) == Some(account))
    }

    fn account_of_policy_use(&self, entity: PolicyUse) -> Option<AccountId> {
        match entity {
            PolicyUse::User(id) | PolicyUse::UserBoundary(id) => Some(self.user(&id)?.account),
            PolicyUse::Group(id) => Some(self.group(&id)?.account),
            PolicyUse::Role(id) | PolicyUse::RoleBoundary(id) => Some(self.role(&id)?.account),
        }
    }

    /// Like [`View::policy_uses_in_account`], but for all accounts.
    pub fn policy_uses(&self, policy: &PolicyId) -> impl Iterator<Item = PolicyUse> {
        let policy = *policy;
        self.iam
            .policy_uses
            .range((Bound::Included((policy, PolicyUse::User(UserId::MIN))), Bound::Unbounded))
            .take_while(move |(of, _)| *of == policy)
            .map(|(_, entity)| *entity)
    }

    /// Returns a user's access keys, or the account root's if `user` is `None`, ordered by id.
    pub fn access_keys_of(
        &self,
        account: AccountId,
        user: Option<&UserId>,
    ) -> impl Iterator<Item = &Arc<AccessKey>> {
        let owner = (account, user.copied());
        let start = (owner.0, owner.1, keystead_types::AccessKeyId::min_value());
        self.iam
            .access_keys
            .range((Bound::Included(start), Bound::Unbounded))
            .take_while(move |(account, user, _)| (*account, *user) == owner)
            .filter_map(|(_, _, id)| self.access_keys.get(id))
    }

    /// Returns a user's identity policies: its inline and attached policies, followed by those of
    /// each of its groups.
    pub fn user_policies(&self, user: &User) -> Vec<NamedPolicy> {
        let mut list = Vec::new();
        self.append_policies(&format!("user/{}", user.name), &user.permissions, &mut list);
        for group in user.groups.iter().filter_map(|id| self.group(id)) {
            self.append_policies(&format!("group/{}", group.name), &group.permissions, &mut list);
        }
        list
    }

    /// Returns the identity policies of a role's sessions: its inline and attached policies.
    pub fn role_policies(&self, role: &Role) -> Vec<NamedPolicy> {
        let mut list = Vec::new();
        self.append_policies(&["role/", role.name.as_str()].concat(), &role.permissions, &mut list);
        list
    }

    pub fn group_policies(&self, group: &Group) -> Vec<NamedPolicy> {
        let mut list = Vec::new();
        self.append_policies(&format!("group/{}", group.name), &group.permissions, &mut list);
        list
    }

    /// Looks up a permissions boundary by the id in a user's or role's `boundary` field.
    pub fn boundary_by_id(&self, id: Option<PolicyId>) -> Option<NamedPolicy> {
        id.and_then(|id| self.managed_policy(&id)).map(|policy| default_version_policy(policy))
    }

    pub fn user_boundary(&self, user: &User) -> Option<NamedPolicy> {
        self.boundary_by_id(user.boundary)
    }

    fn append_policies(&self, of: &str, from: &Permissions, into: &mut Vec<NamedPolicy>) {
        into.extend(from.inline.iter().map(|(name, policy)| NamedPolicy {
            name: [of, "/", name.as_str()].concat(),
            policy: policy.clone(),
        }));
        let attached = from.attached.iter().filter_map(|id| self.managed_policy(id));
        into.extend(attached.map(|policy| default_version_policy(policy)));
    }
}

/// Returns the default version of a managed policy, named by the policy's ARN.
pub(crate) fn default_version_policy(policy: &ManagedPolicy) -> NamedPolicy {
    let name = policy.arn().to_string();
    NamedPolicy { name, policy: policy.default_version().policy.clone() }
}
