//! Compares accounts, access keys, sessions and the entities of IAM.
//!
//! Names, paths and tags decide about access, because policies test them.

use std::fmt::Display;

use keystead_types::{AccountId, UnixMillis};

use super::findings::{Comparison, Likeness};
use crate::model::{AccessKey, Account, Group, ManagedPolicy, OidcProvider, Role, User};
use crate::record_id::RecordId;

impl Comparison<'_> {
    pub(super) fn accounts(&mut self) {
        // No command deletes an account.
        for theirs in self.theirs.accounts() {
            let Account {
                id,
                suspended,
                service,
                sessions_valid_after,
                suspension_cutoff,
                created: _,
                rights_removed_at: _,
            } = theirs;
            let Some(ours) = self.ours.account(*id) else {
                self.only_there("account", RecordId::Account(*id));
                continue;
            };
            if *suspended && !ours.suspended {
                self.revoked("account", RecordId::Account(*id), "suspended");
            } else if *suspension_cutoff > ours.suspension_cutoff {
                self.all_sessions_revoked(*id);
            }
            if *sessions_valid_after > ours.sessions_valid_after {
                self.sessions_revoked(RecordId::AccountRoot(*id));
            }
            let same_access = *service == ours.service;
            let same_details = *suspended == ours.suspended;
            self.in_both("account", RecordId::Account(*id), Likeness { same_access, same_details });
        }
    }

    pub(super) fn access_keys(&mut self) {
        for ours in self.ours.access_keys.values() {
            let AccessKey {
                id,
                account,
                user,
                encrypted_secret,
                created,
                active,
                version,
                rights_removed_at: _,
            } = &**ours;
            let subject = RecordId::AccessKey(id.clone());
            let Some(theirs) = self.theirs.access_key(id) else {
                if *active {
                    self.entity_only_here("access key", subject, *account, *created);
                }
                continue;
            };
            if *active && !theirs.active {
                self.revoked("access key", subject.clone(), "inactive");
            } else if *active && theirs.version > *version {
                self.sessions_revoked(RecordId::AccessKeySessions(id.clone()));
            }
            let same_access = *account == theirs.account
                && *user == theirs.user
                && *encrypted_secret == theirs.encrypted_secret;
            let same_details = *active == theirs.active;
            self.in_both("access key", subject, Likeness { same_access, same_details });
        }
        for theirs in self.theirs.access_keys.values() {
            if self.ours.access_key(&theirs.id).is_none() {
                self.only_there("access key", RecordId::AccessKey(theirs.id.clone()));
            }
        }
    }

    pub(super) fn users(&mut self) {
        for ours in self.ours.iam.users.all() {
            let User {
                id,
                account,
                created,
                path,
                name,
                tags,
                permissions,
                boundary,
                groups,
                sessions_valid_after,
                rights_removed_at: _,
            } = &**ours;
            let Some(theirs) = self.theirs.user(id) else {
                self.entity_only_here("user", entity(ours.arn()), *account, *created);
                continue;
            };
            let same_access = *path == theirs.path
                && *name == theirs.name
                && *tags == theirs.tags
                && *permissions == theirs.permissions
                && *boundary == theirs.boundary
                && *groups == theirs.groups;
            self.in_both("user", entity(ours.arn()), Likeness { same_access, same_details: true });
            if theirs.sessions_valid_after > *sessions_valid_after {
                self.sessions_ended(entity(ours.arn()), *account, theirs.sessions_valid_after);
            }
        }
        for theirs in self.theirs.iam.users.all() {
            if self.ours.user(&theirs.id).is_none() {
                self.only_there("user", entity(theirs.arn()));
            }
        }
    }

    pub(super) fn roles(&mut self) {
        for ours in self.ours.iam.roles.all() {
            let Role {
                id,
                account,
                created,
                path,
                name,
                tags,
                permissions,
                boundary,
                trust_policy,
                max_session_seconds,
                description,
                sessions_valid_after,
                rights_removed_at: _,
            } = &**ours;
            let Some(theirs) = self.theirs.role(id) else {
                self.entity_only_here("role", entity(ours.arn()), *account, *created);
                continue;
            };
            let same_access = *path == theirs.path
                && *name == theirs.name
                && *tags == theirs.tags
                && *permissions == theirs.permissions
                && *boundary == theirs.boundary
                && *max_session_seconds == theirs.max_session_seconds
                && trust_policy.id == theirs.trust_policy.id;
            let same_details = *description == theirs.description;
            self.in_both("role", entity(ours.arn()), Likeness { same_access, same_details });
            if theirs.sessions_valid_after > *sessions_valid_after {
                self.sessions_ended(entity(ours.arn()), *account, theirs.sessions_valid_after);
            }
        }
        for theirs in self.theirs.iam.roles.all() {
            if self.ours.role(&theirs.id).is_none() {
                self.only_there("role", entity(theirs.arn()));
            }
        }
    }

    pub(super) fn groups(&mut self) {
        for ours in self.ours.iam.groups.all() {
            let Group { id, account, created, path, name, permissions, rights_removed_at: _ } =
                &**ours;
            let Some(theirs) = self.theirs.group(id) else {
                self.entity_only_here("group", entity(ours.arn()), *account, *created);
                continue;
            };
            let same_access =
                *path == theirs.path && *name == theirs.name && *permissions == theirs.permissions;
            self.in_both("group", entity(ours.arn()), Likeness { same_access, same_details: true });
        }
        for theirs in self.theirs.iam.groups.all() {
            if self.ours.group(&theirs.id).is_none() {
                self.only_there("group", entity(theirs.arn()));
            }
        }
    }

    pub(super) fn managed_policies(&mut self) {
        for ours in self.ours.iam.policies.all() {
            let ManagedPolicy {
                id,
                account,
                created,
                path,
                name,
                tags,
                description,
                versions,
                default_version,
                updated: _,
                highest_version_used: _,
                rights_removed_at: _,
            } = &**ours;
            let Some(theirs) = self.theirs.managed_policy(id) else {
                self.entity_only_here("policy", entity(ours.arn()), *account, *created);
                continue;
            };
            let our_versions = versions.iter().map(|one| (one.number, one.policy.id));
            let their_versions = theirs.versions.iter().map(|one| (one.number, one.policy.id));
            let same_access = *path == theirs.path
                && *name == theirs.name
                && *tags == theirs.tags
                && ours.default_version().policy == theirs.default_version().policy;
            let same_details = *description == theirs.description
                && *default_version == theirs.default_version
                && our_versions.eq(their_versions);
            self.in_both("policy", entity(ours.arn()), Likeness { same_access, same_details });
        }
        for theirs in self.theirs.iam.policies.all() {
            if self.ours.managed_policy(&theirs.id).is_none() {
                self.only_there("policy", entity(theirs.arn()));
            }
        }
    }

    pub(super) fn oidc_providers(&mut self) {
        for ours in self.ours.iam.oidc_providers.all() {
            let OidcProvider {
                id,
                account,
                created,
                issuer,
                client_ids,
                tags,
                thumbprints,
                rights_removed_at: _,
            } = &**ours;
            let Some(theirs) = self.theirs.oidc_provider(id) else {
                self.entity_only_here("OIDC provider", entity(ours.arn()), *account, *created);
                continue;
            };
            let same_access = *issuer == theirs.issuer
                && *client_ids == theirs.client_ids
                && *tags == theirs.tags;
            let same_details = *thumbprints == theirs.thumbprints;
            self.in_both(
                "OIDC provider",
                entity(ours.arn()),
                Likeness { same_access, same_details },
            );
        }
        for theirs in self.theirs.iam.oidc_providers.all() {
            if self.ours.oidc_provider(&theirs.id).is_none() {
                self.only_there("OIDC provider", entity(theirs.arn()));
            }
        }
    }

    /// A history without the account has deleted nothing in it.
    fn entity_only_here(
        &mut self,
        kind: &'static str,
        subject: RecordId,
        account: AccountId,
        created: UnixMillis,
    ) {
        if self.theirs.account(account).is_some() {
            self.only_here(kind, subject, created);
        }
    }

    /// A new incarnation ends all sessions at one time. That takes one line for each account.
    fn sessions_ended(&mut self, owner: RecordId, account: AccountId, time: UnixMillis) {
        let time_of_root = self.theirs.account(account).map(|root| root.sessions_valid_after);
        if self.theirs.incarnation() != self.ours.incarnation() && time_of_root == Some(time) {
            self.all_sessions_revoked(account);
        } else {
            self.sessions_revoked(owner);
        }
    }

    fn all_sessions_revoked(&mut self, account: AccountId) {
        self.sessions_revoked(RecordId::AccountMembers(account));
    }
}

fn entity(arn: impl Display) -> RecordId {
    RecordId::IamEntity(arn.to_string())
}
