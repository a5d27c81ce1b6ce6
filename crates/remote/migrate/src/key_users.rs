//! Shows who could read or forge the data of a key that is here already.

use anyhow::Result;
use keystead_api::kms::OriginType;
use keystead_aws_client::Client;
use keystead_cluster_client::{Backend, Kms, pager};
use keystead_review_api::{ListKeyAccess, PrincipalAccess};
use keystead_terminal::output::{print_line, print_section};
use keystead_types::KeyId;
use serde_json::{Value, json};

use super::source::retry_if_throttled;

const READING_OR_FORGING: [&str; 11] = [
    "kms:Decrypt",
    "kms:ReEncryptFrom",
    "kms:Sign",
    "kms:GenerateMac",
    "kms:DeriveSharedSecret",
    "kms:Decapsulate",
    "kms:Encrypt",
    "kms:ReEncryptTo",
    "kms:GenerateDataKey",
    "kms:ImportKeyMaterial",
    "kms:AddVaultVersions",
];

pub(super) struct KeyUsers {
    key: KeyId,
    rows: Vec<Value>,
    /// Whether somebody may hold the key material, and so need no right on the key.
    has_outside_origin: bool,
}

impl KeyUsers {
    pub async fn read(client: &Client, key: KeyId) -> Result<Self> {
        let (id, backend) = (&key.to_string(), &Backend::of_client(client));
        let described = retry_if_throttled(async || client.describe_key(id).await).await?;
        let rows = pager::all("ListKeyAccess", |marker| async move {
            let input = ListKeyAccess {
                key_id: id.clone(),
                marker: marker.unwrap_or_default(),
                supposing: None,
            };
            let page = retry_if_throttled(async || backend.review(&input).await).await?;
            Ok((page.principals.iter().filter_map(row).collect(), page.next_principal))
        })
        .await?;
        Ok(Self { key, rows, has_outside_origin: described.origin() != OriginType::AwsKms })
    }

    pub fn print(&self) -> Result<()> {
        print_line("")?;
        let title = format!("Who may read or forge data with the key {}", self.key);
        print_section(&title, &["Principal", "Access"], &self.rows)?;
        if self.has_outside_origin {
            print_line("So may anyone who supplies its key material, which comes from outside.")?;
        }
        Ok(())
    }
}

fn row(access: &PrincipalAccess) -> Option<Value> {
    let mut ways = Vec::new();
    for right in &access.rights {
        let actions = right.actions.iter().map(String::as_str);
        let uses = Vec::from_iter(actions.filter(|action| READING_OR_FORGING.contains(action)));
        if !uses.is_empty() {
            let conditions = right.conditions.iter().map(String::as_str);
            ways.push(Vec::from_iter(uses.into_iter().chain(conditions)).join(", "));
        }
    }
    if !access.escalations.is_empty() {
        let actions = Vec::from_iter(access.escalations.iter().map(|way| way.action.as_str()));
        ways.push(format!("may gain access by {}", actions.join(", ")));
    }
    if ways.is_empty() {
        return None;
    }
    if access.lacks_paths {
        ways.push("see its trust policy for who may assume it".to_owned());
    } else if !access.assumed_by.is_empty() {
        ways.push(format!("may be assumed by {}", access.assumed_by.join(", ")));
    }
    Some(json!({ "Principal": access.principal, "Access": ways.join("; ") }))
}
