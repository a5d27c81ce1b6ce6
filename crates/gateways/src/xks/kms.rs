//! Calls Keystead's KMS API for the XKS proxy, and maps KMS errors to XKS errors.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use keystead_aws_client::transport::tls_config;
use keystead_aws_client::{Client, endpoints, error_code};
use keystead_net::client::PooledClient;
use keystead_xks::ErrorName;
use serde_json::Value;
use tokio::sync::Mutex;

/// AWS waits only 250 ms for the proxy. A slower call may still finish, so that the next call can
/// reuse its connection and credentials.
const TIMEOUT: Duration = Duration::from_secs(3);
const REJECTED_CREDENTIAL_ERRORS: [&str; 3] =
    ["ExpiredTokenException", "UnrecognizedClientException", "InvalidSignatureException"];

pub struct Kms {
    endpoint: Option<String>,
    connection: Mutex<Arc<Connection>>,
}

/// A client, and a pool that trusts the CAs for its endpoint.
struct Connection {
    client: Client,
    pool: Arc<PooledClient>,
}

impl Connection {
    fn new(client: Client) -> Result<Self> {
        Ok(Self { pool: Arc::new(PooledClient::new(tls_config(client.endpoint())?, None)), client })
    }

    async fn call(&self, operation: &str, input: &Value) -> Result<Value> {
        self.client.call_pooled(&self.pool, operation, input).await
    }
}

impl Kms {
    pub async fn new(endpoint: Option<String>) -> Result<Self> {
        let connection = Connection::new(Client::from_environment(endpoint.as_deref()).await?)?;
        Ok(Self { endpoint, connection: Mutex::new(Arc::new(connection)) })
    }

    /// Calls a read-only operation. If the client is outdated, reloads it and retries once.
    pub async fn call(&self, operation: &str, input: Value) -> Result<Value> {
        let calling = async {
            let connection = self.connection.lock().await.clone();
            let result = connection.call(operation, &input).await;
            let is_outdated = match result.as_ref().map_err(error_code) {
                Ok(_) => false,
                Err(Some(code)) => REJECTED_CREDENTIAL_ERRORS.contains(&code),
                Err(None) => self.has_other_endpoint(&connection.client).await,
            };
            if !is_outdated {
                return result;
            }
            self.reload(&connection).await?.call(operation, &input).await
        };
        tokio::time::timeout(TIMEOUT, calling).await.context("no answer from the cluster")?
    }

    /// If the proxy starts before the cluster, the profile's endpoint passes its check only later.
    async fn has_other_endpoint(&self, client: &Client) -> bool {
        self.endpoint.is_none()
            && matches!(endpoints::of_service("kms").await, Ok(Some(found)) if found != *client.endpoint())
    }

    /// Reloads the client, unless another request has already replaced the failed one.
    async fn reload(&self, failed: &Arc<Connection>) -> Result<Arc<Connection>> {
        let mut current = self.connection.lock().await;
        if Arc::ptr_eq(&current, failed) {
            let client = Client::from_environment(self.endpoint.as_deref()).await?;
            *current = Arc::new(match client.endpoint() == failed.client.endpoint() {
                true => Connection { client, pool: failed.pool.clone() },
                false => Connection::new(client)?,
            });
        }
        Ok(current.clone())
    }
}

/// Maps a failed call to the XKS error for AWS. Logs the failures that an operator must fix.
pub fn to_xks_error(error: &anyhow::Error) -> ErrorName {
    let name = match error_code(error) {
        Some("DisabledException" | "KMSInvalidStateException") => {
            return ErrorName::InvalidStateException;
        }
        Some("ThrottlingException") => return ErrorName::ThrottlingException,
        Some("NotFoundException") => ErrorName::KeyNotFoundException,
        Some("InvalidKeyUsageException") => ErrorName::InvalidKeyUsageException,
        Some("AccessDeniedException") => ErrorName::AccessDeniedException,
        None | Some("KMSInternalException" | "ServiceUnavailableException") => {
            ErrorName::DependencyTimeoutException
        }
        Some(_) => ErrorName::InternalException,
    };
    let error = format!("{error:#}");
    tracing::warn!(error, "the XKS proxy cannot use a key");
    name
}
