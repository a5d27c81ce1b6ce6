//! Finds, creates and names the KMS keys of a machine.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_aws_client::{Client, error_code, json_string_field, may_be_done};
use keystead_cluster_client::pager::list_pages_for;
use keystead_crypto::ecmr::{self, Point};
use keystead_gateways::tang::jose::{self, Role};
use keystead_types::Origin;
use keystead_types::tang::{ADDRESSES_TAG, MACHINE_TAG, MachineName};
use serde_json::{Value, json};

pub(super) type Tags = BTreeMap<String, String>;

pub(super) struct Key {
    pub id: String,
    pub metadata: Value,
    pub tags: Tags,
}

impl Key {
    pub async fn find(client: &Client, reference: &str) -> Result<Option<Self>> {
        let metadata = match client.call("DescribeKey", &json!({ "KeyId": reference })).await {
            Err(error) if error_code(&error) == Some("NotFoundException") => return Ok(None),
            found => found?["KeyMetadata"].take(),
        };
        let id = json_string_field(&metadata, "KeyId").to_owned();
        let tags =
            list_pages_for(client, "ListResourceTags", json!({ "KeyId": id }), "Tags").await?;
        let pair = |tag| ["TagKey", "TagValue"].map(|it| json_string_field(tag, it).to_owned());
        let tags = tags.iter().map(|tag| pair(tag).into()).collect();
        Ok(Some(Self { id, metadata, tags }))
    }

    /// Returns the key that the machine's advertisement has for this role.
    pub async fn current(client: &Client, name: &MachineName, role: Role) -> Result<Self> {
        let alias = current_alias(name, role);
        let key = Self::find(client, &alias).await?;
        let key = key.with_context(|| format!("{name} is not enrolled: there is no {alias}"))?;
        ensure!(key.is_marked_for(name), "the key of {alias} lacks the tag {MACHINE_TAG}={name}");
        Ok(key)
    }

    pub fn is_marked_for(&self, name: &MachineName) -> bool {
        self.tags.get(MACHINE_TAG).is_some_and(|value| value == name.as_str())
    }

    pub fn state(&self) -> &str {
        json_string_field(&self.metadata, "KeyState")
    }

    pub fn is_enabled(&self) -> bool {
        self.state() == "Enabled"
    }

    pub fn addresses(&self) -> Option<&str> {
        self.tags.get(ADDRESSES_TAG).map(String::as_str)
    }
}

pub(super) fn current_alias(name: &MachineName, role: Role) -> String {
    match role {
        Role::Exchange => name.exchange_alias(),
        Role::Signing => name.signing_alias(),
    }
}

pub(super) async fn public_key(client: &Client, key: &str) -> Result<Point> {
    let output = client.call("GetPublicKey", &json!({ "KeyId": key })).await?;
    let der = STANDARD.decode(json_string_field(&output, "PublicKey")).unwrap_or_default();
    Point::from_public_key_der(&der).ok().with_context(|| format!("{key} is no key on P-521"))
}

/// What a new key gets besides its mark.
#[derive(Default)]
pub(super) struct Template {
    pub tags: Tags,
    pub policy: Option<String>,
}

/// The keys and aliases that a command has created for a machine, while no disk depends on them.
pub(super) struct NewKeys<'a> {
    client: &'a Client,
    name: &'a MachineName,
    keys: Vec<String>,
    aliases: Vec<String>,
}

impl<'a> NewKeys<'a> {
    pub fn new(client: &'a Client, name: &'a MachineName) -> Self {
        Self { client, name, keys: Vec::new(), aliases: Vec::new() }
    }

    /// Creates a marked key, and returns its id.
    pub async fn create(
        &mut self,
        role: Role,
        origin: Origin,
        template: Template,
    ) -> Result<String> {
        let Template { mut tags, policy } = template;
        tags.insert(MACHINE_TAG.to_owned(), self.name.to_string());
        let tags = tags.iter().map(|(name, value)| json!({ "TagKey": name, "TagValue": value }));
        let input = json!({
            "KeySpec": ecmr::SPEC.as_str(),
            "KeyUsage": role.usage().as_str(),
            "Origin": origin.as_str(),
            "Description": format!("Tang's {} key of {}", role.name(), self.name),
            "Tags": Vec::from_iter(tags),
            "Policy": policy,
        });
        let created = self.client.change("CreateKey", &input).await?;
        let id = json_string_field(&created["KeyMetadata"], "KeyId").to_owned();
        self.keys.push(id.clone());
        Ok(id)
    }

    /// Generates a marked key that Clevis can name, and returns its id.
    pub async fn generate(&mut self, role: Role, template: Template) -> Result<String> {
        let id = self.create(role, Origin::AwsKms, template).await?;
        self.add_thumbprints(&id, &public_key(self.client, &id).await?).await?;
        Ok(id)
    }

    pub async fn add_thumbprints(&mut self, id: &str, point: &Point) -> Result<()> {
        // A repeated import takes a key for complete if it has the second of these.
        for thumbprint in [jose::legacy_thumbprint(point), jose::thumbprint(point)] {
            self.add_alias(self.name.thumbprint_alias(&thumbprint), id).await?;
        }
        Ok(())
    }

    pub async fn add_alias(&mut self, alias: String, id: &str) -> Result<()> {
        let input = json!({ "AliasName": alias, "TargetKeyId": id });
        self.client.change("CreateAlias", &input).await?;
        self.aliases.push(alias);
        Ok(())
    }

    /// After a failure, removes what was created, so that the command can be repeated. If the
    /// outcome of the failed change is unknown, a disk may come to depend on the keys, so they stay.
    pub async fn undo_if_failed<T>(self, result: Result<T>) -> Result<T> {
        let error = match result {
            Err(error) if !self.keys.is_empty() => error,
            _ => return result,
        };
        let keys = self.keys.join(", ");
        if may_be_done(&error) || self.undo().await.is_err() {
            let name = self.name;
            let left = format!("the keys {keys} were created; see `keystead tang show {name}`");
            return Err(error.context(left));
        }
        Err(error.context(format!("the new keys {keys} are scheduled for deletion")))
    }

    async fn undo(&self) -> Result<()> {
        for alias in &self.aliases {
            self.client.change("DeleteAlias", &json!({ "AliasName": alias })).await?;
        }
        for id in &self.keys {
            self.client.change("ScheduleKeyDeletion", &json!({ "KeyId": id })).await?;
        }
        Ok(())
    }
}
