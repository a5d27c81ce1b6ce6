//! Rights (permissions to use a key), their holders, and how each kind is revoked.

use anyhow::{Context, Result};
use keystead_api::kms;

use super::owner::{AccountOwner, AcknowledgedCall};
use super::worker::Mutation;
use crate::checks::revocation::owner::IamAction;
use crate::client::AccessKey;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RevocationKind {
    /// The new key policy no longer names the user.
    KeyPolicyRemoval,
    /// The new key policy still names the user, but denies it everything.
    KeyPolicyDeny,
    RevokedGrant,
    DisabledKey,
    DeletedAccessKey,
    InactiveAccessKey,
    DeletedUserPolicy,
    RemovedFromGroup,
    DetachedPolicy,
    /// In this and all following kinds, the holder of the right is a session.
    /// This kind deactivates the access key with which the session was obtained.
    InactiveIssuingAccessKey,
    DeletedIssuingAccessKey,
    DeletedUser,
    DeletedRole,
    DeletedRolePolicy,
    /// A new role policy denies all actions to sessions that were issued before a given time.
    DenyOlderSessions,
    /// An operator revokes all sessions of the role.
    RevokedSessions,
}

pub(super) const KINDS: [RevocationKind; 16] = [
    RevocationKind::KeyPolicyRemoval,
    RevocationKind::KeyPolicyDeny,
    RevocationKind::RevokedGrant,
    RevocationKind::DisabledKey,
    RevocationKind::DeletedAccessKey,
    RevocationKind::InactiveAccessKey,
    RevocationKind::DeletedUserPolicy,
    RevocationKind::RemovedFromGroup,
    RevocationKind::DetachedPolicy,
    RevocationKind::InactiveIssuingAccessKey,
    RevocationKind::DeletedIssuingAccessKey,
    RevocationKind::DeletedUser,
    RevocationKind::DeletedRole,
    RevocationKind::DeletedRolePolicy,
    RevocationKind::DenyOlderSessions,
    RevocationKind::RevokedSessions,
];

pub(super) struct Right {
    pub(super) key_arn: String,
    /// The mutating operation that the holder may call.
    pub(super) allowed_mutation: Mutation,
    pub(super) holder_access_key: AccessKey,
    pub(super) revocation: Revocation,
}

/// The call that revokes a right, with its arguments.
pub(super) enum Revocation {
    PutKeyPolicy(String),
    RevokeGrant(String),
    DisableKey,
    /// IAM actions to run in order.
    Iam(Vec<IamAction>),
    /// Revokes the sessions of the role with this name.
    RevokeSessions(String),
}

impl RevocationKind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::KeyPolicyRemoval => "PutKeyPolicy without the user",
            Self::KeyPolicyDeny => "PutKeyPolicy with a denial",
            Self::RevokedGrant => "RevokeGrant",
            Self::DisabledKey => "DisableKey",
            Self::DeletedAccessKey => "DeleteAccessKey",
            Self::InactiveAccessKey => "UpdateAccessKey",
            Self::DeletedUserPolicy => "DeleteUserPolicy",
            Self::RemovedFromGroup => "RemoveUserFromGroup",
            Self::DetachedPolicy => "DetachUserPolicy",
            Self::InactiveIssuingAccessKey => "UpdateAccessKey of a session",
            Self::DeletedIssuingAccessKey => "DeleteAccessKey of a session",
            Self::DeletedUser => "DeleteUser of a session",
            Self::DeletedRole => "DeleteRole",
            Self::DeletedRolePolicy => "DeleteRolePolicy",
            Self::DenyOlderSessions => "PutRolePolicy denying older sessions",
            Self::RevokedSessions => "revoke-sessions",
        }
    }
}

impl Right {
    pub(super) async fn revoke(&self, owner: &mut AccountOwner) -> Result<AcknowledgedCall<()>> {
        let key_id = Some(self.key_arn.clone());
        match &self.revocation {
            Revocation::PutKeyPolicy(policy) => {
                let policy = Some(policy.clone());
                let input = kms::PutKeyPolicyRequest { key_id, policy, ..Default::default() };
                Ok(owner.call_kms::<_, kms::PutKeyPolicyResponse>(&input).await?.without_output())
            }
            Revocation::RevokeGrant(id) => {
                let grant_id = Some(id.clone());
                let input = kms::RevokeGrantRequest { key_id, grant_id, dry_run: None };
                Ok(owner.call_kms::<_, kms::RevokeGrantResponse>(&input).await?.without_output())
            }
            Revocation::DisableKey => {
                let input = kms::DisableKeyRequest { key_id };
                Ok(owner.call_kms::<_, kms::DisableKeyResponse>(&input).await?.without_output())
            }
            Revocation::Iam(steps) => {
                let (first, rest) = steps.split_first().context("nothing to revoke")?;
                let mut done = owner.run_iam_action(first).await?;
                for step in rest {
                    done = AcknowledgedCall {
                        invoked_at: done.invoked_at,
                        ..owner.run_iam_action(step).await?
                    };
                }
                Ok(done)
            }
            Revocation::RevokeSessions(role) => owner.revoke_sessions(role).await,
        }
    }
}
