//! Looks up and stores the IAM entities that a command names. The `put_*` functions record the log
//! index of each change. A lookup returns `Stale` if that index is later than `at`, the log index
//! at which the command was authorised.

use keystead_types::{
    AccountId, GroupName, IamArn, Issuer, PolicyId, PolicyName, RoleName, UserName,
};

use super::{check_not_stale, existing_account, parse};
use crate::apply::Refusal;
use crate::cluster_versions::AWS_POLICY_RULES_VERSION;
use crate::limits::{MAX_GROUP_INLINE_CHARS, MAX_ROLE_INLINE_CHARS, MAX_USER_INLINE_CHARS};
use crate::model::{Group, ManagedPolicy, OidcProvider, Permissions, Role, User};
use crate::proto::{EntityKind, EntityRef, Reason};
use crate::transition::Transition;

pub(super) fn user_unless_stale(
    next: &Transition<'_>,
    at: u64,
    owner: u64,
    name: &str,
) -> Result<User, Refusal> {
    let name: UserName = parse(name)?;
    let user =
        next.view.user_named(existing_account(next, owner)?, &name).ok_or(Reason::UserNotFound)?;
    check_not_stale(user.rights_removed_at, at)?;
    Ok(User::clone(user))
}

pub(super) fn group_unless_stale(
    next: &Transition<'_>,
    at: u64,
    owner: u64,
    name: &str,
) -> Result<Group, Refusal> {
    let name: GroupName = parse(name)?;
    let group = next
        .view
        .group_named(existing_account(next, owner)?, &name)
        .ok_or(Reason::GroupNotFound)?;
    check_not_stale(group.rights_removed_at, at)?;
    Ok(Group::clone(group))
}

pub(super) fn role_unless_stale(
    next: &Transition<'_>,
    at: u64,
    owner: u64,
    name: &str,
) -> Result<Role, Refusal> {
    let name: RoleName = parse(name)?;
    let role =
        next.view.role_named(existing_account(next, owner)?, &name).ok_or(Reason::RoleNotFound)?;
    check_not_stale(role.rights_removed_at, at)?;
    Ok(Role::clone(role))
}

pub(super) fn oidc_provider_unless_stale(
    next: &Transition<'_>,
    at: u64,
    owner: u64,
    issuer: &str,
) -> Result<OidcProvider, Refusal> {
    let issuer: Issuer = parse(issuer)?;
    let provider = next
        .view
        .oidc_provider_by_issuer(existing_account(next, owner)?, &issuer)
        .ok_or(Reason::OidcProviderNotFound)?;
    check_not_stale(provider.rights_removed_at, at)?;
    Ok(OidcProvider::clone(provider))
}

pub(super) fn managed_policy_unless_stale(
    next: &Transition<'_>,
    at: u64,
    owner: u64,
    name: &str,
) -> Result<ManagedPolicy, Refusal> {
    let name: PolicyName = parse(name)?;
    let policy = next
        .view
        .managed_policy_named(existing_account(next, owner)?, &name)
        .ok_or(Reason::ManagedPolicyNotFound)?;
    check_not_stale(policy.rights_removed_at, at)?;
    Ok(ManagedPolicy::clone(policy))
}

/// Returns a managed policy's id. `named` is a name in the account, or an AWS managed policy's ARN.
pub(super) fn attachable_policy(
    next: &Transition<'_>,
    at: u64,
    owner: u64,
    named: &str,
) -> Result<PolicyId, Refusal> {
    if !named.starts_with("arn:") || next.view.cluster_version() < AWS_POLICY_RULES_VERSION {
        return managed_policy_unless_stale(next, at, owner, named).map(|policy| policy.id);
    }
    let arn: IamArn = parse(named)?;
    let policy = next.view.managed_policy_by_arn(&arn).filter(|_| arn.account == AccountId::AWS);
    Ok(policy.ok_or(Reason::ManagedPolicyNotFound)?.id)
}

/// An entity that can have policies.
pub(super) enum PolicyHolder {
    User(User),
    Group(Group),
    Role(Role),
}

impl PolicyHolder {
    /// Returns the user, group or role that a command names.
    pub(super) fn find(
        next: &Transition<'_>,
        at: u64,
        entity: Option<&EntityRef>,
    ) -> Result<Self, Refusal> {
        let entity = entity.ok_or(Reason::Malformed)?;
        match entity.kind() {
            EntityKind::User => {
                user_unless_stale(next, at, entity.account, &entity.name).map(Self::User)
            }
            EntityKind::Group => {
                group_unless_stale(next, at, entity.account, &entity.name).map(Self::Group)
            }
            EntityKind::Role => {
                role_unless_stale(next, at, entity.account, &entity.name).map(Self::Role)
            }
            EntityKind::ManagedPolicy | EntityKind::OidcProvider | EntityKind::Unspecified => {
                Err(Reason::Malformed.into())
            }
        }
    }

    pub(super) fn account(&self) -> AccountId {
        match self {
            Self::User(user) => user.account,
            Self::Group(group) => group.account,
            Self::Role(role) => role.account,
        }
    }

    pub(super) fn permissions_mut(&mut self) -> &mut Permissions {
        match self {
            Self::User(user) => &mut user.permissions,
            Self::Group(group) => &mut group.permissions,
            Self::Role(role) => &mut role.permissions,
        }
    }

    pub(super) fn max_inline_policy_chars(&self) -> usize {
        match self {
            Self::User(_) => MAX_USER_INLINE_CHARS,
            Self::Group(_) => MAX_GROUP_INLINE_CHARS,
            Self::Role(_) => MAX_ROLE_INLINE_CHARS,
        }
    }

    /// Stores the changed entity, which makes earlier authorisations stale.
    pub(super) fn put_and_mark_stale(self, next: &mut Transition<'_>) {
        match self {
            Self::User(user) => put_user_and_mark_stale(next, user),
            Self::Group(group) => put_group_and_mark_stale(next, group),
            Self::Role(role) => put_role_and_mark_stale(next, role),
        }
    }
}

pub(super) fn put_user_and_mark_stale(next: &mut Transition<'_>, user: User) {
    next.put_user(User { rights_removed_at: next.index(), ..user });
}

pub(super) fn put_group_and_mark_stale(next: &mut Transition<'_>, group: Group) {
    next.put_group(Group { rights_removed_at: next.index(), ..group });
}

pub(super) fn put_role_and_mark_stale(next: &mut Transition<'_>, role: Role) {
    next.put_role(Role { rights_removed_at: next.index(), ..role });
}

pub(super) fn put_oidc_provider_and_mark_stale(next: &mut Transition<'_>, provider: OidcProvider) {
    next.put_oidc_provider(OidcProvider { rights_removed_at: next.index(), ..provider });
}

pub(super) fn put_managed_policy_and_mark_stale(next: &mut Transition<'_>, policy: ManagedPolicy) {
    next.put_managed_policy(ManagedPolicy { rights_removed_at: next.index(), ..policy });
}
