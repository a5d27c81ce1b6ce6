//! `keystead user`: adds, lists and removes the users of an account.

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use keystead_access_changes::key_permissions::KeyPermissions;
use keystead_access_changes::setup::{Attachment, Setup};
use keystead_aws_client::Client;
use keystead_cluster_client::key_name;
use keystead_terminal::output;
use keystead_terminal::prompt::{confirm, eprint_line};
use keystead_types::{GroupName, UserName};
use serde_json::json;

use super::credential::{CredentialArguments, CredentialOutput};
use super::listing::{self, ACCESS_KEYS, GROUPS, INLINE_POLICIES, MANAGED_POLICIES};
use super::narrator::StandardError;
use super::options::{EndpointArguments, FormatArguments, NewUserArguments};
use super::{group, revocation_notice, whoami};

const ADMINISTRATOR_POLICY: &str = "arn:aws:iam::aws:policy/AdministratorAccess";

/// Arguments of `keystead user`.
#[derive(Args)]
pub struct UserArguments {
    #[command(flatten)]
    endpoint: EndpointArguments,
    #[command(subcommand)]
    command: UserCommand,
}

#[derive(Subcommand)]
enum UserCommand {
    /// Create a user for a colleague, and print the user's credential.
    Create(CreateArguments),
    /// List the users of the account, with their groups, policies and access keys.
    List(FormatArguments),
    /// Delete a user or an application with its access keys and inline policies; its keys stay.
    Delete {
        /// Name of the user.
        name: UserName,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        format: FormatArguments,
    },
    /// Show whose credentials the commands use, and at which endpoint; it needs no permission.
    Whoami(FormatArguments),
    /// Manage groups of users, and their members.
    #[command(subcommand)]
    Group(group::GroupCommand),
}

#[derive(Args)]
struct CreateArguments {
    #[command(flatten)]
    user: NewUserArguments,
    /// Allow everything in the account, by the managed policy AdministratorAccess.
    #[arg(long)]
    admin: bool,
    /// Add the user to this existing group; may be repeated.
    #[arg(long = "group", value_name = "NAME")]
    groups: Vec<GroupName>,
    /// Attach this managed policy; may be repeated.
    #[arg(long = "policy-arn", value_name = "ARN")]
    policies: Vec<String>,
    /// Allow the use of this key: key id, ARN or alias; may be repeated.
    #[arg(long = "key", value_name = "KEY", value_parser = key_name::parse)]
    keys: Vec<String>,
    #[command(flatten)]
    credential: CredentialArguments,
}

pub async fn run(UserArguments { endpoint, command }: UserArguments) -> Result<()> {
    let client = endpoint.connect().await?;
    match command {
        UserCommand::Create(arguments) => create(&client, arguments).await,
        UserCommand::List(format) => listing::print_users(&client, format.is_json()).await,
        UserCommand::Whoami(format) => whoami::print(&client, format.is_json()).await,
        UserCommand::Group(command) => group::run(&client, command).await,
        UserCommand::Delete { name, yes, format } => {
            delete(&client, name.as_str(), yes).await?;
            revocation_notice::after_user();
            if format.is_json() {
                return output::print_object(true, &json!({ "UserName": name.as_str() }));
            }
            output::print_line(&format!("User {name} is deleted."))
        }
    }
}

async fn create(client: &Client, arguments: CreateArguments) -> Result<()> {
    let CreateArguments { user, admin, groups, mut policies, keys, credential } = arguments;
    if admin {
        policies.push(ADMINISTRATOR_POLICY.into());
    }
    let output = CredentialOutput::open(client, credential)?;
    let mut permissions = Vec::new();
    for key in &keys {
        let found = KeyPermissions::for_existing_key(client, key, &[], &StandardError).await;
        permissions.push(found.context("nothing was created")?);
    }
    let user = user.to_new_user();
    let mut setup = Setup::begin(client, &user, &StandardError).await?;
    if let Err(error) = give_permissions(&mut setup, &groups, &policies, &permissions).await {
        return Err(setup.abandon(error).await);
    }
    if groups.is_empty() && policies.is_empty() && keys.is_empty() {
        eprint_line(&format!(
            "The user has no permissions yet. Give it a key with `keystead key allow KEY --user {}`, \
            or see docs/access/access.md#permissions",
            user.name.as_str()
        ));
    }
    output.issue_first(user.name.as_str(), None).await
}

async fn give_permissions(
    setup: &mut Setup<'_>,
    groups: &[GroupName],
    policies: &[String],
    keys: &[KeyPermissions],
) -> Result<()> {
    for group in groups {
        setup.join_group(group.as_str()).await?;
    }
    for arn in policies {
        setup.attach_policy(arn).await?;
    }
    if !keys.is_empty() {
        setup.allow(keys).await?;
    }
    Ok(())
}

async fn delete(client: &Client, user: &str, yes: bool) -> Result<()> {
    let access_keys = ACCESS_KEYS.names(client, user).await?;
    // The calls after the deletion of that access key would fail.
    ensure!(
        !access_keys.contains(&client.credentials().access_key_id),
        "you are user {user}; another administrator has to delete you"
    );
    // The access keys go first, because the removal of a policy that denies would give them more rights.
    let mut attachments = Vec::from_iter(access_keys.into_iter().map(Attachment::AccessKey));
    attachments.extend(GROUPS.names(client, user).await?.into_iter().map(Attachment::Group));
    let managed = MANAGED_POLICIES.names(client, user).await?;
    attachments.extend(managed.into_iter().map(Attachment::ManagedPolicy));
    let inline = INLINE_POLICIES.names(client, user).await?;
    attachments.extend(inline.into_iter().map(Attachment::InlinePolicy));

    let mut parts = vec![format!("user {user}")];
    parts.extend(attachments.iter().map(Attachment::describe));
    confirm(yes, &format!("This permanently removes: {}.", parts.join(", ")))?;
    let unfinished = || format!("the deletion of user {user} did not finish");
    for attachment in attachments {
        attachment.remove(client, user).await.with_context(unfinished)?;
        eprint_line(&format!("Removed {}.", attachment.describe()));
    }
    client.change_iam("DeleteUser", &[("UserName", user)]).await.with_context(unfinished)?;
    Ok(())
}
