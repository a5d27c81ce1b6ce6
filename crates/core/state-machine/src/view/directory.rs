//! The directory: all IAM entities, with an index for every lookup and listing.

use std::fmt::Debug;
use std::hash::Hash;
use std::ops::Bound;
use std::sync::Arc;

use keystead_types::{AccessKeyId, AccountId, GroupId, OidcProviderId, PolicyId, RoleId, UserId};
use rpds::{HashTrieMapSync, RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::model::{Group, ManagedPolicy, OidcProvider, Role, User, aws_policies};

/// How a user, a group or a role uses a managed policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PolicyUse {
    /// The policy is attached to a user.
    User(UserId),
    /// The policy is attached to a group.
    Group(GroupId),
    /// The policy is a user's permissions boundary.
    UserBoundary(UserId),
    /// The policy is attached to a role.
    Role(RoleId),
    /// The policy is a role's permissions boundary.
    RoleBoundary(RoleId),
}

impl PolicyUse {
    pub fn is_boundary(&self) -> bool {
        matches!(self, Self::UserBoundary(_) | Self::RoleBoundary(_))
    }
}

/// The IAM part of a View.
#[derive(Debug, Clone, Default)]
pub(crate) struct IamDirectory {
    pub(crate) users: Table<User>,
    pub(crate) groups: Table<Group>,
    pub(crate) roles: Table<Role>,
    pub(crate) policies: Table<ManagedPolicy>,
    pub(crate) oidc_providers: Table<OidcProvider>,
    pub(crate) group_members: RedBlackTreeSetSync<(GroupId, UserId)>,
    pub(crate) policy_uses: RedBlackTreeSetSync<(PolicyId, PolicyUse)>,
    /// Access keys by owner: a user, or `None` for the account root.
    pub(crate) access_keys: RedBlackTreeSetSync<(AccountId, Option<UserId>, AccessKeyId)>,
}

impl IamDirectory {
    /// Returns whether every group, policy and user that the indices refer to exists.
    pub(crate) fn is_consistent(&self) -> bool {
        self.group_members.iter().all(|(group, _)| self.groups.get(*group).is_some())
            && self.policy_uses.iter().all(|(policy, _)| {
                self.policies.get(*policy).is_some() || aws_policies::by_id(policy).is_some()
            })
            && self.access_keys.iter().all(|(account, user, _)| {
                user.is_none_or(|id| self.users.get(id).is_some_and(|u| u.account == *account))
            })
    }

    /// Adds a user's groups, attached policies and boundary to the indices, or removes them.
    pub(crate) fn index_user(&mut self, user: &User, add: bool) {
        for group in &user.groups {
            insert_or_remove(&mut self.group_members, (*group, user.id), add);
        }
        for policy in &user.permissions.attached {
            insert_or_remove(&mut self.policy_uses, (*policy, PolicyUse::User(user.id)), add);
        }
        if let Some(policy) = user.boundary {
            insert_or_remove(
                &mut self.policy_uses,
                (policy, PolicyUse::UserBoundary(user.id)),
                add,
            );
        }
    }

    pub(crate) fn index_role(&mut self, role: &Role, add: bool) {
        for policy in &role.permissions.attached {
            insert_or_remove(&mut self.policy_uses, (*policy, PolicyUse::Role(role.id)), add);
        }
        if let Some(policy) = role.boundary {
            insert_or_remove(
                &mut self.policy_uses,
                (policy, PolicyUse::RoleBoundary(role.id)),
                add,
            );
        }
    }

    pub(crate) fn index_group(&mut self, group: &Group, add: bool) {
        for policy in &group.permissions.attached {
            insert_or_remove(&mut self.policy_uses, (*policy, PolicyUse::Group(group.id)), add);
        }
    }
}

fn insert_or_remove<T: Ord>(index: &mut RedBlackTreeSetSync<T>, entry: T, add: bool) {
    if add {
        index.insert_mut(entry);
    } else {
        index.remove_mut(&entry);
    }
}

