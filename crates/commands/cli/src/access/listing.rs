//! Lists users and access keys. What the caller may not read is marked, and never shown as empty.

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use keystead_access_changes::ACCESS_DENIED;
use keystead_aws_client::{Client, error_code, json_string_field};
use keystead_cluster_client::IamLists;
use keystead_terminal::output;
use keystead_terminal::prompt::warn;
use serde_json::{Value, json};

/// In a listing, this error means that the entity was deleted after it was listed.
pub(super) const NOT_FOUND: &str = "NoSuchEntity";
/// While a member is away, each question for a last use takes two seconds.
pub(super) const CONCURRENT_USERS: usize = 8;

/// One of the lists that IAM keeps for each user.
pub(super) struct UserList {
    action: &'static str,
    member: &'static str,
    /// The JSON pointer to the name within an item.
    name: &'static str,
}

pub(super) const ACCESS_KEYS: UserList =
    UserList { action: "ListAccessKeys", member: "AccessKeyMetadata", name: "/AccessKeyId" };
pub(super) const GROUPS: UserList =
    UserList { action: "ListGroupsForUser", member: "Groups", name: "/GroupName" };
pub(super) const INLINE_POLICIES: UserList =
    UserList { action: "ListUserPolicies", member: "PolicyNames", name: "" };
pub(super) const MANAGED_POLICIES: UserList =
    UserList { action: "ListAttachedUserPolicies", member: "AttachedPolicies", name: "/PolicyArn" };

impl UserList {
    /// Without a user, returns the caller's own items.
    async fn items(&self, client: &Client, user: Option<&str>) -> Result<Vec<Value>> {
        let field = user.map(|name| ("UserName", name));
        client.list_iam(self.action, field.as_slice(), self.member).await
    }

    pub async fn names(&self, client: &Client, user: &str) -> Result<Vec<String>> {
        let items = self.items(client, Some(user)).await?;
        let names = items.iter().filter_map(|item| item.pointer(self.name)?.as_str());
        Ok(names.map(str::to_owned).collect())
    }
}

pub(super) async fn is_caller_root(client: &Client) -> Result<bool> {
    Ok(client.caller_arn().await?.ends_with(":root"))
}

pub(super) async fn print_users(client: &Client, json: bool) -> Result<()> {
    let users = client.list_iam("ListUsers", &[], "Users").await?;
    let rows = stream::iter(users).map(|user| describe_user(client, user, json));
    let rows: Vec<_> = rows.buffered(CONCURRENT_USERS).try_collect().await?;
    let columns =
        ["UserName", "CreateDate", "AccessKeyIds", "Groups", "InlinePolicies", "AttachedPolicies"];
    print_rows(json, &columns, &["CreateDate"], rows.into_iter().flatten().collect())
}

async fn describe_user(client: &Client, mut row: Value, json: bool) -> Result<Option<Value>> {
    let user = json_string_field(&row, "UserName").to_owned();
    for (column, list) in [
        ("AccessKeyIds", ACCESS_KEYS),
        ("Groups", GROUPS),
        ("InlinePolicies", INLINE_POLICIES),
        ("AttachedPolicies", MANAGED_POLICIES),
    ] {
        match list.names(client, &user).await {
            Ok(names) => row[column] = names.into(),
            Err(error) => match error_code(&error) {
                Some(ACCESS_DENIED) => mark_denied(&mut row, column, json),
                Some(NOT_FOUND) => return Ok(None),
                _ => return Err(error),
            },
        }
    }
    Ok(Some(row))
}

pub(super) async fn print_access_keys(
    client: &Client,
    user: Option<&str>,
    json: bool,
) -> Result<()> {
    let rows = match user {
        Some(_) => access_keys_of(client, user, json).await?,
        None => all_access_keys(client, json).await?,
    };
    let columns =
        ["UserName", "AccessKeyId", "Status", "CreateDate", "LastUsedDate", "ServiceName"];
    print_rows(json, &columns, &["ServiceName", "CreateDate"], rows)
}

