//! Finds and makes the copies in Keystead.
//!
//! Two tags make it safe to repeat a migration. CreateKey sets both: one names the original, and
//! the other stays until the copy is complete.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use keystead_api::kms::{CreateKeyRequest, KeyState};
use keystead_aws_client::{Client, json_string_field};
use keystead_cluster_client::pager::Pager;
use keystead_cluster_client::{Backend, Kms};
use keystead_crypto::copy_proof::ORIGINAL_TAG;
use keystead_review_api::{KeyChange, RehearseKey, Rehearsed};
use keystead_types::KeyArn;
use serde_json::{Value, json};

use super::existing::ExistingKeys;
use super::source::{Settings, SourceKey, retry_if_throttled};

const UNFINISHED_TAG: &str = "keystead:migration-unfinished";
const GET_RESOURCES: &str = "ResourceGroupsTaggingAPI_20170126.GetResources";

/// The cluster, with what it had when the plan was made.
pub(super) struct Target {
    client: Client,
    pub account: String,
    pub key_arns: Vec<String>,
    /// The key id of each alias.
    pub aliases: BTreeMap<String, String>,
    /// The copies, by the ARN of their original.
    pub copies: BTreeMap<String, Copy>,
}

pub(super) struct Copy {
    pub id: String,
    pub arn: KeyArn,
    pub is_finished: bool,
}

impl Target {
    pub async fn read(client: Client) -> Result<Self> {
        let (keys, aliases) = (client.list_keys().await?, client.list_aliases().await?);
        Ok(Self {
            account: client.account().await?,
            key_arns: keys.iter().map(|key| key.key_arn().to_owned()).collect(),
            aliases: aliases
                .iter()
                .map(|alias| (alias.alias_name().to_owned(), alias.target_key_id().to_owned()))
                .collect(),
            copies: BTreeMap::new(),
            client,
        })
    }

    /// If several keys claim one original, this prefers an accepted key, and then the caller's own.
    pub async fn find_copies(&mut self, existing: &mut ExistingKeys) -> Result<()> {
        for (original, claims) in tagged_keys(&self.client).await? {
            let mut ranked = Vec::new();
            for copy in claims {
                let is_own = existing.is_own(&copy.arn, &original).await?;
                let rank = [existing.is_accepted(&copy.arn), is_own];
                ranked.push((rank, copy));
            }
            if let Some((_, copy)) = ranked.into_iter().max_by_key(|(rank, _)| *rank) {
                self.copies.insert(original, copy);
            }
        }
        Ok(())
    }

    pub async fn key_state(&self, id: &str) -> Result<KeyState> {
        Ok(retry_if_throttled(async || self.client.describe_key(id).await).await?.key_state())
    }

    /// Creates the copy of a key, or completes an unfinished one. Returns its id.
    pub async fn copy(&self, key: &SourceKey, settings: &Settings) -> Result<String> {
        let (id, state) = match self.copies.get(key.field("Arn")) {
            Some(copy) => (copy.id.clone(), self.key_state(&copy.id).await?),
            None => self.create(key, settings).await?,
        };
        for change in self.changes(key, settings, state) {
            let input = change.input_for(&id);
            let made =
                retry_if_throttled(async || self.client.call(&change.operation, &input).await)
                    .await;
            made.with_context(|| format!("its copy is {id}, but not complete"))?;
        }
        Ok(id)
    }

    /// Asks the cluster whether it would refuse a call of [`Self::copy`].
    pub async fn rehearse(&self, key: &SourceKey, settings: &Settings) -> Result<Rehearsed> {
        let first_state =
            if key.is_external() { KeyState::PendingImport } else { KeyState::Enabled };
        let (create, key_id, state) = match self.copies.get(key.field("Arn")) {
            Some(copy) => (None, copy.id.clone(), self.key_state(&copy.id).await?),
            None => (Some(creation(key, settings)), String::new(), first_state),
        };
        Backend::of_client(&self.client)
            .review(&RehearseKey { create, key_id, changes: self.changes(key, settings, state) })
            .await
    }

