//! `keystead key allow` and `key disallow`: give a user, a group or a role the use of a key, and take
//! it back.
//!
//! A user or a role is named in the key policy, as AWS's console names a key user. That works whatever
//! else the key policy says, and a condition on the policy's version keeps concurrent changes apart. A key
//! policy cannot name a group, so a group gets an inline policy for each key.

mod edit;
mod identity;
mod outcome;
mod report;
mod statements;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use keystead_api::kms::KeyMetadata;
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::{Backend, Kms};
use keystead_terminal::prompt::warn;

use super::key_permissions::choose_actions;
use edit::Edit;
use identity::{Identity, IdentityArguments};
use outcome::Access;
use report::Report;
use statements::Change;

/// How often a policy is read again if somebody else changes it meanwhile.
const MAX_ATTEMPTS: usize = 20;
/// Far longer than another command takes from its read of a policy to its write.
const TIME_FOR_OTHER_WRITES: Duration = Duration::from_secs(1);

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
    if direction == Direction::Allow && !key.enabled() {
        warn([format!(
            "{} cannot be used now: its state is {}",
            arguments.key,
            key.key_state().as_text()
        )]);
    }
    let backend = &Backend::of_client(client);
    let policy = edit::read_key_policy(backend, key.arn()).await?;
    let text = policy.as_ref().map(|policy| policy.text.as_str());
    let identity = Identity::find(client, arguments.identity, direction, text).await?;
    let mut report = Report::new(key.arn(), arguments.plan, other_regions(&key));
    let before = report.note_gap(Access::read(backend, key.arn(), &change).await);
    let in_key_policy = edit::of_key_policy(key.arn(), policy, &identity, &change)?;
    let mut inline = edit::of_inline_policies(client, &key, &identity, &change).await?;
    let has_inline_use = !inline.is_empty();
    if arguments.list_keys {
        inline.extend(edit::of_listing(client, &identity, direction).await?);
    }

    if arguments.plan {
        report.changed_policies =
            in_key_policy.iter().chain(&inline).map(Edit::to_string).collect();
        before.inspect(|before| report.add_plan(before, &identity.principals));
        return report.print(json, direction);
    }
    let in_key_policy =
        change_key_policy(client, key.arn(), in_key_policy, &identity, &change).await?;
    report.changed_policies.extend(in_key_policy.iter().map(Edit::to_string));
    for edit in &inline {
        edit.make(client).await.with_context(|| match report.changed_policies.join(", ") {
            done if done.is_empty() => format!("change {edit}"),
            done => format!("change {edit}; already changed: {done}"),
        })?;
        report.changed_policies.push(edit.to_string());
    }
    if direction == Direction::Disallow && has_inline_use {
        remove_until_gone(client, &key, &identity, &change).await?;
    }
    if let Some(before) = before
        && let Some(after) = report.note_gap(Access::read(backend, key.arn(), &change).await)
    {
        match direction {
            Direction::Allow => {
                report.add_gains(backend, &before, &after, &identity.principals).await
            }
            Direction::Disallow => report.add_losses(&before, &after, &identity.principals),
        }
    }
    report.print(json, direction)
}

/// Returns the edit that was made in the end, if one was still needed.
async fn change_key_policy(
    client: &Client,
    key_arn: &str,
    mut edit: Option<Edit>,
    identity: &Identity,
    change: &Change,
) -> Result<Option<Edit>> {
    let mut attempts = 0;
    while let Some(next) = &edit {
        attempts += 1;
        match next.make(client).await {
            Err(error)
                if error_code(&error) == Some("ConflictException") && attempts < MAX_ATTEMPTS =>
            {
                let policy = edit::read_key_policy(&Backend::of_client(client), key_arn).await?;
                edit = edit::of_key_policy(key_arn, policy, identity, change)?;
            }
            made => return made.map(|()| edit),
        }
    }
    Ok(None)
}

/// IAM has no conditional write. Another command that has read the same inline policy may write the
/// removed statement back, so this one waits for such writes and removes it again.
async fn remove_until_gone(
    client: &Client,
    key: &KeyMetadata,
    identity: &Identity,
    change: &Change,
) -> Result<()> {
    for _ in 0..MAX_ATTEMPTS {
        tokio::time::sleep(TIME_FOR_OTHER_WRITES).await;
        let Some(edit) = edit::of_inline_policies(client, key, identity, change).await?.pop()
        else {
            return Ok(());
        };
        edit.make(client).await?;
    }
    bail!("somebody keeps writing the use of this key back into a policy of {}", identity.name)
}

fn other_regions(key: &KeyMetadata) -> Vec<String> {
    let related = key.multi_region_configuration.iter();
    let related = related.flat_map(|keys| keys.primary_key.iter().chain(&keys.replica_keys));
    related
        .filter(|other| other.arn() != key.arn())
        .map(|other| other.region().to_owned())
        .collect()
}
