//! `keystead key alias`: manages the names of keys.

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use keystead_api::Request;
use keystead_api::kms::{ListAliasesRequest, UpdateAliasRequest};
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::{Kms, key_name, pager};
use keystead_terminal::output;
use keystead_terminal::prompt::eprint_line;
use keystead_types::AliasName;
use serde_json::{Value, json};

use super::state::resolve_alias;

#[derive(Subcommand)]
pub(super) enum AliasCommand {
    /// Give a key a further alias.
    Add(AliasOfKey),
    /// Point an existing alias at another key.
    Move(AliasOfKey),
    /// Remove an alias; its key stays.
    Remove {
        /// The alias, with or without `alias/`.
        #[arg(value_parser = parse_alias)]
        alias: String,
    },
    /// List the aliases of the account, or those of one key.
    List {
        /// Key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: Option<String>,
    },
}

#[derive(Args)]
pub(super) struct AliasOfKey {
    /// The alias, with or without `alias/`.
    #[arg(value_parser = parse_alias)]
    alias: String,
    /// Key id, ARN or alias of the key that it shall name.
    #[arg(long, value_parser = key_name::parse)]
    key: String,
}

fn parse_alias(text: &str) -> Result<String> {
    let alias = key_name::with_alias_prefix(text);
    ensure!(
        alias.parse::<AliasName>().is_ok(),
        "an alias has up to 250 letters, digits and characters of /_-"
    );
    Ok(alias)
}

pub(super) async fn run(client: &Client, json: bool, command: AliasCommand) -> Result<()> {
    match command {
        AliasCommand::Add(AliasOfKey { alias, key }) => {
            let key = resolve_alias(client, &key).await?;
            client.create_alias(&alias, &key).await.inspect_err(advise_if_taken)?;
            print_change(json, &alias, None, Some(&key))
        }
        AliasCommand::Move(AliasOfKey { alias, key }) => {
            let key = resolve_alias(client, &key).await?;
            let previous = present_key(client, &alias).await;
            let request = UpdateAliasRequest {
                alias_name: Some(alias.clone()),
                target_key_id: Some(key.clone()),
            };
            client.send_change(&request).await?;
            print_change(json, &alias, previous.as_deref(), Some(&key))
        }
        AliasCommand::Remove { alias } => {
            let previous = present_key(client, &alias).await;
            client.delete_alias(&alias).await?;
            print_change(json, &alias, previous.as_deref(), None)
        }
        AliasCommand::List { key } => list(client, json, key.as_deref()).await,
    }
}

fn advise_if_taken(error: &anyhow::Error) {
    if error_code(error) == Some("AlreadyExistsException") {
        eprint_line("`keystead key alias move` points an existing alias at another key.");
    }
}

/// The answer only helps to undo the change, so a caller who may not describe the key goes without it.
async fn present_key(client: &Client, alias: &str) -> Option<String> {
    client.describe_key(alias).await.ok().map(|key| key.key_id().to_owned())
}

fn print_change(json: bool, alias: &str, previous: Option<&str>, key: Option<&str>) -> Result<()> {
    // An ARN ends with the id.
    let key = key.and_then(|key| key.rsplit('/').next());
    if json {
        let result = json!({ "AliasName": alias, "TargetKeyId": key, "PreviousKeyId": previous });
        return output::print_object(true, &result);
    }
    let now = key.map_or(format!("{alias} is removed."), |key| format!("{alias} names key {key}."));
    let before = previous.map(|key| format!(" Before, it named key {key}.")).unwrap_or_default();
    output::print_escaped(&(now + &before))
}

async fn list(client: &Client, json: bool, key: Option<&str>) -> Result<()> {
    let key_id = &match key {
        Some(key) => Some(resolve_alias(client, key).await?),
        None => None,
    };
    let rows = pager::all(ListAliasesRequest::OPERATION, |marker| async move {
        let request = ListAliasesRequest { key_id: key_id.clone(), marker, ..Default::default() };
        let page = client.send(&request).await?;
        Ok((page.json["Aliases"].as_array().cloned().unwrap_or_default(), page.message.next_marker))
    });
    let mut rows = rows.await?;
    // The API also lists the aliases that are reserved for services, although most have no key.
    rows.retain(|row| row["TargetKeyId"].is_string());
    if json {
        return output::print_object(true, &Value::Array(rows));
    }
    let columns = ["AliasName", "TargetKeyId", "LastUpdatedDate"];
    output::print_wide_table(&columns, &["LastUpdatedDate"], &rows)
}
