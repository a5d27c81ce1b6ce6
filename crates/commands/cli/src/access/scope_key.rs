//! The KMS key under which a new client of KMIP or KV keeps its stored keys.

use anyhow::{Context, Result, bail};
use keystead_api::kms::CreateKeyRequest;
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::Kms;
use keystead_cluster_client::stored_keys as api;
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::AliasName;
use serde_json::{Value, json};

pub(super) enum ScopeKey {
    /// With its ARN.
    Existing(String),
    /// With its alias.
    New(String),
}

impl ScopeKey {
    /// Finds the mistakes that can be found without a change. A key that merely has the alias is not
    /// taken, because another user may have created it.
    pub async fn plan(client: &Client, given: Option<&str>, alias: String) -> Result<Self> {
        if let Some(key) = given {
            return api::key_arn(client, key).await.map(Self::Existing);
        }
        alias.parse::<AliasName>().ok().context("a name has only letters, digits, - and _")?;
        match api::key_arn(client, &alias).await {
            Ok(arn) => bail!(
                "{alias} already exists, for {arn}. Choose another name, or give this client its stored keys with --key {alias}"
            ),
            Err(error)
                if matches!(
                    error_code(&error),
                    Some("NotFoundException" | "AccessDeniedException")
                ) =>
            {
                Ok(Self::New(alias))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the input of CreateKey.
    pub fn creation(client_name: &str) -> Value {
        let description = Some(format!("Encrypts the stored keys of {client_name}"));
        json!(CreateKeyRequest { description, ..Default::default() })
    }

    /// The alias comes last, and the client works without it.
    pub async fn add_alias(&self, client: &Client, key_arn: &str) {
        let Self::New(alias) = self else { return };
        match client.create_alias(alias, key_arn).await {
            Ok(()) => eprint_line(&format!("Created {alias}.")),
            Err(error) => warn([format!("the key lacks its alias {alias}: {error:#}")]),
        }
    }
}
