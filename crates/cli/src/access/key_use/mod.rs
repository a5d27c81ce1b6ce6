//! `keystead key allow` and `key disallow`: give a user, a group or a role the use of a key, and take
//! it back.
//!
//! A user or a role is named in the key policy, as AWS's console names a key user. That works whatever
//! else the key policy says, and a condition on the policy's version keeps concurrent changes apart. A key
//! policy cannot name a group, so a group gets an inline policy for each key.

mod edit;
mod identity;
mod report;
mod statements;
#[cfg(test)]
mod tests;

use anyhow::{Context, Result};
use clap::Args;
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::Kms;
use keystead_terminal::prompt::warn;

use super::key_permissions::choose_actions;
use edit::Edit;
use identity::{Identity, IdentityArguments};
use report::Report;
use statements::Change;

/// How often the key policy is read again if somebody else changes it meanwhile.
const MAX_ATTEMPTS: usize = 20;

#[derive(Args)]
pub struct KeyUseArguments {
    /// Key id, ARN or alias.
    #[arg(value_name = "KEY")]
    key: String,
    #[command(flatten)]
    identity: IdentityArguments,
    /// Only these actions, such as Encrypt,Decrypt; default: every use of the key, and DescribeKey.
    #[arg(long = "action", value_name = "ACTION", value_delimiter = ',')]
    actions: Vec<String>,
    /// Also the permission for `keystead key list`, which shows the ids and aliases of all keys.
    #[arg(long)]
    list_keys: bool,
    /// Show the plan, and change nothing.
    #[arg(long)]
    plan: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Allow,
    Disallow,
}

pub async fn run(
    client: &Client,
    json: bool,
    direction: Direction,
    arguments: KeyUseArguments,
) -> Result<()> {
    client.settle_region().await;
    let key = client.describe_key(&arguments.key).await?;
    let (spec, usage) = (key.key_spec().as_text(), key.key_usage().as_text());
    let change = Change::new(
        direction,
        &choose_actions(spec, usage, &arguments.actions)?,
        &choose_actions(spec, usage, &[])?,
    );
    let identity = Identity::find(client, arguments.identity).await?;
    if direction == Direction::Allow && !key.enabled() {
        warn([format!(
            "{} cannot be used now: its state is {}",
            arguments.key,
            key.key_state().as_text()
        )]);
    }
    let mut report = Report::begin(client, key.arn(), &identity, &change).await;
    let listing = edit::of_listing(client, &identity, direction, arguments.list_keys).await?;
    let inline = edit::of_inline_policies(client, &key, &identity, &change).await?;
    let mut in_key_policy = edit::of_key_policy(client, key.arn(), &identity, &change).await?;
    let others = inline.iter().chain(&listing);
    if arguments.plan {
        return report.print_plan(json, &Vec::from_iter(in_key_policy.iter().chain(others)));
    }
    let mut attempts = 0;
    while let Some(edit) = &in_key_policy {
        attempts += 1;
        match edit.make(client).await {
            Err(error)
                if error_code(&error) == Some("ConflictException") && attempts < MAX_ATTEMPTS =>
            {
                in_key_policy = edit::of_key_policy(client, key.arn(), &identity, &change).await?;
            }
            Err(error) => return Err(error),
            Ok(()) => break,
        }
    }
    let mut made: Vec<&Edit> = Vec::from_iter(&in_key_policy);
    for edit in others {
        let done = Vec::from_iter(made.iter().map(ToString::to_string));
        edit.make(client).await.with_context(|| match done.is_empty() {
            true => format!("change {edit}"),
            false => format!("change {edit}; already changed: {}", done.join(", ")),
        })?;
        made.push(edit);
    }
    report.finish(client).await;
    report.print(json, &made)
}
