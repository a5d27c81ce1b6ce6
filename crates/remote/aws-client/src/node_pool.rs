//! Lasting connections to the machines of a cluster, which share one set of credentials.
//!
//! The first call reads the endpoints, the CA and the credentials. They are read again when a node
//! rejects them, which renews a session and follows a new CA, and after an outage.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Error, Result};
use http::Uri;
use keystead_net::client::{PooledClient, PooledRequestError};
use keystead_net::trusted_cas;
use parking_lot::Mutex;
use rustls::RootCertStore;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout_at};

use crate::client::Client;
use crate::endpoints::{self, Origin};
use crate::failover::OUTAGES;
use crate::hedging::{CallError, Failover};
use crate::machines;
use crate::settings::parse_endpoint;
use crate::transport::{
    NoAnswer, NoConnection, ServiceError, base_url, check_scheme, error_code,
    has_rejected_credentials, is_https, tls_config,
};

/// The pause before the cluster is asked for a role again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// No node has served in time.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Unavailable(String);

/// Whether the cluster has not served in time. Otherwise it has refused, or a setting is wrong.
pub fn is_unavailable(error: &Error) -> bool {
    error.is::<Unavailable>()
}

pub struct NodePool {
    /// Without these, the variables and the profile name the endpoints.
    urls: Vec<String>,
    current: tokio::sync::Mutex<Option<Arc<Connections>>>,
}

struct Connections {
    nodes: Failover<Node>,
    node_count: usize,
    /// A call has failed in a way that reading the settings again may cure.
    is_stale: AtomicBool,
}

struct Node {
    client: Client,
    pool: PooledClient,
}

impl NodePool {
    pub fn new(urls: Vec<String>) -> Self {
        Self { urls, current: tokio::sync::Mutex::default() }
    }

    /// Calls a KMS operation that changes nothing, because several nodes may get the call.
    pub async fn call(
        &self,
        region: Option<&str>,
        operation: &str,
        input: &Value,
        deadline: Instant,
    ) -> Result<Value> {
        let call = Call { region, operation, input, deadline };
        let (connections, are_new) = self.connect(deadline).await?;
        match connections.call(&call, are_new).await {
            Err(error) if is_distrust(&error) && !are_new => {
                self.connect(deadline).await?.0.call(&call, true).await
            }
            result => result,
        }
    }

    /// Also returns whether this call has read the settings.
    async fn connect(&self, deadline: Instant) -> Result<(Arc<Connections>, bool)> {
        let mut last_outage = None;
        let connecting = async {
            let mut current = self.current.lock().await;
            current.take_if(|connections| connections.is_stale.load(Ordering::Relaxed));
            if let Some(connections) = &*current {
                return Ok((connections.clone(), false));
            }
            loop {
                match Box::pin(Connections::new(&self.urls)).await {
                    Err(error) if is_outage(&error) => last_outage = Some(format!("{error:#}")),
                    connections => {
                        return Ok((current.insert(Arc::new(connections?)).clone(), true));
                    }
                }
                sleep(RETRY_PAUSE).await;
            }
        };
        let result = timeout_at(deadline, connecting).await;
        result.unwrap_or_else(|_| {
            let silence = "a credential_process or the cluster has given no credentials in time";
            Err(Unavailable(last_outage.unwrap_or(silence.into())).into())
        })
    }
}

struct Call<'a> {
    region: Option<&'a str>,
    operation: &'a str,
    input: &'a Value,
    deadline: Instant,
}

impl Connections {
    async fn new(given_urls: &[String]) -> Result<Self> {
        let endpoint = endpoints::of_kms(given_urls.first().map(String::as_str)).await?;
        let mut urls = match endpoint.origin {
            Origin::Profile => machines::endpoints()?,
            _ => given_urls.iter().map(|url| parse_endpoint(url)).collect::<Result<_>>()?,
        };
        if urls.is_empty() {
            urls.push(endpoint.url.clone());
        }
        let client = Client::from_environment_among(&endpoint, &urls).await?;
        let nodes: Vec<_> =
            urls.into_iter().map(|url| Node::new(&client, &url)).collect::<Result<_>>()?;
        Ok(Self { node_count: nodes.len(), nodes: Failover::new(nodes), is_stale: false.into() })
    }

    /// If the settings are old, the first sign of distrust ends the call. If they are new, the fault may
    /// be that of one node's clock or certificate. Then the call goes on until every node has failed, and
    /// most of them with distrust.
    async fn call(&self, call: &Call<'_>, are_settings_new: bool) -> Result<Value> {
        let failed_nodes = Mutex::new(Vec::new());
        let is_final = |url: &Uri, error: &Error| {
            let mut failed_nodes = failed_nodes.lock();
            failed_nodes.retain(|(failed_url, _)| failed_url != url);
            failed_nodes.push((url.clone(), is_distrust(error)));
            let distrusting = failed_nodes.iter().filter(|(_, distrusts)| *distrusts).count();
            let is_hopeless =
                failed_nodes.len() == self.node_count && 2 * distrusting > self.node_count;
            is_distrust(error) && (is_hopeless || !are_settings_new)
        };
        let attempt = |node| async move {
            match Node::call(node, call).await {
                Err(error) if is_final(node.client.endpoint(), &error) => Ok(Err(error)),
                result => result.map(Ok),
            }
        };
        let result = match self.nodes.call(call.deadline, attempt).await {
            Ok(result) => result,
            Err(CallError::Refused { code, message }) => {
                Err(ServiceError::refusal(code.as_str().to_owned(), message).into())
            }
            Err(CallError::Unavailable(failures)) => Err(Unavailable(failures).into()),
        };
        if result.as_ref().is_err_and(|error| is_distrust(error) || is_unavailable(error)) {
            self.is_stale.store(true, Ordering::Relaxed);
        }
        result
    }
}

impl Node {
    fn new(client: &Client, url: &Uri) -> Result<Self> {
        check_scheme(url)?;
        let tls = match is_https(url) {
            true => tls_config(url)?,
            false => trusted_cas::client_config(RootCertStore::empty())?,
        };
        Ok(Self { client: client.at(base_url(url)?.parse()?), pool: PooledClient::new(tls, None) })
    }

    async fn call(&self, call: &Call<'_>) -> Result<Value> {
        let client = self.client.clone().with_region(call.region);
        client.call_pooled(&self.pool, call.operation, call.input).await
    }
}

impl fmt::Display for Node {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.client.endpoint().fmt(formatter)
    }
}

/// Whether a node has rejected the credentials, or this client the node's certificate.
fn is_distrust(error: &Error) -> bool {
    has_rejected_credentials(error)
        || matches!(error.downcast_ref(), Some(PooledRequestError::Tls(_)))
}

fn is_outage(error: &Error) -> bool {
    error.is::<NoConnection>()
        || error.is::<NoAnswer>()
        || error_code(error).is_some_and(|code| OUTAGES.contains(&code))
}
