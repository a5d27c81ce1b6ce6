//! The plugin's KMS client, which gives its failures as gRPC statuses.

use http::Uri;
use keystead_api::Message;
use keystead_aws_client::hedging::{CallError, Failover};
use tokio::time::Instant;
use tonic::Status;

use super::credentials::ClientCredentials;

pub struct FailoverClient {
    nodes: Failover<Uri>,
    credentials: ClientCredentials,
}

impl FailoverClient {
    /// `urls` must not be empty.
    pub fn new(urls: Vec<Uri>, credentials: ClientCredentials) -> Self {
        Self { nodes: Failover::new(urls), credentials }
    }

    /// Calls a read-only operation, and retries until success, a permanent error or the deadline.
    pub async fn call<I: Message + Clone, O: Message>(
        &self,
        input: &I,
        deadline: Instant,
    ) -> Result<O, Status> {
        let result = self.nodes.call(deadline, |url| self.credentials.call(url, input.clone()));
        result.await.map_err(|error| match &error {
            CallError::Refused { code, .. } => {
                Status::new(code.grpc_code().into(), error.to_string())
            }
            CallError::Unavailable(failures) => Status::unavailable(failures),
        })
    }
}