    async fn create(&self, key: &SourceKey, settings: &Settings) -> Result<(String, KeyState)> {
        let input = creation(key, settings);
        let create = async || self.client.send_json::<CreateKeyRequest>(&input).await;
        let created = retry_if_throttled(create).await?.message.key_metadata.unwrap_or_default();
        Ok((created.key_id().to_owned(), created.key_state()))
    }

    /// Gives a copy its aliases only after its state, so that no application uses a disabled key.
    /// The changes are JSON, because they also travel inside a rehearsal.
    fn changes(&self, key: &SourceKey, settings: &Settings, state: KeyState) -> Vec<KeyChange> {
        let is_doomed = key.field("KeyState").ends_with("Deletion");
        let mut steps = Vec::new();
        if state == KeyState::Enabled {
            let rotate = |days| ("EnableKeyRotation", json!({ "RotationPeriodInDays": days }));
            steps.extend(settings.rotation_days.map(rotate));
            if is_doomed || key.field("KeyState") == "Disabled" {
                steps.push(("DisableKey", json!({})));
            }
        }
        let missing = key.aliases.iter().filter(|name| !self.aliases.contains_key(*name));
        steps.extend(missing.map(|name| ("CreateAlias", json!({ "AliasName": name }))));
        steps.push(("UntagResource", json!({ "TagKeys": [UNFINISHED_TAG] })));
        // The tags of a key that is pending deletion cannot change. If this last step fails, the
        // copy stays disabled, and the next plan says so.
        steps.extend(is_doomed.then(|| ("ScheduleKeyDeletion", json!({}))));
        steps.into_iter().map(|(operation, input)| KeyChange::new(operation, input)).collect()
    }
}

/// Returns the input of CreateKey.
fn creation(key: &SourceKey, settings: &Settings) -> Value {
    let is_of_user = |tag: &&Value| {
        let name = json_string_field(tag, "TagKey");
        !name.starts_with("aws:")
            && ![ORIGINAL_TAG, UNFINISHED_TAG, "_custom_id_", "_custom_key_material_"]
                .contains(&name)
    };
    let marks = [(ORIGINAL_TAG, key.field("Arn")), (UNFINISHED_TAG, "")];
    let marks = marks.map(|(name, value)| json!({ "TagKey": name, "TagValue": value }));
    json!({
        "KeySpec": key.spec(),
        "KeyUsage": key.metadata["KeyUsage"],
        "Origin": if key.is_external() { "EXTERNAL" } else { "AWS_KMS" },
        "MultiRegion": key.metadata["MultiRegion"] == true,
        "Description": key.field("Description"),
        "Policy": settings.policy,
        "Tags": Vec::from_iter(settings.tags.iter().filter(is_of_user).chain(&marks)),
    })
}

/// Uses the tagging API, which also finds a key whose policy does not let the caller read its tags.
async fn tagged_keys(client: &Client) -> Result<BTreeMap<String, Vec<Copy>>> {
    let (mut copies, mut input) =
        (BTreeMap::<_, Vec<_>>::new(), json!({ "TagFilters": [{ "Key": ORIGINAL_TAG }] }));
    let mut pager = Pager::new("GetResources");
    while let Some(token) = pager.next_page() {
        if !token.is_empty() {
            input["PaginationToken"] = token.into();
        }
        let page = retry_if_throttled(async || {
            client.call_service("tagging", GET_RESOURCES, &input).await
        })
        .await?;
        for found in page["ResourceTagMappingList"].as_array().into_iter().flatten() {
            let tag = |name| {
                found["Tags"].as_array()?.iter().find(|tag| tag["Key"] == name)?["Value"].as_str()
            };
            let arn: KeyArn = json_string_field(found, "ResourceARN").parse()?;
            let copy =
                Copy { id: arn.id.to_string(), arn, is_finished: tag(UNFINISHED_TAG).is_none() };
            copies.entry(tag(ORIGINAL_TAG).unwrap_or_default().to_owned()).or_default().push(copy);
        }
        pager.continue_at(page["PaginationToken"].as_str().map(str::to_owned))?;
    }
    Ok(copies)
}
