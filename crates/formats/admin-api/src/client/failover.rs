//! Chooses among the nodes of a profile.
//!
//! The client asks for a node's status before the command's first call. So a change is sent once,
//! to one node. Only the reads of commands that run for long move to another node later.

use futures::future::BoxFuture;
use keystead_net::staggered::first_success;

use super::{AdminClient, AdminClientError, IntoMessage, RemoteNode};
use crate::proto::{AuditRequest, AuditResponse, ReviewRequest, ReviewResponse, StatusResponse};

/// The node that a command will call.
pub struct Chosen {
    pub client: AdminClient,
    pub node: RemoteNode,
    /// Present only if the node is ready, so that its knowledge of the cluster is current.
    pub status: Option<StatusResponse>,
}

enum Unfit {
    Unreachable(AdminClientError),
    NotReady { client: Box<AdminClient>, has_started: bool },
}

impl AdminClient {
    /// Connects to the first of `nodes` that is ready. If none is, it takes one that answers,
    /// because operators are needed most in an outage.
    pub fn connect_any(nodes: &[RemoteNode]) -> BoxFuture<'_, Result<Chosen, AdminClientError>> {
        Box::pin(async move {
            let found = first_success(nodes.len(), |at| connect_if_ready(nodes[at].clone())).await;
            let (at, mut client, status) = match found {
                Ok((at, (client, status))) => (at, client, Some(status)),
                Err(unfit) => {
                    let (at, client) = least_unfit(unfit)?;
                    (at, client, None)
                }
            };
            client.substitutes = nodes.to_vec();
            Ok(Chosen { client, node: nodes[at].clone(), status })
        })
    }

    /// Calls `Audit` with a request that changes nothing.
    pub async fn read_audit(
        &mut self,
        request: AuditRequest,
    ) -> Result<AuditResponse, AdminClientError> {
        let first = self.inner.audit(request.clone()).await.into_message();
        if first.is_ok() || !self.leave_failed_node().await {
            return first;
        }
        self.inner.audit(request).await.into_message()
    }

    pub async fn review(
        &mut self,
        request: ReviewRequest,
    ) -> Result<ReviewResponse, AdminClientError> {
        let first = self.inner.review(request.clone()).await.into_message();
        if first.is_ok() || !self.leave_failed_node().await {
            return first;
        }
        self.inner.review(request).await.into_message()
    }

    /// Chooses a node again, unless this one is ready. Returns whether it has reconnected.
    async fn leave_failed_node(&mut self) -> bool {
        let nodes = self.substitutes.clone();
        if nodes.len() < 2 || self.status().await.is_ok_and(|status| status.not_ready.is_empty()) {
            return false;
        }
        let Ok(chosen) = Self::connect_any(&nodes).await else { return false };
        *self = chosen.client;
        true
    }
}

async fn connect_if_ready(node: RemoteNode) -> Result<(AdminClient, StatusResponse), Unfit> {
    let mut client = AdminClient::connect_remote(&node).await.map_err(Unfit::Unreachable)?;
    let has_started = match client.status().await {
        Ok(status) if status.not_ready.is_empty() => return Ok((client, status)),
        Ok(status) => !status.regions.is_empty(),
        // The command's own call will get the refusal too, and the trail will name that call.
        Err(AdminClientError::Refused(_)) => false,
        Err(error) => return Err(Unfit::Unreachable(error)),
    };
    Err(Unfit::NotReady { client: Box::new(client), has_started })
}

/// Prefers a node that has opened its data to one that is sealed.
fn least_unfit(all: Vec<Unfit>) -> Result<(usize, AdminClient), AdminClientError> {
    let (mut first_answering, mut failures) = (None, Vec::new());
    let mut expired = None;
    for (at, unfit) in all.into_iter().enumerate() {
        match unfit {
            Unfit::NotReady { client, has_started: true } => return Ok((at, *client)),
            Unfit::NotReady { client, .. } => {
                first_answering = first_answering.or(Some((at, *client)))
            }
            // The operator's own files are at fault.
            Unfit::Unreachable(error @ AdminClientError::Tls(_)) => return Err(error),
            Unfit::Unreachable(
                error @ (AdminClientError::Expired(_) | AdminClientError::NodeExpired(_)),
            ) => expired = expired.or(Some(error)),
            Unfit::Unreachable(error) => failures.push(error.to_string()),
        }
    }
    first_answering
        .ok_or_else(|| expired.unwrap_or_else(|| AdminClientError::NoMachine(failures.join("; "))))
}
