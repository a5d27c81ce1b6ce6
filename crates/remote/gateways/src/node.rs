//! One of the nodes among which a gateway chooses.

use std::fmt;
use std::sync::Arc;

use anyhow::Result;
use keystead_aws_client::{endpoints, error_code, has_rejected_credentials, machines};
use serde_json::Value;
use tokio::sync::Mutex;

use crate::connection::{Connection, retry_if_rejected};

pub struct Node {
    /// Without a URL, the variables and the profile name the endpoint.
    url: Option<String>,
    /// The first call connects, because after a power cut the gateway may start before the node.
    connection: Mutex<Option<Arc<Connection>>>,
}

impl Node {
    /// Returns at least one node. Without `urls`, a profile's folder may name several machines.
    pub fn all(mut urls: Vec<String>) -> Result<Vec<Self>> {
        if urls.is_empty() {
            urls.extend(machines::endpoints()?.iter().map(ToString::to_string));
        }
        let urls = if urls.is_empty() { vec![None] } else { urls.into_iter().map(Some).collect() };
        Ok(urls.into_iter().map(|url| Self { url, connection: Mutex::default() }).collect())
    }

    pub async fn caller_arn(&self) -> Result<String> {
        let connection = self.connect().await?;
        self.disconnect_if_broken(&connection, connection.caller_arn().await).await
    }

    /// If the credentials are rejected, reloads them and retries once.
    pub async fn call(
        &self,
        operation: &str,
        input: &Value,
        header: Option<(&'static str, &str)>,
    ) -> Result<Value> {
        let call = || self.call_once(operation, input, header);
        retry_if_rejected(call(), call).await
    }

    async fn call_once(
        &self,
        operation: &str,
        input: &Value,
        header: Option<(&'static str, &str)>,
    ) -> Result<Value> {
        let connection = self.connect().await?;
        let result = connection.call(operation, input, header).await;
        self.disconnect_if_broken(&connection, result).await
    }

    /// Makes the next call read the endpoint, the CAs and the credentials again, unless the node has
    /// accepted them.
    async fn disconnect_if_broken<T>(
        &self,
        used: &Arc<Connection>,
        result: Result<T>,
    ) -> Result<T> {
        let is_refusal = |error| error_code(error).is_some() && !has_rejected_credentials(error);
        if result.as_ref().is_err_and(|error| !is_refusal(error)) {
            self.connection.lock().await.take_if(|current| Arc::ptr_eq(current, used));
        }
        result
    }

    async fn connect(&self) -> Result<Arc<Connection>> {
        let mut current = self.connection.lock().await;
        if let Some(connection) = &*current {
            return Ok(connection.clone());
        }
        let endpoint = endpoints::of_kms(self.url.as_deref()).await?;
        Ok(current.insert(Connection::new(endpoint).await?).clone())
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.url.as_deref().unwrap_or("the cluster"))
    }
}
