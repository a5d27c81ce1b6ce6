//! The gateway's calls of the KMS API, at whichever node answers.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Result;
use keystead_api::Request;
use keystead_aws_client::hedging::{CallError, Failover};
use keystead_cluster_client::Kms;
use keystead_types::tang::CLIENT_HEADER;
use serde_json::Value;
use tokio::time::Instant;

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
    pub async fn call<R: Request, T>(
        &self,
        request: &R,
        read: fn(R::Response) -> Result<T>,
    ) -> Result<T, CallError> {
        let client = &self.client.to_string();
        let attempt =
            |node| async move { read(ForClient { node, client }.send(request).await?.message) };
        self.cluster.0.call(self.deadline, attempt).await
    }
}

/// A node that learns the address of the client with each call.
struct ForClient<'a> {
    node: &'a Node,
    client: &'a str,
}

impl Kms for ForClient<'_> {
    async fn call_json(&self, operation: &'static str, input: &Value) -> Result<Value> {
        self.node.call(operation, input, Some((CLIENT_HEADER, self.client))).await
    }
}
