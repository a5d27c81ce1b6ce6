//! Lasting connections to the machines of a cluster, which share one set of credentials.
//!
//! The first call reads the endpoints, the CA and the credentials. The endpoints and the CA are read again
//! every minute, and after an outage. Reading the credentials may run a program or assume a role, so that
//! is repeated only if they do not work. This also renews a session.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Error, Result};
use http::Uri;
use keystead_net::client::{PooledClient, PooledRequestError};
use keystead_net::trusted_cas;
use parking_lot::Mutex;
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout_at};

use crate::blocking::BlockingConnection;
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

/// The longest time for which the pool still uses a machine or a CA that the user has removed.
const MAX_AGE: Duration = Duration::from_secs(60);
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

/// The credentials for all nodes.
struct Identity {
    client: Client,
    read_at: Instant,
    /// Whether the next call reads all settings again.
    is_distrusted: AtomicBool,
    /// After a denial, other credentials may have been put in place. They are read with the other
    /// settings, and not at once, so that denied calls cannot run a `credential_process` each.
    was_denied: AtomicBool,
}

struct Connections {
    identity: Arc<Identity>,
    nodes: Failover<Node>,
    opened_at: Instant,
    had_outage: AtomicBool,
}

struct Node {
    client: Client,
    tls: ClientConfig,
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
        let call = Call { region, operation, input, began_at: Instant::now(), deadline };
        let connections = self.connect(deadline).await?;
        match connections.call(&call).await {
            Err(error) if is_distrust(&error) && connections.are_older_than(&call) => {
                self.connect(deadline).await?.call(&call).await
            }
            result => result,
        }
    }

    /// Opens a connection to the node that has answered last. It expires together with the pool's settings.
    pub async fn open_blocking(&self, deadline: Instant) -> Result<BlockingConnection> {
        let connections = self.connect(deadline).await?;
        let node = connections.nodes.preferred();
        let expires_at = (connections.opened_at + MAX_AGE).into_std();
        let opening = BlockingConnection::open(node.client.clone(), node.tls.clone(), expires_at);
        timeout_at(deadline, opening).await?
    }

    async fn connect(&self, deadline: Instant) -> Result<Arc<Connections>> {
        let mut last_outage = None;
        let connecting = async {
            let mut current = self.current.lock().await;
            if let Some(connections) = current.as_ref().filter(|old| old.is_current()) {
                return Ok(connections.clone());
            }
            let kept_identity = current.as_ref().and_then(|old| old.identity_to_keep());
            loop {
                match Box::pin(Connections::new(&self.urls, kept_identity.clone())).await {
                    Err(error) if is_outage(&error) => last_outage = Some(format!("{error:#}")),
                    connections => return Ok(current.insert(Arc::new(connections?)).clone()),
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
    began_at: Instant,
    deadline: Instant,
}

impl Connections {
    async fn new(given_urls: &[String], kept_identity: Option<Arc<Identity>>) -> Result<Self> {
        let endpoint = endpoints::of_kms(given_urls.first().map(String::as_str)).await?;
        let mut urls = match endpoint.origin {
            Origin::Profile => machines::endpoints()?,
            _ => given_urls.iter().map(|url| parse_endpoint(url)).collect::<Result<_>>()?,
        };
        if urls.is_empty() {
            urls.push(endpoint.url.clone());
        }
        let identity = match kept_identity {
            Some(identity) => identity,
            None => Arc::new(Identity {
                client: Client::from_environment_among(&endpoint, &urls).await?,
                read_at: Instant::now(),
                is_distrusted: false.into(),
                was_denied: false.into(),
            }),
        };
        let nodes: Vec<_> =
            urls.into_iter().map(|url| Node::new(&identity.client, &url)).collect::<Result<_>>()?;
        Ok(Self {
            identity,
            nodes: Failover::new(nodes),
            opened_at: Instant::now(),
            had_outage: false.into(),
        })
    }

    fn is_current(&self) -> bool {
        self.opened_at.elapsed() < MAX_AGE
            && !self.had_outage.load(Ordering::Relaxed)
            && !self.identity.is_distrusted.load(Ordering::Relaxed)
    }

    fn are_older_than(&self, call: &Call<'_>) -> bool {
        self.identity.read_at < call.began_at
    }

    fn identity_to_keep(&self) -> Option<Arc<Identity>> {
        let has_failed = self.identity.is_distrusted.load(Ordering::Relaxed)
            || self.identity.was_denied.load(Ordering::Relaxed);
        (!has_failed).then(|| self.identity.clone())
    }

    fn note_failure(&self, error: &Error) {
        if is_distrust(error) {
            self.identity.is_distrusted.store(true, Ordering::Relaxed);
        } else if is_unavailable(error) {
            self.had_outage.store(true, Ordering::Relaxed);
        } else if error_code(error) == Some("AccessDeniedException") {
            self.identity.was_denied.store(true, Ordering::Relaxed);
        }
    }

    /// Distrust may come from one node's clock or certificate, so every other node gets its turn first.
    /// If none has answered by then, the call ends, so that the settings are read again. Once they are
    /// new, only the distrust of a majority ends it.
    async fn call(&self, call: &Call<'_>) -> Result<Value> {
        let node_count = self.nodes.node_count();
        let distrusting_nodes = Mutex::new(HashSet::new());
        let is_final = |url: &Uri, error: &Error| {
            if !is_distrust(error) {
                return false;
            }
            let mut distrusting_nodes = distrusting_nodes.lock();
            let is_repeated = !distrusting_nodes.insert(url.clone());
            let count = distrusting_nodes.len();
            let is_majority = 2 * count > node_count;
            count == node_count || (is_repeated && (is_majority || self.are_older_than(call)))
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
        result.inspect_err(|error| self.note_failure(error))
    }
}

impl Node {
    fn new(client: &Client, url: &Uri) -> Result<Self> {
        check_scheme(url)?;
        let tls = match is_https(url) {
            true => tls_config(url)?,
            false => trusted_cas::client_config(RootCertStore::empty())?,
        };
        let pool = PooledClient::new(tls.clone(), None);
        Ok(Self { client: client.at(base_url(url)?.parse()?), tls, pool })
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

#[cfg(test)]
mod tests;
