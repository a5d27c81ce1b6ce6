//! Creates the keys, key policies and grants for the races between key use and revocation.

use anyhow::{Context, Result};
use keystead_api::kms;
use serde_json::json;

use super::owner::AccountOwner;
use crate::node::ACCOUNT;

/// A second account, which owns no keys. Its root user needs only the key owner's permission.
pub(super) const OTHER_ACCOUNT: &str = "444455556666";

/// The actions that the races allow and then revoke.
pub(super) const ACTIONS: [&str; 5] =
    ["kms:Encrypt", "kms:Decrypt", "kms:GenerateDataKey", "kms:CreateGrant", "kms:TagResource"];

/// The effect and the actions of a key policy statement.
pub(super) type Statement<'a> = (&'a str, &'a [&'a str]);

/// Returns a key policy that allows the key's account everything, plus `extra_statements`.
pub(super) fn key_policy(principal_arn: &str, extra_statements: &[Statement<'_>]) -> String {
    let statement = |effect: &str, principal_arn: &str, actions: &[&str]| {
        let principal = json!({ "AWS": principal_arn });
        json!({ "Effect": effect, "Principal": principal, "Action": actions, "Resource": "*" })
    };
    let more =
        extra_statements.iter().map(|(effect, actions)| statement(effect, principal_arn, actions));
    let statements: Vec<_> =
        std::iter::once(statement("Allow", &root_arn(ACCOUNT), &["kms:*"])).chain(more).collect();
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

pub(super) fn root_arn(account: &str) -> String {
    format!("arn:aws:iam::{account}:root")
}

/// Creates a key whose policy is built by [`key_policy`], and returns the key's ARN.
pub(super) async fn create_key(
    owner: &mut AccountOwner,
    principal_arn: &str,
    extra_statements: &[Statement<'_>],
) -> Result<String> {
    let policy = Some(key_policy(principal_arn, extra_statements));
    let input = kms::CreateKeyRequest { policy, ..Default::default() };
    let made = owner.call_kms::<_, kms::CreateKeyResponse>(&input).await?;
    let metadata = made.output.key_metadata.context("CreateKey told nothing")?;
    metadata.arn.context("CreateKey told no ARN")
}

/// Creates a grant for the root user of [`OTHER_ACCOUNT`] and returns the grant id.
pub(super) async fn create_grant(owner: &mut AccountOwner, key: &str) -> Result<String> {
    use kms::GrantOperation as Op;
    let operations = [Op::Encrypt, Op::Decrypt, Op::GenerateDataKey, Op::CreateGrant];
    let input = kms::CreateGrantRequest {
        key_id: Some(key.to_owned()),
        grantee_principal: Some(root_arn(OTHER_ACCOUNT)),
        operations: operations.map(i32::from).into(),
        ..Default::default()
    };
    let made = owner.call_kms::<_, kms::CreateGrantResponse>(&input).await?;
    made.output.grant_id.context("CreateGrant told no id")
}
