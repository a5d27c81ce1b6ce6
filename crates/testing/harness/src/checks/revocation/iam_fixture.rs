//! The IAM users, groups, roles and policies of one lane (a sequence of revocation races).

use anyhow::{Context, Result};
use serde_json::json;

use super::owner::AccountOwner;
use crate::checks::revocation::keys::{ACTIONS, OTHER_ACCOUNT, create_key, root_arn};
use crate::client::AccessKey;
use crate::node::ACCOUNT;
use crate::query::xml_text;

/// The name of the inline policy that allows a user, a group or a role to use the key.
pub(super) const INLINE_POLICY_NAME: &str = "racing";

/// A KMS key whose policy delegates to IAM, and the IAM entities that use it.
pub(super) struct IamFixture {
    pub(super) key_arn: String,
    /// A user that has no permissions except those that a race gives it.
    pub(super) user: String,
    pub(super) user_access_key: AccessKey,
    /// A user that may always use the key.
    pub(super) allowed_user: String,
    /// The access key of `allowed_user` that races activate and deactivate.
    pub(super) toggled_access_key: AccessKey,
    /// A group whose members may use the key.
    pub(super) group: String,
    /// The ARN of a managed policy that allows using the key.
    pub(super) policy_arn: String,
    /// A user that has no permissions of its own and only assumes roles.
    pub(super) assuming_user: String,
    pub(super) assuming_user_access_key: AccessKey,
    /// A role that `assuming_user` may assume. It has only the permissions that a race gives it.
    pub(super) role: String,
    /// A role that `allowed_user` may assume. The role may always use the key.
    pub(super) allowed_role: String,
}

impl IamFixture {
    pub(super) async fn create(owner: &mut AccountOwner, number: usize) -> Result<Self> {
        let named = |what: &str| format!("{what}-{number}");
        let [user, allowed_user, assumer] = ["user", "entitled", "taker"].map(named);
        let [role, allowed_role] = ["role", "entitled-role"].map(named);
        let [group, policy_arn] = ["group", "policy"].map(named);
        let document = allow_policy();
        let key = create_key(owner, &root_arn(OTHER_ACCOUNT), &[]).await?;
        create_user(owner, &user, false).await?;
        let user_key = create_access_key(owner, &user).await?;
        create_user(owner, &assumer, false).await?;
        let assumer_key = create_access_key(owner, &assumer).await?;
        create_user(owner, &allowed_user, true).await?;
        let written = [("PolicyName", INLINE_POLICY_NAME), ("PolicyDocument", &document)];
        let toggled_key = create_access_key(owner, &allowed_user).await?;
        owner.call_iam("CreateGroup", &[("GroupName", &group)]).await?;
        owner
            .call_iam("PutGroupPolicy", &[&[("GroupName", &*group)], &written[..]].concat())
            .await?;
        let parameters = [("PolicyName", &*policy_arn), ("PolicyDocument", &document)];
        let made = owner.call_iam("CreatePolicy", &parameters).await?.output;
        let policy_arn = xml_text(&made, "Arn").context("CreatePolicy told no ARN")?.to_owned();
        create_role(owner, &role, &assumer).await?;
        create_role(owner, &allowed_role, &allowed_user).await?;
        let of_role = [("RoleName", &*allowed_role)];
        owner.call_iam("PutRolePolicy", &[&of_role[..], &written[..]].concat()).await?;
        Ok(Self {
            key_arn: key,
            user,
            user_access_key: user_key,
            allowed_user,
            toggled_access_key: toggled_key,
            group,
            policy_arn,
            assuming_user: assumer,
            assuming_user_access_key: assumer_key,
            role,
            allowed_role,
        })
    }
}

/// Returns an identity policy that allows using every key whose policy delegates to IAM.
pub(super) fn allow_policy() -> String {
    let statement = json!({ "Effect": "Allow", "Action": ACTIONS, "Resource": "*" });
    json!({ "Version": "2012-10-17", "Statement": statement }).to_string()
}

pub(super) async fn create_user(
    owner: &mut AccountOwner,
    user: &str,
    with_right: bool,
) -> Result<()> {
    owner.call_iam("CreateUser", &[("UserName", user)]).await?;
    if with_right {
        let document = allow_policy();
        let written = [("PolicyName", INLINE_POLICY_NAME), ("PolicyDocument", &*document)];
        owner.call_iam("PutUserPolicy", &[&[("UserName", user)], &written[..]].concat()).await?;
    }
    Ok(())
}

/// Creates a role that `user` may assume.
pub(super) async fn create_role(owner: &mut AccountOwner, role: &str, user: &str) -> Result<()> {
    let principal = json!({ "AWS": format!("arn:aws:iam::{ACCOUNT}:user/{user}") });
    let statement =
        json!({ "Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole" });
    let trust = json!({ "Version": "2012-10-17", "Statement": statement }).to_string();
    let parameters = [("RoleName", role), ("AssumeRolePolicyDocument", &trust)];
    owner.call_iam("CreateRole", &parameters).await?;
    Ok(())
}

pub(super) async fn create_access_key(owner: &mut AccountOwner, user: &str) -> Result<AccessKey> {
    let made = owner.call_iam("CreateAccessKey", &[("UserName", user)]).await?.output;
    parse_access_key(&made).context("CreateAccessKey told no access key")
}

/// Parses the access key in an XML response of IAM or STS.
pub(super) fn parse_access_key(made: &str) -> Option<AccessKey> {
    let told = |name| xml_text(made, name).map(str::to_owned);
    let (id, secret) = (told("AccessKeyId")?, told("SecretAccessKey")?);
    Some(AccessKey { id, secret, session_token: told("SessionToken") })
}
