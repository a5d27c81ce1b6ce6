//! `keystead key allow` and `key disallow`: give a user, a group or a role the use of a key, and take
//! it back.
//!
//! A user or a role is named in the key policy, as AWS's console names a key user. That works whatever
//! else the key policy says. A key policy cannot name a group, so a group gets an inline policy for each
//! key. A condition on each policy's version keeps concurrent changes apart.
//!
//! The analysis of a large account takes long, so it comes after the change. The cluster then supposes
//! the earlier policies to tell who had access before.

mod edit;
mod editor;
mod identity;
mod outcome;
mod report;
mod statements;
#[cfg(test)]
mod tests;

use anyhow::{Context, Result};
use clap::Args;
use keystead_api::kms::KeyMetadata;
use keystead_aws_client::Client;
use keystead_cluster_client::{Backend, Kms};
use keystead_review_api::{GetCaller, SupposedPolicies};
use keystead_state_machine::KEY_USE_VERSION;
use keystead_terminal::prompt::warn;

use super::key_permissions::choose_actions;
use edit::{Edit, Place};
use editor::Editor;
use identity::{Identity, IdentityArguments};
use outcome::Access;
use report::Report;
use statements::Change;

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
    let policy = editor::read_key_policy(backend, key.arn()).await?;
    let text = policy.as_ref().map(|policy| policy.text.as_str());
    let identity = Identity::find(client, arguments.identity, direction, text).await?;
    let editor = Editor { client, key: &key, identity: &identity, change: &change };
    let mut edits = Vec::from_iter(editor.of_key_policy(policy)?);
    edits.extend(editor.of_inline_use().await?);
    if arguments.list_keys {
        edits.extend(editor.of_listing().await?);
    }

    let mut report = Report::new(key.arn(), arguments.plan, other_regions(&key));
    let read_access = |supposing| Access::read(backend, key.arn(), &change, supposing);
    if arguments.plan {
        edits.iter().for_each(|edit| report.add_edit(edit));
        let principals = identity.principals(client).await?;
        if let Some(present) = report.note_gap(read_access(None).await) {
            report.add_plan(&present, &principals);
        }
        report.print_changed_policies(json)?;
        return report.print(json, direction);
    }

    // An earlier cluster can neither suppose policies nor check the version of an inline policy.
    let is_earlier_cluster = !edits.is_empty() && !has_key_use_version(backend).await;
    let mut before = None;
    if is_earlier_cluster {
        before = report.note_gap(read_access(None).await);
    }
    let made = make_all(&editor, edits, &mut report).await?;
    if is_earlier_cluster {
        editor.check_unconditional_writes(&made).await?;
    }
    report.print_changed_policies(json)?;

    if let Some(principals) = report.note_gap(identity.principals(client).await)
        && let Some(after) = report.note_gap(read_access(None).await)
    {
        if !is_earlier_cluster && let Some(earlier) = earlier_policies(&made, &identity) {
            before = report.note_gap(read_access(Some(earlier)).await);
        }
        // Without the earlier access, the report claims no gain and no loss.
        let before = before.as_ref().unwrap_or(&after);
        match direction {
            Direction::Allow => report.add_gains(backend, before, &after, &principals).await,
            Direction::Disallow => report.add_losses(before, &after, &principals),
        }
    }
    report.print(json, direction)
}

async fn has_key_use_version(backend: &Backend) -> bool {
    let caller = backend.review(&GetCaller {}).await;
    caller.is_ok_and(|caller| caller.cluster_version >= Some(KEY_USE_VERSION))
}

/// Returns the edits that were made in the end.
async fn make_all(editor: &Editor<'_>, edits: Vec<Edit>, report: &mut Report) -> Result<Vec<Edit>> {
    let mut made = Vec::new();
    for edit in edits {
        let failure = match report.changed_policies.join(", ") {
            done if done.is_empty() => format!("change {}", edit.description),
            done => format!("change {}; already changed: {done}", edit.description),
        };
        if let Some(edit) = editor.make(edit).await.context(failure)? {
            report.add_edit(&edit);
            made.push(edit);
        }
    }
    Ok(made)
}

/// Returns what the edits have replaced, if it bears on the use of the key.
fn earlier_policies(made: &[Edit], identity: &Identity) -> Option<SupposedPolicies> {
    let mut earlier = SupposedPolicies::default();
    for edit in made {
        match &edit.place {
            Place::KeyPolicy { .. } => earlier.key_policy = edit.earlier_text.clone(),
            Place::InlineUse { name } => {
                earlier.inline_policy = Some(identity.supposing(name, edit.earlier_text.clone()));
            }
            Place::Listing => {}
        }
    }
    (earlier != SupposedPolicies::default()).then_some(earlier)
}

fn other_regions(key: &KeyMetadata) -> Vec<String> {
    let related = key.multi_region_configuration.iter();
    let related = related.flat_map(|keys| keys.primary_key.iter().chain(&keys.replica_keys));
    related
        .filter(|other| other.arn() != key.arn())
        .map(|other| other.region().to_owned())
        .collect()
}
