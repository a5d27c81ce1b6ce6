//! `keystead user group`: manages the groups of an account. `keystead key allow` gives a group a key.

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use futures::{StreamExt, TryStreamExt, stream};
use keystead_access_changes::ACCESS_DENIED;
use keystead_aws_client::{Client, error_code, json_string_field};
use keystead_cluster_client::IamLists;
use keystead_terminal::output::print_result;
use keystead_terminal::prompt::{confirm, eprint_line, warn};
use keystead_types::{GroupName, UserName};
use serde_json::{Value, json};

use super::listing::{self, CONCURRENT_USERS, GROUPS, NOT_FOUND, mark_denied};
use super::options::FormatArguments;

#[derive(Subcommand)]
pub(super) enum GroupCommand {
    /// Create a group, which has no members and no permissions yet.
    Create {
        /// Name of the new group.
        group: GroupName,
    },
    /// List the groups, with their members and policies.
    List(FormatArguments),
    /// Add a user to a group.
    Add(Membership),
    /// Remove a user from a group.
    Remove(Membership),
    /// Delete a group with its inline policies; its users stay. Asks for confirmation.
    Delete {
        /// Name of the group.
        group: GroupName,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Args)]
pub(super) struct Membership {
    /// Name of the group.
    group: GroupName,
    /// Name of the user.
    user: UserName,
}

/// One of the lists that IAM keeps for a group. It must be empty before IAM deletes the group.
struct GroupList {
    column: &'static str,
    item_noun: &'static str,
    list_action: &'static str,
    list_member: &'static str,
    /// The JSON pointer to the name within an item.
    name_pointer: &'static str,
    removal_action: &'static str,
    removal_field: &'static str,
}

/// A deletion empties the lists in this order. So a member never has only some of the group's policies,
/// which could be those that allow without those that deny.
const LISTS: [GroupList; 3] = [
    GroupList {
        column: "Users",
        item_noun: "the membership of",
        list_action: "GetGroup",
        list_member: "Users",
        name_pointer: "/UserName",
        removal_action: "RemoveUserFromGroup",
        removal_field: "UserName",
    },
    GroupList {
        column: "InlinePolicies",
        item_noun: "policy",
        list_action: "ListGroupPolicies",
        list_member: "PolicyNames",
        name_pointer: "",
        removal_action: "DeleteGroupPolicy",
        removal_field: "PolicyName",
    },
    GroupList {
        column: "AttachedPolicies",
        item_noun: "the attachment of",
        list_action: "ListAttachedGroupPolicies",
        list_member: "AttachedPolicies",
        name_pointer: "/PolicyArn",
        removal_action: "DetachGroupPolicy",
        removal_field: "PolicyArn",
    },
];

impl GroupList {
    async fn names(&self, client: &Client, group: &str) -> Result<Vec<String>> {
        let fields = [("GroupName", group)];
        let items = client.list_iam(self.list_action, &fields, self.list_member).await?;
        let names = items.iter().filter_map(|item| item.pointer(self.name_pointer)?.as_str());
        Ok(names.map(str::to_owned).collect())
    }
}

pub(super) async fn run(client: &Client, command: GroupCommand) -> Result<()> {
    match command {
        GroupCommand::Create { group } => create(client, group.as_str()).await,
        GroupCommand::List(format) => list(client, format.is_json()).await,
        GroupCommand::Add(membership) => membership.add(client).await,
        GroupCommand::Remove(membership) => membership.remove(client).await,
        GroupCommand::Delete { group, yes } => delete(client, group.as_str(), yes).await,
    }
}

async fn create(client: &Client, group: &str) -> Result<()> {
    let answer = client.change_iam("CreateGroup", &[("GroupName", group)]).await?;
    let text = format!(
        "Created group {group}. Give it a key with `keystead key allow KEY --group {group}`."
    );
    print_result(&text, &answer["Group"])
}

async fn list(client: &Client, json: bool) -> Result<()> {
    let groups = client.list_iam("ListGroups", &[], "Groups").await?;
    let rows = stream::iter(groups).map(|group| describe(client, group, json));
    let rows: Vec<_> = rows.buffered(CONCURRENT_USERS).try_collect().await?;
    let columns = Vec::from_iter(["GroupName"].into_iter().chain(LISTS.map(|list| list.column)));
    listing::print_rows(json, &columns, &[], rows.into_iter().flatten().collect())
}

async fn describe(client: &Client, mut row: Value, json: bool) -> Result<Option<Value>> {
    let group = json_string_field(&row, "GroupName").to_owned();
    for list in &LISTS {
        match list.names(client, &group).await {
            Ok(names) => row[list.column] = names.into(),
            Err(error) => match error_code(&error) {
                Some(ACCESS_DENIED) => mark_denied(&mut row, list.column, json),
                Some(NOT_FOUND) => return Ok(None),
                _ => return Err(error),
            },
        }
    }
    Ok(Some(row))
}

impl Membership {
    async fn add(&self, client: &Client) -> Result<()> {
        self.change(client, "AddUserToGroup", "is now a member of").await
    }

    async fn remove(&self, client: &Client) -> Result<()> {
        let Self { group, user } = self;
        // IAM reports success for a user who is no member, which would hide a wrong name.
        match GROUPS.names(client, user.as_str()).await {
            Err(error) if error_code(&error) == Some(ACCESS_DENIED) => {
                warn([format!("it was not checked whether {user} is a member: {error}")]);
            }
            groups => ensure!(
                groups?.iter().any(|name| name.eq_ignore_ascii_case(group.as_str())),
                "user {user} is not a member of group {group}; nothing was changed"
            ),
        }
        self.change(client, "RemoveUserFromGroup", "is no longer a member of").await
    }

    async fn change(&self, client: &Client, action: &'static str, relation: &str) -> Result<()> {
        let group = self.group.as_str();
        let user = self.user.as_str();
        client.change_iam(action, &[("GroupName", group), ("UserName", user)]).await?;
        let text = format!("User {user} {relation} group {group}.");
        print_result(&text, &json!({ "GroupName": group, "UserName": user }))
    }
}

async fn delete(client: &Client, group: &str, yes: bool) -> Result<()> {
    let mut parts = Vec::new();
    for list in &LISTS {
        parts.extend(list.names(client, group).await?.into_iter().map(|name| (list, name)));
    }
    let removed = parts.iter().map(|(list, name)| format!(", {} {name}", list.item_noun));
    confirm(
        yes,
        &format!("This permanently removes group {group}{}.", String::from_iter(removed)),
    )?;
    let unfinished = || format!("the deletion of group {group} did not finish");
    for (list, name) in parts {
        let fields = [("GroupName", group), (list.removal_field, &name)];
        client.change_iam(list.removal_action, &fields).await.with_context(unfinished)?;
        eprint_line(&format!("Removed {} {name}.", list.item_noun));
    }
    client.change_iam("DeleteGroup", &[("GroupName", group)]).await.with_context(unfinished)?;
    print_result(&format!("Group {group} is deleted."), &json!({ "GroupName": group }))
}
