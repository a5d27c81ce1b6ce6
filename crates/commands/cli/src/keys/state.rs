//! `keystead key enable`, `disable` and `cancel-deletion`.

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_api::kms::{CancelKeyDeletionRequest, EnableKeyRequest};
use keystead_aws_client::Client;
use keystead_cluster_client::{Kms, key_name, stored_keys};
use keystead_review_api::{GetKeyDetails, KeyDetails};
use keystead_terminal::output;
use keystead_terminal::prompt::warn;
use keystead_types::{KeyId, tang};
use serde_json::json;

/// The key that a command changes.
#[derive(Args)]
pub struct KeyName {
    /// Key id, ARN or alias.
    #[arg(required_unless_present = "key_id", value_parser = key_name::parse)]
    key: Option<String>,
    /// The same as KEY.
    #[arg(long, alias = "key", hide = true, conflicts_with = "key", value_parser = key_name::parse)]
    key_id: Option<String>,
}

impl KeyName {
    pub(super) async fn resolve(&self, client: &Client) -> Result<String> {
        resolve_alias(client, self.given()?).await
    }

    fn given(&self) -> Result<&str> {
        self.key.as_deref().or(self.key_id.as_deref()).context("name a key")
    }
}

/// Returns the ARN of the key if `name` is an alias. The operations that change keys take none.
pub(super) async fn resolve_alias(client: &Client, name: &str) -> Result<String> {
    if !name.starts_with("alias/") && !name.contains(":alias/") {
        return Ok(name.to_owned());
    }
    Ok(client.describe_key(name).await?.arn().to_owned())
}

pub(super) async fn set_enabled(
    client: &Client,
    json: bool,
    key: &KeyName,
    enabled: bool,
) -> Result<()> {
    let state = if enabled { "enabled" } else { "disabled" };
    let (name, key) = (key, key.resolve(client).await?);
    if enabled {
        client.send_change(&EnableKeyRequest { key_id: Some(key.clone()) }).await?;
    } else {
        client.disable_key(&key).await?;
    }
    // A rotation moves the alias of a machine, and only the key of that alias locks it out.
    if name.given()?.contains(tang::ALIAS_PREFIX) {
        let has_moved = name.resolve(client).await? != key;
        ensure!(!has_moved, "{key} is {state}, but the machine has a new key; repeat this command");
    }
    print_done(json, &key, &format!("{key} is {state}."))?;
    if !enabled {
        let notes = [related_keys_note(client, &key).await, fetched_keys_note(client, &key).await];
        warn(notes.iter().flatten().map(|note| output::escape_controls(note)));
    }
    Ok(())
}

/// Names the Regions in which the same key material goes on working. `key` is an id or an ARN.
pub(super) async fn related_keys_note(client: &Client, key: &str) -> Option<String> {
    key.rsplit('/').next()?.parse::<KeyId>().ok().filter(|id| id.is_multi_region())?;
    // A caller who may stop a key may still lack permission for DescribeKey.
    let regions = match details(client, key).await {
        Some(found) => found.summary.other_regions().join(", "),
        None => "other Regions, if it has any".to_owned(),
    };
    (!regions.is_empty()).then(|| {
        format!(
            "this does not stop the related keys in {regions}. They have the same key material."
        )
    })
}

async fn fetched_keys_note(client: &Client, key: &str) -> Option<String> {
    let count = details(client, key).await?.stored_keys?.count;
    Some(format!(
        "clients of KMIP or KV can no longer fetch its {count} stored keys. They keep those that \
         they have fetched, and may fail at their next start."
    ))
}

pub(super) async fn details(client: &Client, key: &str) -> Option<KeyDetails> {
    stored_keys::list(client, &GetKeyDetails { key_id: key.to_owned() }).await.ok()?.key
}

pub(super) async fn cancel_deletion(client: &Client, json: bool, key: &KeyName) -> Result<()> {
    let request = CancelKeyDeletionRequest { key_id: Some(key.resolve(client).await?) };
    let answer = client.send_change(&request).await?;
    let key = answer.key_id();
    print_done(
        json,
        key,
        &format!("{key} will not be deleted. Before you use it, run `keystead key enable`."),
    )
}

pub(super) fn print_done(json: bool, key: &str, text: &str) -> Result<()> {
    match json {
        true => output::print_object(true, &json!({ "KeyId": key })),
        false => output::print_escaped(text),
    }
}
