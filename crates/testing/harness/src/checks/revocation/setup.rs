//! Sets up one race: gives a principal the right to use a key, and builds the call that revokes it.

use anyhow::Result;

use super::iam_fixture::{self, INLINE_POLICY_NAME, IamFixture};
use super::owner::AccountOwner;
use super::right::RevocationKind;
use super::session;
use super::worker::Mutation;
use crate::checks::revocation::keys::{
    ACTIONS, OTHER_ACCOUNT, Statement, create_grant, create_key, key_policy, root_arn,
};
use crate::checks::revocation::owner::iam_action;
use crate::checks::revocation::right::{Revocation, Right};
use crate::client::AccessKey;

/// The principals that can be given rights.
pub(super) struct Principals {
    /// The access key of the root user of [`OTHER_ACCOUNT`].
    pub(super) other_account_access_key: AccessKey,
    pub(super) iam_fixture: IamFixture,
}

impl RevocationKind {
    /// Gives a principal the right to use a key, in a way that this kind of revocation can undo.
    pub(super) async fn set_up_right(
        self,
        owner: &mut AccountOwner,
        principals: &Principals,
    ) -> Result<Right> {
        let foreign = |key_arn, revocation| Right {
            key_arn,
            allowed_mutation: Mutation::CreateGrant,
            holder_access_key: principals.other_account_access_key.clone(),
            revocation,
        };
        let allowed: [Statement<'_>; 1] = [("Allow", &ACTIONS)];
        let denied: [Statement<'_>; 2] = [("Allow", &ACTIONS), ("Deny", &["kms:*"])];
        match self {
            Self::KeyPolicyRemoval => {
                let key_arn = create_key(owner, &root_arn(OTHER_ACCOUNT), &allowed).await?;
                Ok(foreign(
                    key_arn,
                    Revocation::PutKeyPolicy(key_policy(&root_arn(OTHER_ACCOUNT), &[])),
                ))
            }
            Self::KeyPolicyDeny => {
                let key_arn = create_key(owner, &root_arn(OTHER_ACCOUNT), &allowed).await?;
                Ok(foreign(
                    key_arn,
                    Revocation::PutKeyPolicy(key_policy(&root_arn(OTHER_ACCOUNT), &denied)),
                ))
            }
            Self::RevokedGrant => {
                let key_arn = create_key(owner, &root_arn(OTHER_ACCOUNT), &[]).await?;
                let grant = create_grant(owner, &key_arn).await?;
                Ok(foreign(key_arn, Revocation::RevokeGrant(grant)))
            }
            Self::DisabledKey => {
                let key_arn = create_key(owner, &root_arn(OTHER_ACCOUNT), &allowed).await?;
                Ok(foreign(key_arn, Revocation::DisableKey))
            }
            Self::DeletedAccessKey
            | Self::InactiveAccessKey
            | Self::DeletedUserPolicy
            | Self::RemovedFromGroup
            | Self::DetachedPolicy => self.set_up_user_right(owner, &principals.iam_fixture).await,
            _ => session::set_up_right(self, owner, &principals.iam_fixture).await,
        }
    }

    async fn set_up_user_right(
        self,
        owner: &mut AccountOwner,
        iam_fixture: &IamFixture,
    ) -> Result<Right> {
        let IamFixture {
            user,
            user_access_key: user_key,
            allowed_user,
            toggled_access_key: toggled_key,
            group,
            policy_arn,
            ..
        } = iam_fixture;
        let document = iam_fixture::allow_policy();
        let holder_key = match self {
            Self::DeletedAccessKey => &iam_fixture::create_access_key(owner, allowed_user).await?,
            Self::InactiveAccessKey => toggled_key,
            _ => user_key,
        };
        let of_key = vec![("UserName", &**allowed_user), ("AccessKeyId", &holder_key.id)];
        let of_policy = vec![("UserName", &**user), ("PolicyName", INLINE_POLICY_NAME)];
        let of_group = vec![("GroupName", &**group), ("UserName", user)];
        let of_user = vec![("UserName", &**user), ("PolicyArn", policy_arn)];
        let status = |status| [&of_key[..], &[("Status", status)]].concat();
        let written = || [&of_policy[..], &[("PolicyDocument", &document)]].concat();
        let (giving, revocation) = match self {
            Self::InactiveAccessKey => {
                let giving = ("UpdateAccessKey", status("Active"));
                (Some(giving), ("UpdateAccessKey", status("Inactive")))
            }
            Self::DeletedUserPolicy => {
                (Some(("PutUserPolicy", written())), ("DeleteUserPolicy", of_policy))
            }
            Self::RemovedFromGroup => {
                let giving = ("AddUserToGroup", of_group.clone());
                (Some(giving), ("RemoveUserFromGroup", of_group))
            }
            Self::DetachedPolicy => {
                let giving = ("AttachUserPolicy", of_user.clone());
                (Some(giving), ("DetachUserPolicy", of_user))
            }
            // The access key to delete was created above.
            _ => (None, ("DeleteAccessKey", of_key)),
        };
        if let Some((action, parameters)) = giving {
            owner.call_iam(action, &parameters).await?;
        }
        let (action, parameters) = revocation;
        Ok(Right {
            key_arn: iam_fixture.key_arn.clone(),
            allowed_mutation: Mutation::TagResource,
            holder_access_key: holder_key.clone(),
            revocation: Revocation::Iam(vec![iam_action(action, &parameters)]),
        })
    }
}
