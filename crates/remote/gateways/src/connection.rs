//! A gateway's lasting connection to one endpoint.

use std::sync::Arc;

use anyhow::Result;
use keystead_aws_client::endpoints::KmsEndpoint;
use keystead_aws_client::transport::tls_config;
use keystead_aws_client::{Client, has_rejected_credentials};
use keystead_net::client::PooledClient;
use serde_json::Value;

/// A client, and a pool that trusts the CAs for its endpoint.
pub struct Connection {
    pub endpoint: KmsEndpoint,
    client: Client,
    pool: Arc<PooledClient>,
}

impl Connection {
    pub async fn new(endpoint: KmsEndpoint) -> Result<Arc<Self>> {
        let client = Client::from_environment_at(&endpoint).await?;
        let pool = Arc::new(PooledClient::new(tls_config(&endpoint.url)?, None));
        Ok(Arc::new(Self { endpoint, client, pool }))
    }

    pub async fn with_reloaded_credentials(&self) -> Result<Arc<Self>> {
        let (endpoint, pool) = (self.endpoint.clone(), self.pool.clone());
        let client = Client::from_environment_at(&endpoint).await?;
        Ok(Arc::new(Self { endpoint, client, pool }))
    }

    pub async fn call(
        &self,
        operation: &str,
        input: &Value,
        header: Option<(&'static str, &str)>,
    ) -> Result<Value> {
        self.client.call_pooled_with_header(&self.pool, operation, input, header).await
    }

    pub async fn caller_arn(&self) -> Result<String> {
        self.client.caller_arn().await
    }
}

/// If the credentials of `call` are rejected, makes one more call, which must reload them.
pub async fn retry_if_rejected<Retry: Future<Output = Result<Value>>>(
    call: impl Future<Output = Result<Value>>,
    retry: impl FnOnce() -> Retry,
) -> Result<Value> {
    match call.await {
        Err(error) if has_rejected_credentials(&error) => retry().await,
        result => result,
    }
}
