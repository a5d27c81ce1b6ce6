//! Checks that long listings return each key, alias and grant once despite concurrent changes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use anyhow::{Context, Result};
use clap::Args;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{CheckReport, CommonArgs};
use crate::client::{Client, Target};
use crate::node::{ACCOUNT, Node};

const CONNECTIONS: usize = 32;

/// Arguments of `listings`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of keys to create, each with an alias, a tag and a grant.
    #[arg(long, default_value_t = 200_000)]
    keys: usize,
}

/// Creates the keys, pages through the listings during concurrent changes, and restarts the node.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let most = options.keys * 2 + 1000;
    let extra_config = format!("[quotas]\nkeys_per_account = {}\n", most.min(1_000_000));
    let mut node = Node::start_with_config(&options.common.binary, &extra_config).await?;
    let made = create_keys(node.target(), options.keys).await?;

    let stop = Arc::new(AtomicBool::new(false));
    let others = tokio::spawn(churn(node.target().clone(), stop.clone()));
    let mut outcome = CheckReport::default();
    let keys = list_all(node.target(), "ListKeys", "Keys", "KeyId", &json!({})).await?;
    let aliases =
        list_all(node.target(), "ListAliases", "Aliases", "TargetKeyId", &json!({})).await?;
    let root = format!("arn:aws:iam::{ACCOUNT}:root");
    let retired = json!({ "RetiringPrincipal": root });
    let grants =
        list_all(node.target(), "ListRetirableGrants", "Grants", "KeyId", &retired).await?;
    stop.store(true, Ordering::Relaxed);
    let churned = others.await??;

    for (list, seen) in [("keys", &keys), ("aliases", &aliases), ("grants", &grants)] {
        let once: BTreeSet<&str> =
            seen.iter().map(|id| id.rsplit('/').next().unwrap_or(id)).collect();
        let missing = made.iter().filter(|id| !once.contains(id.as_str())).count();
        outcome.require(missing == 0, || format!("{missing} {list} were not listed"));
        // No key has more than one alias or grant, so a repeated key id is a duplicate entry.
        let twice = seen.len() - once.len();
        outcome.require(twice == 0, || format!("{twice} {list} were listed twice"));
    }
    outcome.require(churned > 0, || "nothing came and went".into());

    node.restart().await?;
    let again = list_all(node.target(), "ListRetirableGrants", "Grants", "KeyId", &retired).await?;
    outcome
        .require(made.len() == again.len(), || format!("{} grants after the start", again.len()));
    outcome.summary = format!(
        "{} keys with an alias, a tag and a grant each: listed {} keys, {} aliases, {} grants, each \
         once, while {churned} others came and went",
        made.len(),
        keys.len(),
        aliases.len(),
        grants.len(),
    );
    Ok(outcome)
}

/// Creates keys with an alias, a tag and a grant each.
async fn create_keys(target: &Target, count: usize) -> Result<BTreeSet<String>> {
    let left = Arc::new(AtomicUsize::new(count));
    let mut workers = JoinSet::new();
    for _ in 0..CONNECTIONS {
        let (mut client, left) = (Client::new(target.clone()), left.clone());
        workers.spawn(async move {
            let mut made = Vec::new();
            let take = |left: usize| left.checked_sub(1);
            while let Ok(number) = left.try_update(Ordering::Relaxed, Ordering::Relaxed, take) {
                made.push(
                    create_key_with_alias_and_grant(&mut client, &format!("alias/stays-{number}"))
                        .await?,
                );
            }
            anyhow::Ok(made)
        });
    }
    let made: Result<Vec<_>> = workers.join_all().await.into_iter().collect();
    Ok(made?.into_iter().flatten().collect())
}

async fn create_key_with_alias_and_grant(client: &mut Client, alias: &str) -> Result<String> {
    let tags = json!({ "Tags": [{ "TagKey": "name", "TagValue": alias }] });
    let key = client.create_key(&tags).await?;
    client.call_ok("CreateAlias", &json!({ "AliasName": alias, "TargetKeyId": key })).await?;
    let root = format!("arn:aws:iam::{ACCOUNT}:root");
    let grant = json!({
        "KeyId": key, "GranteePrincipal": root, "RetiringPrincipal": root, "Operations": ["Encrypt"],
    });
    client.call_ok("CreateGrant", &grant).await?;
    Ok(key)
}

/// Until `stop` is set, creates keys with an alias and a grant, then deletes the alias and grant.
/// The keys remain, because deleting a key takes days. Returns the number of keys created.
async fn churn(target: Target, stop: Arc<AtomicBool>) -> Result<usize> {
    let (mut client, mut churned) = (Client::new(target), 0);
    while !stop.load(Ordering::Relaxed) {
        let alias = format!("alias/{}-passes-{churned}", if churned % 2 == 0 { "a" } else { "z" });
        let key = create_key_with_alias_and_grant(&mut client, &alias).await?;
        let grants = client.call_ok("ListGrants", &json!({ "KeyId": key })).await?;
        let grant = grants["Grants"][0]["GrantId"].as_str().context("a grant without id")?;
        client.call_ok("RevokeGrant", &json!({ "KeyId": key, "GrantId": grant })).await?;
        client.call_ok("DeleteAlias", &json!({ "AliasName": alias })).await?;
        churned += 1;
    }
    Ok(churned)
}

/// Reads all pages of a listing. Returns the JSON field `member` of each entry of the list `items`.
async fn list_all(
    target: &Target,
    operation: &str,
    items: &str,
    member: &str,
    arguments: &Value,
) -> Result<Vec<String>> {
    let (mut client, mut seen) = (Client::new(target.clone()), Vec::new());
    let mut input = arguments.clone();
    input["Limit"] = json!(100);
    loop {
        let page = client.call_ok(operation, &input).await?;
        for item in page[items].as_array().context("a page without items")? {
            // Skip entries without the field: an `alias/aws/…` alias has no key until first used.
            seen.extend(item[member].as_str().map(str::to_owned));
        }
        match page["NextMarker"].as_str() {
            Some(marker) => input["Marker"] = json!(marker),
            None => return Ok(seen),
        }
    }
}