/// An IAM entity that a [`Table`] can store.
pub(crate) trait Entity {
    type Id: Copy + Debug + Ord + Hash;

    fn id(&self) -> Self::Id;
    fn account(&self) -> AccountId;
    /// Returns the name under which the entity is indexed: case-folded, except for OIDC providers.
    fn lookup_name(&self) -> Arc<str>;
}

macro_rules! impl_entity {
    ($name:ident, $id:ident) => {
        impl Entity for $name {
            type Id = $id;

            fn id(&self) -> $id {
                self.id
            }

            fn account(&self) -> AccountId {
                self.account
            }

            fn lookup_name(&self) -> Arc<str> {
                self.name.case_folded()
            }
        }
    };
}

impl_entity!(User, UserId);

impl_entity!(Group, GroupId);

impl_entity!(Role, RoleId);

impl_entity!(ManagedPolicy, PolicyId);

/// A provider's name is its issuer, which is case-sensitive: tokens must match it exactly.
impl Entity for OidcProvider {
    type Id = OidcProviderId;

    fn id(&self) -> OidcProviderId {
        self.id
    }

    fn account(&self) -> AccountId {
        self.account
    }

    fn lookup_name(&self) -> Arc<str> {
        self.issuer.to_arc()
    }
}

/// All entities of one kind, across all accounts.
#[derive(Debug, Clone)]
pub(crate) struct Table<E: Entity> {
    by_id: HashTrieMapSync<E::Id, Arc<E>>,
    by_name: RedBlackTreeMapSync<(AccountId, Arc<str>), Arc<E>>,
    counts: RedBlackTreeMapSync<AccountId, usize>,
}

impl<E: Entity> Default for Table<E> {
    fn default() -> Self {
        Self {
            by_id: HashTrieMapSync::default(),
            by_name: RedBlackTreeMapSync::default(),
            counts: RedBlackTreeMapSync::default(),
        }
    }
}

impl<E: Entity> Table<E> {
    pub(crate) fn get(&self, id: E::Id) -> Option<&Arc<E>> {
        self.by_id.get(&id)
    }

    pub(crate) fn get_by_name(&self, account: AccountId, folded: Arc<str>) -> Option<&Arc<E>> {
        self.by_name.get(&(account, folded))
    }

    /// Returns an account's entities whose names come after `after`, ordered by name.
    pub(crate) fn in_account(
        &self,
        account: AccountId,
        after: Option<Arc<str>>,
    ) -> impl Iterator<Item = &Arc<E>> {
        let start = match after {
            Some(name) => Bound::Excluded((account, name)),
            None => Bound::Included((account, "".into())),
        };
        self.by_name
            .range((start, Bound::Unbounded))
            .take_while(move |((owner, _), _)| *owner == account)
            .map(|(_, entity)| entity)
    }

    pub(crate) fn count_in_account(&self, account: AccountId) -> usize {
        self.counts.get(&account).copied().unwrap_or_default()
    }

    pub(crate) fn size(&self) -> usize {
        self.by_id.size()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<E>> {
        self.by_id.values()
    }

    pub(crate) fn put(&mut self, entity: Arc<E>) {
        match self.by_id.get(&entity.id()) {
            Some(old) => {
                let name = (old.account(), old.lookup_name());
                self.by_name.remove_mut(&name);
            }
            None => self.adjust_count(entity.account(), true),
        }
        self.by_name.insert_mut((entity.account(), entity.lookup_name()), entity.clone());
        self.by_id.insert_mut(entity.id(), entity);
    }

    pub(crate) fn remove(&mut self, entity: &E) {
        self.by_name.remove_mut(&(entity.account(), entity.lookup_name()));
        if self.by_id.remove_mut(&entity.id()) {
            self.adjust_count(entity.account(), false);
        }
    }

    fn adjust_count(&mut self, account: AccountId, add: bool) {
        let count = self.count_in_account(account);
        let count = if add { count + 1 } else { count.saturating_sub(1) };
        if count == 0 {
            self.counts.remove_mut(&account);
        } else {
            self.counts.insert_mut(account, count);
        }
    }
}
