//! Calls Keystead's KMS API for the XKS proxy, and maps KMS errors to XKS errors.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use keystead_aws_client::transport::tls_config;
use keystead_aws_client::{Client, error_code};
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
    client: Mutex<Arc<Client>>,
    pool: PooledClient,
}

impl Kms {
    pub async fn new(endpoint: Option<String>) -> Result<Self> {
        let client = Mutex::new(Arc::new(Client::from_environment(endpoint.as_deref()).await?));
        Ok(Self { endpoint, client, pool: PooledClient::new(tls_config()?, None) })
    }

    /// Calls a read-only operation. If the credentials are rejected, reloads them and retries once.
    pub async fn call(&self, operation: &str, input: Value) -> Result<Value> {
        let calling = async {
            let client = self.client.lock().await.clone();
            let result = client.call_pooled(&self.pool, operation, &input).await;
            let code = result.as_ref().err().and_then(error_code);
            if !code.is_some_and(|code| REJECTED_CREDENTIAL_ERRORS.contains(&code)) {
                return result;
            }
            self.reload_client(&client).await?.call_pooled(&self.pool, operation, &input).await
        };
        tokio::time::timeout(TIMEOUT, calling).await.context("no answer from the cluster")?
    }

    /// Reloads the credentials, unless another request has already replaced the failed ones.
    async fn reload_client(&self, failed: &Arc<Client>) -> Result<Arc<Client>> {
        let mut current = self.client.lock().await;
        if Arc::ptr_eq(&current, failed) {
            *current = Arc::new(Client::from_environment(self.endpoint.as_deref()).await?);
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
