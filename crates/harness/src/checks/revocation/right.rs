//! Rights (permissions to use a key), their holders, and how each kind is revoked.

use anyhow::{Context, Result};
use keystead_api::kms;

use super::owner::{Acknowledged, Owner};
use super::worker::Mutation;
use crate::checks::revocation::owner::Step;
use crate::client::AccessKey;

/// The way in which a right is revoked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// The new key policy no longer names the user.
    PolicyWithout,
    /// The new key policy still names the user, but denies it everything.
    PolicyDenying,
    Grant,
    Key,
    DeletedAccessKey,
    InactiveAccessKey,
    UserPolicy,
    Membership,
    Attachment,
    /// Deactivates the access key that issued a session. Sessions hold all later kinds too.
    InactiveIssuer,
    DeletedIssuer,
    DeletedUser,
    DeletedRole,
    RolePolicy,
    /// A policy of the role denies everything to sessions issued before a given time.
    OlderSessions,
    /// An operator revokes all sessions of the role.
    RevokedSessions,
}

pub(super) const KINDS: [Kind; 16] = [
    Kind::PolicyWithout,
    Kind::PolicyDenying,
    Kind::Grant,
    Kind::Key,
    Kind::DeletedAccessKey,
    Kind::InactiveAccessKey,
    Kind::UserPolicy,
    Kind::Membership,
    Kind::Attachment,
    Kind::InactiveIssuer,
    Kind::DeletedIssuer,
    Kind::DeletedUser,
    Kind::DeletedRole,
    Kind::RolePolicy,
    Kind::OlderSessions,
    Kind::RevokedSessions,
];

/// A principal's right to use a key.
pub(super) struct Right {
    /// The ARN of the key that may be used.
    pub(super) key: String,
    /// The mutating operation that the holder may call.
    pub(super) mutation: Mutation,
    pub(super) holder: AccessKey,
    pub(super) revocation: Revocation,
}

pub(super) enum Revocation {
    PutKeyPolicy(String),
    RevokeGrant(String),
    DisableKey,
    /// IAM actions to run in order.
    Iam(Vec<Step>),
    /// Revokes the sessions of the role with this name.
    Sessions(String),
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::PolicyWithout => "PutKeyPolicy without the user",
            Self::PolicyDenying => "PutKeyPolicy with a denial",
            Self::Grant => "RevokeGrant",
            Self::Key => "DisableKey",
            Self::DeletedAccessKey => "DeleteAccessKey",
            Self::InactiveAccessKey => "UpdateAccessKey",
            Self::UserPolicy => "DeleteUserPolicy",
            Self::Membership => "RemoveUserFromGroup",
            Self::Attachment => "DetachUserPolicy",
            Self::InactiveIssuer => "UpdateAccessKey of a session",
            Self::DeletedIssuer => "DeleteAccessKey of a session",
            Self::DeletedUser => "DeleteUser of a session",
            Self::DeletedRole => "DeleteRole",
            Self::RolePolicy => "DeleteRolePolicy",
            Self::OlderSessions => "PutRolePolicy denying older sessions",
            Self::RevokedSessions => "revoke-sessions",
        }
    }
}

impl Right {
    /// Revokes the right.
    ///
    /// # Errors
    /// The errors of [`Owner::kms`], [`Owner::iam`] and [`Owner::revoke_sessions`].
    pub(super) async fn revoke(&self, owner: &mut Owner) -> Result<Acknowledged<()>> {
        let key_id = Some(self.key.clone());
        match &self.revocation {
            Revocation::PutKeyPolicy(policy) => {
                let policy = Some(policy.clone());
                let input = kms::PutKeyPolicyRequest { key_id, policy, ..Default::default() };
                Ok(owner.kms::<_, kms::PutKeyPolicyResponse>(&input).await?.done())
            }
            Revocation::RevokeGrant(id) => {
                let grant_id = Some(id.clone());
                let input = kms::RevokeGrantRequest { key_id, grant_id, dry_run: None };
                Ok(owner.kms::<_, kms::RevokeGrantResponse>(&input).await?.done())
            }
            Revocation::DisableKey => {
                let input = kms::DisableKeyRequest { key_id };
                Ok(owner.kms::<_, kms::DisableKeyResponse>(&input).await?.done())
            }
            Revocation::Iam(steps) => {
                let (first, rest) = steps.split_first().context("nothing to revoke")?;
                let mut done = owner.step(first).await?;
                for step in rest {
                    done = Acknowledged { invoked: done.invoked, ..owner.step(step).await? };
                }
                Ok(done)
            }
            Revocation::Sessions(role) => owner.revoke_sessions(role).await,
        }
    }
}
