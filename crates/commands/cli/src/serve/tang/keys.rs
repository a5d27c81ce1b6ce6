//! Finds, creates and names the KMS keys of a machine.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use keystead_api::kms::{
    CreateKeyRequest, KeyMetadata, KeySpec, KeyState, KeyUsageType, ListResourceTagsRequest,
    OriginType, Tag, TagResourceRequest,
};
use keystead_aws_client::{Client, error_code, may_be_done};
use keystead_cluster_client::{Kms, pager};
use keystead_crypto::ecmr::{self, Point};
use keystead_gateways::tang::jose::{self, Role};
use keystead_types::tang::{ADDRESSES_TAG, MACHINE_TAG, MachineName};

pub(super) type Tags = BTreeMap<String, String>;

pub(super) struct Key {
    pub id: String,
    pub metadata: KeyMetadata,
    pub tags: Tags,
}

impl Key {
    pub async fn find(client: &Client, reference: &str) -> Result<Option<Self>> {
        let metadata = match client.describe_key(reference).await {
            Err(error) if error_code(&error) == Some("NotFoundException") => return Ok(None),
            found => found?.message,
        };
        let id = metadata.key_id().to_owned();
        let tags = list_tags(client, &id).await?;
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
        self.metadata.key_state().as_text()
    }

    pub fn is_enabled(&self) -> bool {
        self.metadata.key_state() == KeyState::Enabled
    }

    pub fn addresses(&self) -> Option<&str> {
        self.tags.get(ADDRESSES_TAG).map(String::as_str)
    }
}

async fn list_tags(client: &Client, id: &str) -> Result<Tags> {
    let tags = pager::all("ListResourceTags", |marker| async move {
        let request = ListResourceTagsRequest { key_id: Some(id.to_owned()), marker, limit: None };
        let page = client.send(&request).await?.message;
        Ok((page.tags, page.next_marker))
    })
    .await?;
    Ok(tags.iter().map(|tag| (tag.tag_key().to_owned(), tag.tag_value().to_owned())).collect())
}

pub(super) async fn set_tag(client: &Client, id: &str, name: &str, value: &str) -> Result<()> {
    let request = TagResourceRequest { key_id: Some(id.to_owned()), tags: vec![tag(name, value)] };
    client.send_change(&request).await.map(drop)
}

fn tag(name: &str, value: &str) -> Tag {
    Tag { tag_key: Some(name.to_owned()), tag_value: Some(value.to_owned()) }
}

pub(super) fn current_alias(name: &MachineName, role: Role) -> String {
    match role {
        Role::Exchange => name.exchange_alias(),
        Role::Signing => name.signing_alias(),
    }
}

pub(super) async fn public_key(client: &Client, key: &str) -> Result<Point> {
    let output = client.public_key(key).await?;
    Point::from_public_key_der(output.public_key())
        .ok()
        .with_context(|| format!("{key} is no key on P-521"))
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
        origin: OriginType,
        template: Template,
    ) -> Result<String> {
        let Template { mut tags, policy } = template;
        tags.insert(MACHINE_TAG.to_owned(), self.name.to_string());
        let request = CreateKeyRequest {
            key_spec: KeySpec::from_text(ecmr::SPEC.as_str()).map(i32::from),
            key_usage: KeyUsageType::from_text(role.usage().as_str()).map(i32::from),
            origin: Some(origin.into()),
            description: Some(format!("Tang's {} key of {}", role.name(), self.name)),
            tags: tags.iter().map(|(name, value)| tag(name, value)).collect(),
            policy,
            ..Default::default()
        };
        let created = self.client.send_change(&request).await?.message;
        let id = created.key_metadata.unwrap_or_default().key_id().to_owned();
        self.keys.push(id.clone());
        Ok(id)
    }

    /// Generates a marked key that Clevis can name, and returns its id.
    pub async fn generate(&mut self, role: Role, template: Template) -> Result<String> {
        let id = self.create(role, OriginType::AwsKms, template).await?;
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
        self.client.create_alias(&alias, id).await?;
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
            self.client.delete_alias(alias).await?;
        }
        for id in &self.keys {
            self.client.schedule_deletion(id).await?;
        }
        Ok(())
    }
}
