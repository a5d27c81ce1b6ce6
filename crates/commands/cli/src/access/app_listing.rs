//! `keystead app list`. IAM knows no applications: they are the users with the policy that
//! `app create` writes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use keystead_access_changes::ACCESS_DENIED;
use keystead_aws_client::{Client, error_code, json_string_field};
use keystead_cluster_client::{IamLists, Kms};
use keystead_review_api::USE_KEYS_POLICY;
use keystead_terminal::progress;
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::KeyArn;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::listing::{ACCESS_KEYS, CONCURRENT_USERS, NOT_FOUND, mark_denied, print_rows};

type Aliases = BTreeMap<String, Vec<String>>;

pub(super) async fn print(client: &Client, json: bool) -> Result<()> {
    let rows = progress::during("Reading the users", describe_all(client, json)).await?;
    let columns = ["UserName", "Aliases", "KeyIds", "AccessKeyIds", "CreateDate"];
    print_rows(json, &columns, &["CreateDate", "AccessKeyIds"], rows)?;
    eprint_line(
        "Keys that were given later or through a group are not listed, nor are users who have only \
         such keys. See `keystead user list` and `keystead access who-can`.",
    );
    Ok(())
}

async fn describe_all(client: &Client, json: bool) -> Result<Vec<Value>> {
    let users = client.list_iam("ListUsers", &[], "Users").await?;
    let aliases = match client.aliases_by_key().await {
        Err(error) if error_code(&error) == Some("AccessDeniedException") => {
            warn([format!("the aliases of the keys are not shown: {error}")]);
            None
        }
        listed => Some(listed?),
    };
    let rows = stream::iter(users).map(|user| describe(client, user, aliases.as_ref(), json));
    let rows: Vec<_> = rows.buffered(CONCURRENT_USERS).try_collect().await?;
    Ok(rows.into_iter().flatten().collect())
}

/// Returns nothing for a user who is no application. A user whose policy the caller may not read
/// could be one, and so gets a marked row.
async fn describe(
    client: &Client,
    mut row: Value,
    aliases: Option<&Aliases>,
    json: bool,
) -> Result<Option<Value>> {
    let user = json_string_field(&row, "UserName").to_owned();
    let described = async {
        let key_ids = key_ids_of(client, &user).await?;
        let of_keys = |all: &Aliases| {
            Vec::from_iter(key_ids.iter().filter_map(|id| all.get(id)).flatten().cloned())
        };
        row["Aliases"] = json!(aliases.map(of_keys));
        row["KeyIds"] = json!(key_ids);
        row["AccessKeyIds"] = ACCESS_KEYS.names(client, &user).await?.into();
        anyhow::Ok(())
    };
    if let Err(error) = described.await {
        let column = if row["KeyIds"].is_null() { "KeyIds" } else { "AccessKeyIds" };
        match error_code(&error) {
            Some(NOT_FOUND) => return Ok(None),
            Some(ACCESS_DENIED) => mark_denied(&mut row, column, json),
            _ => return Err(error),
        }
    }
    Ok(Some(row))
}

async fn key_ids_of(client: &Client, user: &str) -> Result<BTreeSet<String>> {
    let fields = [("UserName", user), ("PolicyName", USE_KEYS_POLICY)];
    let answer = client.call_iam("GetUserPolicy", &fields).await?;
    let text = percent_decode_str(json_string_field(&answer, "PolicyDocument")).decode_utf8()?;
    let policy: Value =
        serde_json::from_str(&text).with_context(|| format!("read the policy of user {user}"))?;
    let allowing =
        items(&policy["Statement"]).iter().filter(|statement| statement["Effect"] == "Allow");
    let resources = allowing.flat_map(|statement| items(&statement["Resource"]));
    // A person may have written a pattern into the policy. It is shown as it is.
    let id_of =
        |name: &str| name.parse::<KeyArn>().map_or(name.to_owned(), |arn| arn.id.to_string());
    Ok(resources.filter_map(Value::as_str).map(id_of).collect())
}

/// A policy may have a single value in the place of a list.
fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}
