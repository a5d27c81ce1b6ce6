//! `keystead key create`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_aws_client::{Client, may_be_done};
use keystead_cluster_client::{Backend, Kms, NewKey};

use super::tag::parse_tag;
use super::{policy, print_reply};
use crate::arguments::key_kind::KeyKindArguments;

#[derive(Args)]
pub(super) struct CreateArguments {
    #[command(flatten)]
    kind: KeyKindArguments,
    /// Description of the key.
    #[arg(long, default_value = "")]
    description: String,
    /// Alias to create for the key, with or without `alias/`.
    #[arg(long)]
    alias: Option<String>,
    /// Tag of the key; may be repeated.
    #[arg(long = "tag", value_name = "NAME=VALUE", value_parser = parse_tag)]
    tags: Vec<(String, String)>,
    /// Let this principal use the key: user/NAME, role/NAME or an ARN; may be repeated.
    #[arg(long = "key-user", value_name = "PRINCIPAL", conflicts_with = "policy")]
    users: Vec<String>,
    /// JSON file with the key policy, or - for standard input.
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,
    /// Origin of the key material; with EXTERNAL, the key waits for `keystead key import`.
    #[arg(long, value_parser = ["AWS_KMS", "EXTERNAL"])]
    origin: Option<String>,
    /// Create a multi-Region primary key, which can have replicas in other Regions.
    #[arg(long)]
    multi_region: bool,
}

impl CreateArguments {
    fn into_key(self) -> Result<NewKey> {
        let Self { kind, description, alias, tags, users, origin, .. } = self;
        let (spec, usage) = kind.into_spec_and_usage();
        let (policy, is_multi_region) =
            (self.policy.as_deref().map(read_policy).transpose()?, self.multi_region);
        Ok(NewKey { spec, usage, description, alias, tags, policy, users, origin, is_multi_region })
    }
}

pub(super) async fn run(client: &Client, json: bool, arguments: CreateArguments) -> Result<()> {
    let key = arguments.into_key()?;
    let account = if key.users.is_empty() { String::new() } else { client.account().await? };
    let (input, alias) = (key.input(&account)?, key.alias_name());
    if let Some(alias) = &alias
        && let Ok(found) = client.describe_key(alias).await
    {
        let id = found.key_id();
        bail!("{alias} already exists, for key {id}; nothing was created");
    }
    // A policy may forbid the alias, and CreateKey does not say which principal is unknown.
    if input.get("Policy").is_some() || alias.is_some() {
        key.rehearse(&Backend::of_client(client), &input).await.context("nothing was created")?;
    }
    let created = client.create_key(&input).await.map_err(|error| match &alias {
        Some(alias) if may_be_done(&error) => error.context(format!("{alias} was not created")),
        _ => error,
    })?;
    let id = created.key_id();
    if let Some(alias) = alias {
        client.create_alias(&alias, id).await.map_err(|error| {
            let alias = if may_be_done(&error) { "and perhaps" } else { "but not" };
            error.context(format!("key {id} was created, {alias} its alias"))
        })?;
    }
    print_reply(json, &created, id)
}

fn read_policy(file: &Path) -> Result<String> {
    let policy = policy::read(file)?;
    ensure!(!policy.trim().is_empty(), "the policy in {} is empty", file.display());
    Ok(policy)
}
