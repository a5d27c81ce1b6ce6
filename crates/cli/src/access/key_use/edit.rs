//! Reads the policies that our commands write, and replaces them.

use std::fmt;

use anyhow::{Result, ensure};
use keystead_api::kms::{KeyMetadata, PutKeyPolicyRequest};
use keystead_aws_client::{Client, error_code, json_string_field};
use keystead_cluster_client::policy_edit::to_text;
use keystead_cluster_client::{Backend, Kms};
use keystead_review_api::{GetKeyDetails, KeyPolicy};
use keystead_terminal::prompt::warn;
use percent_encoding::percent_decode_str;
use serde_json::json;

use super::Direction;
use super::identity::{Identity, Kind};
use super::statements::{Change, statements};
use crate::access::listing::ACCESS_DENIED;
use crate::access::setup::POLICY_NAME;

/// A larger key policy is written without line breaks.
const MAX_KEY_POLICY_BYTES: usize = 32 * 1024;
/// The inline policy of `--list-keys`.
const LISTING_POLICY: &str = "list-keys";

pub(super) enum Edit {
    KeyPolicy {
        key_arn: String,
        /// The version of the policy that `text` was made from.
        version: String,
        text: String,
    },
    /// Without a text, the policy is deleted.
    InlinePolicy { identity: Identity, name: String, text: Option<String> },
}

/// Returns nothing if the caller may not read the policy, or if the key is of another account.
pub(super) async fn read_key_policy(backend: &Backend, key_arn: &str) -> Result<Option<KeyPolicy>> {
    let found = backend.review(&GetKeyDetails { key_id: key_arn.into() }).await?;
    Ok(found.key.and_then(|key| key.policy))
}

pub(super) fn of_key_policy(
    key_arn: &str,
    present: Option<KeyPolicy>,
    identity: &Identity,
    change: &Change,
) -> Result<Option<Edit>> {
    const UNREADABLE: &str =
        "the key policy can only be read for a key of your own account, and with kms:GetKeyPolicy";
    let Some(principal) = identity.in_key_policy() else { return Ok(None) };
    let Some(KeyPolicy { text, version }) = present else {
        ensure!(change.direction == Direction::Disallow, "nothing was changed: {UNREADABLE}");
        warn([format!("{UNREADABLE}; it stays as it is, and may still allow the use")]);
        return Ok(None);
    };
    Ok(change.of_key_policy(&text, principal)?.map(|policy| {
        let text = Some(to_text(&policy)).filter(|text| text.len() <= MAX_KEY_POLICY_BYTES);
        Edit::KeyPolicy {
            key_arn: key_arn.to_owned(),
            version,
            text: text.unwrap_or_else(|| policy.to_string()),
        }
    }))
}

/// A group has a policy for each key, and so has a role of `provider connect`. `user create --key` and
/// `app create` write one for all keys.
pub(super) async fn of_inline_policies(
    client: &Client,
    key: &KeyMetadata,
    identity: &Identity,
    change: &Change,
) -> Result<Vec<Edit>> {
    let of_key = format!("use-key-{}", key.key_id());
    let name = match (identity.kind, change.direction) {
        (Kind::Group, _) | (Kind::Role, Direction::Disallow) => of_key,
        (Kind::User, Direction::Disallow) => POLICY_NAME.to_owned(),
        (Kind::User | Kind::Role, Direction::Allow) => return Ok(Vec::new()),
    };
    let present = match read_inline(client, identity, &name).await {
        Err(error) if identity.kind != Kind::Group && error_code(&error) == Some(ACCESS_DENIED) => {
            warn([format!(
                "the policy {name} of {} may still allow the use, and stays as it is: {error}",
                identity.name
            )]);
            return Ok(Vec::new());
        }
        present => present?,
    };
    Ok(Vec::from_iter(change.of_inline_policy(present.as_deref(), key.arn())?.map(|mut policy| {
        let text = (!statements(&mut policy).is_empty()).then(|| policy.to_string());
        Edit::InlinePolicy { identity: identity.clone(), name, text }
    })))
}

pub(super) async fn of_listing(
    client: &Client,
    identity: &Identity,
    direction: Direction,
) -> Result<Option<Edit>> {
    let statement = json!({ "Effect": "Allow", "Action": ["kms:ListKeys", "kms:ListAliases"], "Resource": "*" });
    let ours = json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string();
    let present = read_inline(client, identity, LISTING_POLICY).await?;
    ensure!(
        present.as_ref().is_none_or(|present| *present == ours),
        "{} has a policy {LISTING_POLICY} that this command did not write; nothing was changed",
        identity.name
    );
    let text = (direction == Direction::Allow).then_some(ours);
    Ok((text != present).then(|| Edit::InlinePolicy {
        identity: identity.clone(),
        name: LISTING_POLICY.into(),
        text,
    }))
}

async fn read_inline(client: &Client, identity: &Identity, name: &str) -> Result<Option<String>> {
    let names = identity.kind.names();
    match client
        .call_iam(names.get_policy, &[(names.parameter, &identity.name), ("PolicyName", name)])
        .await
    {
        Ok(answer) => Ok(Some(
            percent_decode_str(json_string_field(&answer, "PolicyDocument"))
                .decode_utf8()?
                .into_owned(),
        )),
        Err(error) if error_code(&error) == Some("NoSuchEntity") => Ok(None),
        Err(error) => Err(error),
    }
}

impl Edit {
    pub async fn make(&self, client: &Client) -> Result<()> {
        match self {
            Self::KeyPolicy { key_arn, version, text } => {
                let request = PutKeyPolicyRequest {
                    key_id: Some(key_arn.clone()),
                    policy_name: Some("default".into()),
                    policy: Some(text.clone()),
                    ..Default::default()
                };
                Backend::of_client(client).if_policy(version).send_change(&request).await?;
            }
            Self::InlinePolicy { identity, name, text } => {
                let names = identity.kind.names();
                let mut fields =
                    vec![(names.parameter, identity.name.as_str()), ("PolicyName", name)];
                fields.extend(text.as_deref().map(|text| ("PolicyDocument", text)));
                let action = if text.is_some() { names.put_policy } else { names.delete_policy };
                match client.change_iam(action, &fields).await {
                    // Another command has deleted the policy meanwhile.
                    Err(error) if text.is_none() && error_code(&error) == Some("NoSuchEntity") => {}
                    changed => drop(changed?),
                }
            }
        }
        Ok(())
    }
}

impl fmt::Display for Edit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeyPolicy { .. } => f.write_str("the key policy"),
            Self::InlinePolicy { identity, name, .. } => {
                write!(f, "the policy {name} of {} {}", identity.kind.names().noun, identity.name)
            }
        }
    }
}
