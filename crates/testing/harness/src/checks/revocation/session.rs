//! Gives STS sessions the right to use a key, and prepares the steps that revoke the right.

use anyhow::{Context, Result};
use serde_json::json;

use super::iam_fixture::{
    INLINE_POLICY_NAME, IamFixture, allow_policy, create_access_key, create_role, create_user,
    parse_access_key,
};
use super::owner::AccountOwner;
use super::right::{Revocation, RevocationKind, Right};
use super::worker::Mutation;
use crate::checks::revocation::keys::{ACTIONS, create_key};
use crate::checks::revocation::owner::{IamAction, iam_action};
use crate::client::AccessKey;
use crate::node::ACCOUNT;

/// The name of the policy that denies everything to sessions which were issued before a date.
const DENY_POLICY_NAME: &str = "older-sessions";
const PAST_DATE: &str = "1970-01-01T00:00:00Z";
const FUTURE_DATE: &str = "2099-12-31T00:00:00Z";

/// Creates a session that may use a key, and prepares a revocation of this `kind` for it.
pub(super) async fn set_up_right(
    kind: RevocationKind,
    owner: &mut AccountOwner,
    iam_fixture: &IamFixture,
) -> Result<Right> {
    let IamFixture {
        allowed_user,
        toggled_access_key: toggled_key,
        assuming_user_access_key: assumer_key,
        role,
        allowed_role,
        ..
    } = iam_fixture;
    let (mut key_arn, mut revocation_steps) = (iam_fixture.key_arn.clone(), Vec::new());
    let of_issuer = |id: &str| vec![("UserName", allowed_user.clone()), ("AccessKeyId", id.into())];
    let holder_key = match kind {
        RevocationKind::InactiveIssuingAccessKey => {
            let status = |status: &str| {
                let of_key = of_issuer(&toggled_key.id);
                ("UpdateAccessKey", [&of_key[..], &[("Status", status.into())]].concat())
            };
            owner.run_iam_action(&status("Active")).await?;
            revocation_steps.push(status("Inactive"));
            assume_role(owner, toggled_key, allowed_role).await?
        }
        RevocationKind::DeletedIssuingAccessKey => {
            let issuer = create_access_key(owner, allowed_user).await?;
            revocation_steps.push(("DeleteAccessKey", of_issuer(&issuer.id)));
            get_session_token(owner, &issuer).await?
        }
        RevocationKind::DeletedUser => {
            let name = unique_name(owner, "mortal");
            create_user(owner, &name, true).await?;
            let issuer = create_access_key(owner, &name).await?;
            let of_user = ("UserName", &*name);
            // IAM does not delete a user that still has access keys or policies.
            revocation_steps
                .push(iam_action("DeleteAccessKey", &[of_user, ("AccessKeyId", &issuer.id)]));
            revocation_steps.push(iam_action(
                "DeleteUserPolicy",
                &[of_user, ("PolicyName", INLINE_POLICY_NAME)],
            ));
            revocation_steps.push(iam_action("DeleteUser", &[of_user]));
            get_session_token(owner, &issuer).await?
        }
        RevocationKind::DeletedRole => {
            let name = unique_name(owner, "mortal-role");
            create_role(owner, &name, &iam_fixture.assuming_user).await?;
            // The key policy gives the right, so the role has no policy to delete first.
            key_arn = create_key(owner, &role_arn(&name), &[("Allow", &ACTIONS)]).await?;
            revocation_steps.push(iam_action("DeleteRole", &[("RoleName", &name)]));
            assume_role(owner, assumer_key, &name).await?
        }
        _ => {
            owner
                .run_iam_action(&put_role_policy(role, INLINE_POLICY_NAME, &allow_policy()))
                .await?;
            owner
                .run_iam_action(&put_role_policy(
                    role,
                    DENY_POLICY_NAME,
                    &deny_older_sessions(PAST_DATE),
                ))
                .await?;
            match kind {
                RevocationKind::DeletedRolePolicy => {
                    let parameters = [("RoleName", &**role), ("PolicyName", INLINE_POLICY_NAME)];
                    revocation_steps.push(iam_action("DeleteRolePolicy", &parameters));
                }
                RevocationKind::DenyOlderSessions => revocation_steps.push(put_role_policy(
                    role,
                    DENY_POLICY_NAME,
                    &deny_older_sessions(FUTURE_DATE),
                )),
                _ => {}
            }
            assume_role(owner, assumer_key, role).await?
        }
    };
    let revocation = match kind {
        RevocationKind::RevokedSessions => Revocation::RevokeSessions(role.clone()),
        _ => Revocation::Iam(revocation_steps),
    };
    Ok(Right {
        key_arn,
        allowed_mutation: Mutation::TagResource,
        holder_access_key: holder_key,
        revocation,
    })
}

fn unique_name(owner: &mut AccountOwner, what: &str) -> String {
    format!("{what}-{:016x}", owner.rng().u64(..))
}

fn role_arn(name: &str) -> String {
    format!("arn:aws:iam::{ACCOUNT}:role/{name}")
}

fn put_role_policy(role: &str, name: &str, document: &str) -> IamAction {
    let parameters = [("RoleName", role), ("PolicyName", name), ("PolicyDocument", document)];
    iam_action("PutRolePolicy", &parameters)
}

fn deny_older_sessions(date: &str) -> String {
    let condition = json!({ "DateLessThan": { "aws:TokenIssueTime": date } });
    let statement =
        json!({ "Effect": "Deny", "Action": "*", "Resource": "*", "Condition": condition });
    json!({ "Version": "2012-10-17", "Statement": statement }).to_string()
}

async fn assume_role(
    owner: &mut AccountOwner,
    issuer: &AccessKey,
    role: &str,
) -> Result<AccessKey> {
    let arn = role_arn(role);
    let parameters = [("RoleArn", &*arn), ("RoleSessionName", "racing")];
    let made = owner.call_sts(issuer, "AssumeRole", &parameters).await?;
    parse_access_key(&made).context("AssumeRole told no credentials")
}

async fn get_session_token(owner: &mut AccountOwner, issuer: &AccessKey) -> Result<AccessKey> {
    let made = owner.call_sts(issuer, "GetSessionToken", &[]).await?;
    parse_access_key(&made).context("GetSessionToken told no credentials")
}
