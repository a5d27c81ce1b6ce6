//! A naive model of IAM without indices: entities are in plain maps that are scanned, and one map
//! records when each entity last lost a permission.

mod commands;
mod roles;

use std::collections::{BTreeMap, BTreeSet};

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{EntityKind, EntityRef, Reason};

use super::super::{ACCESS_KEYS, ACCOUNTS, START_MS, done, rejected, stale};
use super::{Author, role_id, user_id};

pub type Tags = BTreeMap<String, String>;
type ModelResult<T> = Result<T, OutcomeResult>;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ModelPermissions {
    pub inline: BTreeMap<String, String>,
    pub attached: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ModelUser {
    pub id: String,
    pub account: u64,
    pub path: String,
    pub name: String,
    pub created: u64,
    pub tags: Tags,
    pub permissions: ModelPermissions,
    pub boundary: Option<String>,
    pub groups: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ModelRole {
    pub id: String,
    pub account: u64,
    pub path: String,
    pub name: String,
    pub description: String,
    pub max_session_seconds: u32,
    /// The trust policy's text, and the unique id of the user that it is bound to.
    pub trust_policy: (String, Option<String>),
    pub created: u64,
    pub tags: Tags,
    pub permissions: ModelPermissions,
    pub boundary: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ModelGroup {
    pub id: String,
    pub account: u64,
    pub path: String,
    pub name: String,
    pub created: u64,
    pub permissions: ModelPermissions,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ModelPolicy {
    pub id: String,
    pub account: u64,
    pub path: String,
    pub name: String,
    pub description: String,
    pub created: u64,
    pub updated: u64,
    /// The document and creation time of each version.
    pub versions: BTreeMap<u32, (String, u64)>,
    pub default_version: u32,
    pub latest_version: u32,
    pub tags: Tags,
}

#[derive(Debug, Clone)]
pub struct ModelAccessKey {
    pub account: u64,
    pub user: Option<String>,
    pub active: bool,
    pub created_at_index: u64,
    pub deactivated_at_index: u64,
}

/// Returns the time of the command at a log index.
pub fn time_at(index: u64) -> u64 {
    START_MS + 1000 * index
}

pub struct Model {
    index: u64,
    pub suspended_accounts: BTreeSet<u64>,
    pub users: BTreeMap<String, ModelUser>,
    pub groups: BTreeMap<String, ModelGroup>,
    pub roles: BTreeMap<String, ModelRole>,
    /// The earliest valid issue time of sessions, by user id, role id or account.
    pub sessions_valid_after: BTreeMap<String, u64>,
    pub policies: BTreeMap<String, ModelPolicy>,
    pub access_keys: BTreeMap<String, ModelAccessKey>,
    /// The log index at which each entity or account last lost a permission, by id.
    rights_removed: BTreeMap<String, u64>,
}

impl ModelPolicy {
    pub fn arn_and_default_document(&self) -> (String, String) {
        let arn = format!("arn:aws:iam::{:012}:policy{}{}", self.account, self.path, self.name);
        (arn, self.versions[&self.default_version].0.clone())
    }
}

impl Model {
    /// Returns the model state that matches `TestNode::initialised`.
    pub fn initialised() -> Self {
        let root = |(account, created_at_index)| ModelAccessKey {
            account,
            user: None,
            active: true,
            created_at_index,
            deactivated_at_index: 0,
        };
        let roots = ACCOUNTS.into_iter().zip(2..).map(root);
        Self {
            index: 3,
            suspended_accounts: BTreeSet::new(),
            users: BTreeMap::new(),
            groups: BTreeMap::new(),
            roles: BTreeMap::new(),
            sessions_valid_after: BTreeMap::new(),
            policies: BTreeMap::new(),
            access_keys: ACCESS_KEYS.map(String::from).into_iter().zip(roots).collect(),
            rights_removed: BTreeMap::new(),
        }
    }

    /// Returns the time of the current command; see [`time_at`].
    fn clock(&self) -> u64 {
        time_at(self.index)
    }

    pub fn rights_removed_at(&self, id: &str) -> u64 {
        self.rights_removed.get(id).copied().unwrap_or_default()
    }

    /// Returns every distinct policy document in use.
    pub fn documents(&self) -> BTreeSet<(bool, &String, Option<&String>)> {
        let users = self.users.values().map(|user| &user.permissions);
        let roles = self.roles.values().map(|role| &role.permissions);
        let holders = users.chain(self.groups.values().map(|group| &group.permissions));
        let holders = holders.chain(roles);
        let inline = holders.flat_map(|permissions| permissions.inline.values());
        let versions = self.policies.values().flat_map(|policy| policy.versions.values());
        let plain = inline.chain(versions.map(|(document, _)| document));
        let trust = self
            .roles
            .values()
            .map(|role| (true, &role.trust_policy.0, role.trust_policy.1.as_ref()));
        plain.map(|document| (false, document, None)).chain(trust).collect()
    }

    /// Returns a policy's uses: users, groups, user boundaries, roles and role boundaries.
    pub fn policy_uses(&self, policy: &str) -> Vec<String> {
        let mut uses = Vec::new();
        for user in self.users.values() {
            if user.permissions.attached.contains(policy) {
                uses.push(format!("1 {}", user.id));
            }
            if user.boundary.as_deref() == Some(policy) {
                uses.push(format!("3 {}", user.id));
            }
        }
        for role in self.roles.values() {
            if role.permissions.attached.contains(policy) {
                uses.push(format!("4 {}", role.id));
            }
            if role.boundary.as_deref() == Some(policy) {
                uses.push(format!("5 {}", role.id));
            }
        }
        let groups = self.groups.values().filter(|g| g.permissions.attached.contains(policy));
        uses.extend(groups.map(|group| format!("2 {}", group.id)));
        uses.sort();
        uses
    }

    /// Returns the names and documents of a user's identity policies.
    pub fn identity_policies(&self, user: &ModelUser) -> Vec<(String, String)> {
        let mut holders = vec![(format!("user/{}", user.name), &user.permissions)];
        for id in &user.groups {
            let group = &self.groups[id];
            holders.push((format!("group/{}", group.name), &group.permissions));
        }
        let mut all = Vec::new();
        for (of, permissions) in holders {
            let inline = permissions.inline.iter();
            all.extend(inline.map(|(name, text)| (format!("{of}/{name}"), text.clone())));
            all.extend(
                permissions.attached.iter().map(|id| self.policies[id].arn_and_default_document()),
            );
        }
        all
    }

    pub fn apply(&mut self, at: u64, author: &Author, operation: &Operation) -> OutcomeResult {
        self.index += 1;
        if !self.is_author_fresh(at, author) {
            return stale();
        }
        self.execute(at, operation).unwrap_or_else(|refusal| refusal)
    }

    /// Returns whether the author's permissions are unchanged since log index `at`.
    fn is_author_fresh(&self, at: u64, author: &Author) -> bool {
        let (account, user, key) = match author {
            Author::System => return true,
            Author::AccountRoot(account, key) => (*account, None, Some(*key)),
            Author::User(account, number, key) => (*account, Some(user_id(*number)), *key),
            Author::Session(account, number, issued) => {
                return self.is_session_fresh(at, *account, &role_id(*number), *issued);
            }
        };
        let mut dependencies = BTreeSet::new();
        let mut accounts = vec![account];
        if let Some(id) = key {
            let Some(key) = self.access_keys.get(id) else { return false };
            if !key.active
                || key.created_at_index > at
                || key.deactivated_at_index > at
                || key.user != user
            {
                return false;
            }
            accounts.push(key.account);
        }
        if let Some(id) = user {
            let Some(user) = self.users.get(&id) else { return false };
            accounts.push(user.account);
            dependencies.insert(id);
            dependencies.extend(user.permissions.attached.iter().cloned());
            dependencies.extend(user.boundary.iter().cloned());
            for id in &user.groups {
                dependencies.insert(id.clone());
                dependencies.extend(self.groups[id].permissions.attached.iter().cloned());
            }
        }
        dependencies.extend(accounts.iter().map(ToString::to_string));
        !accounts.iter().any(|account| self.suspended_accounts.contains(account))
            && dependencies.iter().all(|id| self.rights_removed_at(id) <= at)
    }

    fn is_session_fresh(&self, at: u64, account: u64, role: &str, issued: u64) -> bool {
        let Some(role) = self.roles.get(role) else { return false };
        let accounts = [account, role.account];
        let mut dependencies: BTreeSet<_> = role.permissions.attached.iter().cloned().collect();
        dependencies.extend(role.boundary.iter().cloned());
        dependencies.insert(role.id.clone());
        dependencies.extend(accounts.iter().map(ToString::to_string));
        !accounts.iter().any(|account| self.suspended_accounts.contains(account))
            && dependencies.iter().all(|id| self.rights_removed_at(id) <= at)
            && self.sessions_valid_after.get(&role.id).is_none_or(|from| issued >= *from)
    }

    fn role(&mut self, at: u64, account: u64, name: &str) -> ModelResult<&mut ModelRole> {
        check_account_and_name(account, name)?;
        let role =
            self.roles.values().find(|r| r.account == account && eq_ignore_case(&r.name, name));
        let id = role.ok_or(rejected(Reason::RoleNotFound))?.id.clone();
        self.check_not_stale(at, &id)?;
        Ok(self.roles.get_mut(&id).unwrap())
    }

    fn user(&mut self, at: u64, account: u64, name: &str) -> ModelResult<&mut ModelUser> {
        check_account_and_name(account, name)?;
        let user =
            self.users.values().find(|u| u.account == account && eq_ignore_case(&u.name, name));
        let id = user.ok_or(rejected(Reason::UserNotFound))?.id.clone();
        self.check_not_stale(at, &id)?;
        Ok(self.users.get_mut(&id).unwrap())
    }

    fn group(&mut self, at: u64, account: u64, name: &str) -> ModelResult<&mut ModelGroup> {
        check_account_and_name(account, name)?;
        let group =
            self.groups.values().find(|g| g.account == account && eq_ignore_case(&g.name, name));
        let id = group.ok_or(rejected(Reason::GroupNotFound))?.id.clone();
        self.check_not_stale(at, &id)?;
        Ok(self.groups.get_mut(&id).unwrap())
    }

    fn policy(&mut self, at: u64, account: u64, name: &str) -> ModelResult<&mut ModelPolicy> {
        check_account_and_name(account, name)?;
        let policy =
            self.policies.values().find(|p| p.account == account && eq_ignore_case(&p.name, name));
        let id = policy.ok_or(rejected(Reason::ManagedPolicyNotFound))?.id.clone();
        self.check_not_stale(at, &id)?;
        Ok(self.policies.get_mut(&id).unwrap())
    }

    /// Returns the id, inline policy size limit and policies of a user, group or role.
    fn policy_holder(
        &mut self,
        at: u64,
        entity: Option<&EntityRef>,
    ) -> ModelResult<(String, usize, &mut ModelPermissions)> {
        let (kind, account, name) = entity_parts(entity)?;
        match kind {
            EntityKind::User => {
                let user = self.user(at, account, name)?;
                Ok((user.id.clone(), 2048, &mut user.permissions))
            }
            EntityKind::Group => {
                let group = self.group(at, account, name)?;
                Ok((group.id.clone(), 5120, &mut group.permissions))
            }
            EntityKind::Role => {
                let role = self.role(at, account, name)?;
                Ok((role.id.clone(), 10240, &mut role.permissions))
            }
            _ => Err(rejected(Reason::Malformed)),
        }
    }

    fn access_key_owner(
        &mut self,
        at: u64,
        account: u64,
        user: &str,
    ) -> ModelResult<Option<String>> {
        if user.is_empty() {
            return check_account_exists(account).map(|()| None);
        }
        self.user(at, account, user).map(|user| Some(user.id.clone()))
    }

    fn access_key(
        &mut self,
        at: u64,
        account: u64,
        user: &str,
        id: &str,
    ) -> ModelResult<&mut ModelAccessKey> {
        ensure(is_valid_name(id), Reason::Malformed)?;
        let owner = self.access_key_owner(at, account, user)?;
        let key =
            self.access_keys.get_mut(id).filter(|key| key.account == account && key.user == owner);
        key.ok_or(rejected(Reason::AccessKeyNotFound))
    }

    /// Checks that a name is available for a new entity.
    fn check_name_free(&self, account: u64, name: &str, kind: EntityKind) -> ModelResult<()> {
        check_account_and_name(account, name)?;
        let taken = |owner: u64, other: &str| owner == account && eq_ignore_case(other, name);
        let (taken, reason) = match kind {
            EntityKind::User => {
                (self.users.values().any(|u| taken(u.account, &u.name)), Reason::UserExists)
            }
            EntityKind::Group => {
                (self.groups.values().any(|g| taken(g.account, &g.name)), Reason::GroupExists)
            }
            EntityKind::Role => {
                (self.roles.values().any(|r| taken(r.account, &r.name)), Reason::RoleExists)
            }
            _ => {
                let any = self.policies.values().any(|p| taken(p.account, &p.name));
                (any, Reason::ManagedPolicyExists)
            }
        };
        ensure(!taken, reason)
    }

    fn check_not_stale(&self, at: u64, id: &str) -> ModelResult<()> {
        if self.rights_removed_at(id) > at { Err(stale()) } else { Ok(()) }
    }

    fn remove_rights(&mut self, id: &str) {
        self.rights_removed.insert(id.to_owned(), self.index);
    }
}

fn ensure(holds: bool, reason: Reason) -> ModelResult<()> {
    if holds { Ok(()) } else { Err(rejected(reason)) }
}

fn entity_parts(entity: Option<&EntityRef>) -> ModelResult<(EntityKind, u64, &str)> {
    let entity = entity.ok_or(rejected(Reason::Malformed))?;
    Ok((entity.kind(), entity.account, entity.name.as_str()))
}

/// In these tests, only names with a slash are invalid.
fn is_valid_name(name: &str) -> bool {
    !name.contains('/')
}

fn is_valid_path(path: &str) -> bool {
    path.starts_with('/')
}

fn check_account_and_name(account: u64, name: &str) -> ModelResult<()> {
    ensure(is_valid_name(name), Reason::Malformed)?;
    check_account_exists(account)
}

fn check_account_exists(account: u64) -> ModelResult<()> {
    ensure(account < 1_000_000_000_000, Reason::Malformed)?;
    ensure(ACCOUNTS.contains(&account), Reason::AccountNotFound)
}

fn eq_ignore_case(a: &str, b: &str) -> bool {
    a.to_lowercase() == b.to_lowercase()
}

fn check_no_policies(permissions: &ModelPermissions) -> ModelResult<()> {
    ensure(permissions.inline.is_empty(), Reason::HasInlinePolicies)?;
    ensure(permissions.attached.is_empty(), Reason::HasAttachedPolicies)
}

fn add_tags(tags: &mut Tags, new: &Tags) -> ModelResult<()> {
    for name in new.keys() {
        let twice = new.keys().any(|other| other != name && eq_ignore_case(other, name));
        ensure(!twice, Reason::DuplicateTagKeys)?;
        tags.retain(|old, _| !eq_ignore_case(old, name));
    }
    tags.extend(new.clone());
    ensure(tags.len() <= 50, Reason::EntityTagLimit)
}
