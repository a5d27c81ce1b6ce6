//! `keystead key tag`: manages the tags of a key.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use clap::Subcommand;
use keystead_api::Request;
use keystead_api::kms::{ListResourceTagsRequest, Tag, TagResourceRequest, UntagResourceRequest};
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::{Kms, key_name, pager};
use keystead_terminal::output;
use keystead_terminal::prompt::warn;
use serde_json::{Value, json};

use super::state::{print_done, resolve_alias};

#[derive(Subcommand)]
pub(super) enum TagCommand {
    /// Add tags to a key, or replace their values.
    Add {
        /// Key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: String,
        /// The tags.
        #[arg(required = true, value_name = "NAME=VALUE", value_parser = parse_tag)]
        tags: Vec<(String, String)>,
    },
    /// Remove tags from a key.
    Remove {
        /// Key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: String,
        /// The names of the tags.
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
    },
    /// List the tags of a key.
    List {
        /// Key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: String,
    },
}

pub(super) fn parse_tag(text: &str) -> Result<(String, String)> {
    let (name, value) = text.split_once('=').context("expected NAME=VALUE")?;
    ensure!(
        !text.contains(','),
        "a tag has no comma; repeat --tag NAME=VALUE for several, or in `key tag add` put spaces between them"
    );
    Ok((name.to_owned(), value.to_owned()))
}

pub(super) async fn run(client: &Client, json: bool, command: TagCommand) -> Result<()> {
    let (TagCommand::Add { key, .. } | TagCommand::Remove { key, .. } | TagCommand::List { key }) =
        &command;
    let name = key.clone();
    let key = resolve_alias(client, &name).await?;
    match command {
        TagCommand::Add { tags, .. } => {
            let added = Vec::from_iter(tags.iter().map(|(name, value)| format!("{name}={value}")));
            add(client, &key, tags).await?;
            print_done(json, &key, &format!("{name} is tagged with {}.", added.join(", ")))
        }
        TagCommand::Remove { names, .. } => {
            let text = format!("{name} is no longer tagged with {}.", names.join(", "));
            remove(client, &key, names).await?;
            print_done(json, &key, &text)
        }
        TagCommand::List { .. } => {
            let tags = tags_of(client, &key).await?.into_iter();
            let rows = tags.map(|(name, value)| json!({ "TagKey": name, "TagValue": value }));
            match json {
                true => output::print_object(true, &Value::from_iter(rows)),
                false => output::print_table(&["TagKey", "TagValue"], &Vec::from_iter(rows)),
            }
        }
    }
}

async fn add(client: &Client, key: &str, tags: Vec<(String, String)>) -> Result<()> {
    let tags =
        tags.into_iter().map(|(name, value)| Tag { tag_key: Some(name), tag_value: Some(value) });
    let request = TagResourceRequest { key_id: Some(key.to_owned()), tags: tags.collect() };
    client.send_change(&request).await.map(drop)
}

async fn remove(client: &Client, key: &str, names: Vec<String>) -> Result<()> {
    // The API reports success for a tag that does not exist, which would hide a wrong name.
    match tags_of(client, key).await {
        Err(error) if error_code(&error) == Some("AccessDeniedException") => {
            warn([format!("it was not checked whether the key has these tags: {error}")]);
        }
        present => {
            let present = present?;
            for name in &names {
                ensure!(
                    present.contains_key(name),
                    "the key has no tag {name:?}; nothing was changed"
                );
            }
        }
    }
    let request = UntagResourceRequest { key_id: Some(key.to_owned()), tag_keys: names };
    client.send_change(&request).await.map(drop)
}

async fn tags_of(client: &Client, key: &str) -> Result<BTreeMap<String, String>> {
    let tags = pager::all(ListResourceTagsRequest::OPERATION, |marker| async move {
        let request =
            ListResourceTagsRequest { key_id: Some(key.to_owned()), marker, ..Default::default() };
        let page = client.send(&request).await?.message;
        Ok((page.tags, page.next_marker))
    });
    let pair = |tag: Tag| (tag.tag_key().to_owned(), tag.tag_value().to_owned());
    Ok(tags.await?.into_iter().map(pair).collect())
}
