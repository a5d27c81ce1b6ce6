//! Reads the keys of the old service. This file has the only calls to it, and they only read.
//!
//! Its answers stay JSON. The typed messages would drop a key spec or a state that this release does
//! not know, and would refuse the loose answers of some emulators.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use keystead_aws_client::transport::tls_config_with_system_cas;
use keystead_aws_client::{Client, error_code, json_string_field};
use keystead_cluster_client::pager;
use keystead_net::client::PooledClient;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const ATTEMPTS: u32 = 8;
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(100);

pub(super) struct Source {
    client: Client,
    pool: PooledClient,
}

/// A key of the old service.
pub(super) struct SourceKey {
    pub metadata: Value,
    pub aliases: Vec<String>,
}

/// What a copy needs besides the metadata.
pub(super) struct Settings {
    pub policy: String,
    pub tags: Vec<Value>,
    /// The period of automatic rotation, if it is on.
    pub rotation_days: Option<u64>,
}

impl SourceKey {
    pub fn field(&self, name: &str) -> &str {
        json_string_field(&self.metadata, name)
    }

    /// Older emulators have only the deprecated member, or none.
    pub fn spec(&self) -> &str {
        let names = [self.field("KeySpec"), self.field("CustomerMasterKeySpec")];
        names.into_iter().find(|name| !name.is_empty()).unwrap_or("SYMMETRIC_DEFAULT")
    }

    pub fn is_external(&self) -> bool {
        self.field("Origin") == "EXTERNAL"
    }
}

impl Source {
    pub fn new(client: Client) -> Result<Self> {
        Ok(Self { client, pool: PooledClient::new(tls_config_with_system_cas()?, None) })
    }

    pub async fn key_ids(&self) -> Result<Vec<String>> {
        let keys = self.list("ListKeys", json!({}), "Keys").await?;
        Ok(keys.iter().map(|key| json_string_field(key, "KeyId").to_owned()).collect())
    }

    /// Returns the names of the aliases, by key id.
    pub async fn aliases(&self) -> Result<BTreeMap<String, Vec<String>>> {
        let mut aliases = BTreeMap::<_, Vec<_>>::new();
        for alias in self.list("ListAliases", json!({}), "Aliases").await? {
            // Some emulators return an ARN.
            let id =
                json_string_field(&alias, "TargetKeyId").rsplit('/').next().unwrap_or_default();
            aliases
                .entry(id.to_owned())
                .or_default()
                .push(json_string_field(&alias, "AliasName").to_owned());
        }
        aliases.values_mut().for_each(|names| names.sort());
        Ok(aliases)
    }

    pub async fn metadata(&self, key: &str) -> Result<Value> {
        Ok(self.call("DescribeKey", &json!({ "KeyId": key })).await?["KeyMetadata"].take())
    }

    pub async fn settings(&self, key: &SourceKey) -> Result<Settings> {
        let id = key.field("KeyId");
        let policy =
            self.call("GetKeyPolicy", &json!({ "KeyId": id, "PolicyName": "default" })).await?;
        let tags = self.list("ListResourceTags", json!({ "KeyId": id }), "Tags").await?;
        let rotation = match key.spec() == "SYMMETRIC_DEFAULT" && !key.is_external() {
            true => self.call("GetKeyRotationStatus", &json!({ "KeyId": id })).await?,
            false => Value::Null,
        };
        let days = rotation["RotationPeriodInDays"].as_u64().unwrap_or(365);
        let rotation_days = (rotation["KeyRotationEnabled"] == true).then_some(days);
        Ok(Settings {
            policy: json_string_field(&policy, "Policy").to_owned(),
            tags,
            rotation_days,
        })
    }

    async fn list(&self, operation: &str, input: Value, member: &str) -> Result<Vec<Value>> {
        pager::all(operation, |marker| {
            let mut input = input.clone();
            async move {
                if let Some(marker) = marker {
                    input["Marker"] = marker.into();
                }
                let mut page = self.call(operation, &input).await?;
                // Some emulators leave out an empty list.
                let items: Option<Vec<Value>> = page
                    .get_mut(member)
                    .map_or(Ok(None), |items| serde_json::from_value(items.take()))
                    .with_context(|| {
                        format!("the answer to {operation} has no list in {member}")
                    })?;
                let next = page["NextMarker"].as_str().filter(|marker| !marker.is_empty());
                ensure!(
                    next.is_some() || page["Truncated"] != true,
                    "cannot read {operation} to its end: a page is truncated, but has no NextMarker"
                );
                Ok((items.unwrap_or_default(), next.map(str::to_owned)))
            }
        })
        .await
    }

    async fn call(&self, operation: &str, input: &Value) -> Result<Value> {
        let call = async || {
            let answer =
                timeout(CALL_TIMEOUT, self.client.call_pooled(&self.pool, operation, input)).await;
            answer.with_context(|| format!("no answer from {}", self.client.endpoint()))?
        };
        retry_if_throttled(call).await
    }
}

pub(super) async fn retry_if_throttled<T>(call: impl AsyncFn() -> Result<T>) -> Result<T> {
    for attempt in 1..ATTEMPTS {
        match call().await {
            Err(error) if error_code(&error) == Some("ThrottlingException") => {
                sleep(FIRST_RETRY_DELAY * (1 << (attempt - 1))).await;
            }
            result => return result,
        }
    }
    call().await
}
