//! The gateway's calls of the KMS API, at whichever node answers.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Result;
use keystead_types::tang::CLIENT_HEADER;
use serde_json::Value;
use tokio::time::Instant;

use crate::failover::{CallError, Failover};
use crate::node::Node;

/// Clevis has no timeout of its own, and this is long enough for the election of a leader.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

pub struct Cluster(Failover<Node>);

/// The calls that answer one request of a client. They share a deadline.
pub(super) struct Calls<'a> {
    cluster: &'a Cluster,
    pub client: IpAddr,
    deadline: Instant,
}

impl Cluster {
    pub fn new(urls: Vec<String>) -> Result<Self> {
        Ok(Self(Failover::new(Node::all(urls)?)))
    }

    /// Returns the principal as which the gateway calls.
    pub(super) async fn caller_arn(&self, timeout: Duration) -> Result<String, CallError> {
        let ask = |node| async move { Node::caller_arn(node).await };
        self.0.call(Instant::now() + timeout, ask).await
    }

    pub(super) fn calls_for(&self, client: IpAddr) -> Calls<'_> {
        Calls { cluster: self, client, deadline: Instant::now() + TIMEOUT }
    }
}

impl Calls<'_> {
    /// Calls a read-only operation. If `read` fails with the output, the next node is tried.
    pub async fn call<T>(
        &self,
        operation: &str,
        input: Value,
        read: fn(&Value) -> Result<T>,
    ) -> Result<T, CallError> {
        let (input, client) = (&input, &self.client.to_string());
        let header = Some((CLIENT_HEADER, client.as_str()));
        let attempt =
            |node| async move { read(&Node::call(node, operation, input, header).await?) };
        self.cluster.0.call(self.deadline, attempt).await
    }
}