/// Returns the access keys of the account that the caller may list. Only the root sees its own.
async fn all_access_keys(client: &Client, json: bool) -> Result<Vec<Value>> {
    let users = match client.list_iam("ListUsers", &[], "Users").await {
        Err(error) if error_code(&error) == Some(ACCESS_DENIED) => {
            warn([format!("the access keys of other users are not shown: {error}")]);
            return access_keys_of(client, None, json).await;
        }
        listed => listed?,
    };
    let mut rows = Vec::new();
    if is_caller_root(client).await? {
        rows = access_keys_of(client, None, json).await?;
    }
    let names = users.iter().map(|user| json_string_field(user, "UserName"));
    let mut answers = stream::iter(names)
        .map(|name| async move { (name, access_keys_of(client, Some(name), json).await) })
        .buffered(CONCURRENT_USERS);
    while let Some((name, answer)) = answers.next().await {
        match answer {
            Ok(access_keys) => rows.extend(access_keys),
            Err(error) if error_code(&error) == Some(ACCESS_DENIED) => {
                let mut row = json!({ "UserName": name });
                mark_denied(&mut row, "AccessKeyId", json);
                rows.push(row);
            }
            Err(error) if error_code(&error) == Some(NOT_FOUND) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(rows)
}

async fn access_keys_of(client: &Client, user: Option<&str>, json: bool) -> Result<Vec<Value>> {
    let mut rows = Vec::new();
    for mut row in ACCESS_KEYS.items(client, user).await? {
        let id = json_string_field(&row, "AccessKeyId").to_owned();
        match client.call_iam("GetAccessKeyLastUsed", &[("AccessKeyId", &id)]).await {
            Ok(answer) => add_last_use(&mut row, &answer["AccessKeyLastUsed"], json),
            Err(error) => match error_code(&error) {
                Some(ACCESS_DENIED) => mark_denied(&mut row, "LastUsedDate", json),
                Some(NOT_FOUND) => continue,
                // The ids of a development node, such as `test`, are too short for this operation.
                Some("ValidationError") => add_last_use(&mut row, &Value::Null, json),
                _ => return Err(error),
            },
        }
        if row["UserName"].is_null() {
            row["UserName"] = if json { Value::Null } else { "(root)".into() };
        }
        rows.push(row);
    }
    Ok(rows)
}

fn add_last_use(row: &mut Value, last_use: &Value, json: bool) {
    if last_use["LastUsedDate"].is_null() {
        row["LastUsedDate"] = if json { Value::Null } else { "(none known)".into() };
    } else {
        row["LastUsedDate"] = last_use["LastUsedDate"].clone();
        row["ServiceName"] = last_use["ServiceName"].clone();
    }
}

/// Looks for an access key among those of the users whom the caller may list.
pub(super) async fn search_user(client: &Client, access_key_id: &str) -> Result<Option<String>> {
    for user in client.list_iam("ListUsers", &[], "Users").await? {
        let name = json_string_field(&user, "UserName");
        match ACCESS_KEYS.names(client, name).await {
            Ok(ids) if ids.iter().any(|id| id == access_key_id) => return Ok(Some(name.into())),
            Ok(_) => {}
            Err(error) if matches!(error_code(&error), Some(ACCESS_DENIED | NOT_FOUND)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

pub(super) fn mark_denied(row: &mut Value, column: &str, json: bool) {
    if json {
        row["Error"] = ACCESS_DENIED.into();
    } else {
        row[column] = "(access denied)".into();
    }
}

pub(super) fn print_rows(
    json: bool,
    columns: &[&str],
    optional: &[&str],
    rows: Vec<Value>,
) -> Result<()> {
    if json {
        return output::print_object(true, &Value::Array(rows));
    }
    output::print_wide_table(columns, optional, &rows)
}
