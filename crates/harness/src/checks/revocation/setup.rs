//! Gives a principal the right to use a key, and prepares the revocation for a race.

use anyhow::Result;

use super::iam_fixture::{self, IamFixture, POLICY};
use super::owner::Owner;
use super::right::RevocationKind;
use super::session;
use super::worker::Mutation;
use crate::checks::revocation::keys::{
    ACTIONS, Statement, TENANT, create_key, grant, policy, root,
};
use crate::checks::revocation::owner::step;
use crate::checks::revocation::right::{Revocation, Right};
use crate::client::AccessKey;

/// The principals that can be given rights.
pub(super) struct Principals {
    /// The root of the account [`TENANT`].
    pub(super) tenant: AccessKey,
    pub(super) iam_fixture: IamFixture,
}

impl RevocationKind {
    /// Gives a principal a right that this kind of revocation removes.
    ///
    /// # Errors
    /// The errors of [`Owner::kms`] and [`Owner::iam`].
    pub(super) async fn set_up_right(
        self,
        owner: &mut Owner,
        principals: &Principals,
    ) -> Result<Right> {
        let foreign = |key, revocation| Right {
            key,
            mutation: Mutation::CreateGrant,
            holder: principals.tenant.clone(),
            revocation,
        };
        let allowed: [Statement<'_>; 1] = [("Allow", &ACTIONS)];
        let denied: [Statement<'_>; 2] = [("Allow", &ACTIONS), ("Deny", &["kms:*"])];
        match self {
            Self::KeyPolicyRemoval => {
                let key = create_key(owner, &root(TENANT), &allowed).await?;
                Ok(foreign(key, Revocation::PutKeyPolicy(policy(&root(TENANT), &[]))))
            }
            Self::KeyPolicyDeny => {
                let key = create_key(owner, &root(TENANT), &allowed).await?;
                Ok(foreign(key, Revocation::PutKeyPolicy(policy(&root(TENANT), &denied))))
            }
            Self::Grant => {
                let key = create_key(owner, &root(TENANT), &[]).await?;
                let grant = grant(owner, &key).await?;
                Ok(foreign(key, Revocation::RevokeGrant(grant)))
            }
            Self::Key => {
                let key = create_key(owner, &root(TENANT), &allowed).await?;
                Ok(foreign(key, Revocation::DisableKey))
            }
            Self::DeletedAccessKey
            | Self::InactiveAccessKey
            | Self::UserPolicy
            | Self::GroupMembership
            | Self::PolicyAttachment => {
                self.set_up_user_right(owner, &principals.iam_fixture).await
            }
            _ => session::set_up_right(self, owner, &principals.iam_fixture).await,
        }
    }

    async fn set_up_user_right(self, owner: &mut Owner, iam_fixture: &IamFixture) -> Result<Right> {
        let IamFixture { user, user_key, entitled, toggled_key, group, policy, .. } = iam_fixture;
        let document = iam_fixture::document();
        let holder = match self {
            Self::DeletedAccessKey => &iam_fixture::access_key(owner, entitled).await?,
            Self::InactiveAccessKey => toggled_key,
            _ => user_key,
        };
        let of_key = vec![("UserName", &**entitled), ("AccessKeyId", &holder.id)];
        let of_policy = vec![("UserName", &**user), ("PolicyName", POLICY)];
        let of_group = vec![("GroupName", &**group), ("UserName", user)];
        let of_user = vec![("UserName", &**user), ("PolicyArn", policy)];
        let status = |status| [&of_key[..], &[("Status", status)]].concat();
        let written = || [&of_policy[..], &[("PolicyDocument", &document)]].concat();
        let (giving, revocation) = match self {
            Self::InactiveAccessKey => {
                let giving = ("UpdateAccessKey", status("Active"));
                (Some(giving), ("UpdateAccessKey", status("Inactive")))
            }
            Self::UserPolicy => {
                (Some(("PutUserPolicy", written())), ("DeleteUserPolicy", of_policy))
            }
            Self::GroupMembership => {
                let giving = ("AddUserToGroup", of_group.clone());
                (Some(giving), ("RemoveUserFromGroup", of_group))
            }
            Self::PolicyAttachment => {
                let giving = ("AttachUserPolicy", of_user.clone());
                (Some(giving), ("DetachUserPolicy", of_user))
            }
            // The access key to delete was created above.
            _ => (None, ("DeleteAccessKey", of_key)),
        };
        if let Some((action, parameters)) = giving {
            owner.iam(action, &parameters).await?;
        }
        let (action, parameters) = revocation;
        Ok(Right {
            key: iam_fixture.key.clone(),
            mutation: Mutation::TagResource,
            holder: holder.clone(),
            revocation: Revocation::Iam(vec![step(action, &parameters)]),
        })
    }
}
