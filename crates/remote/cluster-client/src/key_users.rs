//! Writes the policy of a new key for its users, as AWS's console does.

use anyhow::{Result, bail};
use keystead_types::{AccountId, PARTITION};
use serde_json::{Value, json};

use crate::policy_edit::to_text;

/// Returns the actions with which applications use such a key.
pub fn actions(spec: &str, usage: &str) -> &'static [&'static str] {
    match usage {
        "SIGN_VERIFY" => &["kms:Sign", "kms:Verify", "kms:GetPublicKey"],
        "GENERATE_VERIFY_MAC" => &["kms:GenerateMac", "kms:VerifyMac"],
        "KEY_AGREEMENT" => &["kms:DeriveSharedSecret", "kms:GetPublicKey"],
        "ENCAPSULATE_DECAPSULATE" => &["kms:Encapsulate", "kms:Decapsulate", "kms:GetPublicKey"],
        _ if spec == "SYMMETRIC_DEFAULT" => {
            &["kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt*", "kms:GenerateDataKey*"]
        }
        _ => &["kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt*", "kms:GetPublicKey"],
    }
}

/// Returns the default policy with one more statement.
pub fn policy(account: AccountId, users: &[String], actions: &[&str]) -> Result<String> {
    let mut arns = users.iter().map(|user| arn_of(user, account)).collect::<Result<Vec<_>>>()?;
    arns.sort();
    arns.dedup();
    let default: Value = serde_json::from_str(&keystead_policy::default_key_policy(account))?;
    let actions = [actions, &["kms:DescribeKey"]].concat();
    let for_users = json!({
        "Sid": "Allow use of the key",
        "Effect": "Allow",
        "Principal": { "AWS": arns },
        "Action": actions,
        "Resource": "*",
    });
    Ok(to_text(
        &json!({ "Version": "2012-10-17", "Statement": [default["Statement"][0], for_users] }),
    ))
}

fn arn_of(user: &str, account: AccountId) -> Result<String> {
    match user.split_once('/') {
        _ if user.starts_with("arn:") => Ok(user.to_owned()),
        Some(("user" | "role", _)) => Ok(format!("arn:{PARTITION}:iam::{account}:{user}")),
        _ => bail!("the key user {user:?} is not user/NAME, role/NAME or an ARN"),
    }
}
