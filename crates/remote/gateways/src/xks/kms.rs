//! Calls Keystead's KMS API for the XKS proxy, and maps KMS errors to XKS errors.

use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use keystead_aws_client::endpoints::{self, Origin, Unconfirmed};
use keystead_aws_client::hedging::{CallError, Failover};
use keystead_aws_client::settings::parse_endpoint;
use keystead_aws_client::{ServiceError, error_code};
use keystead_background::{Job, Next, Periodic, repeat};
use keystead_xks::ErrorName;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::connection::{Connection, retry_if_rejected};
use crate::node::Node;

/// AWS waits only 250 ms for the proxy. A slower call may still finish, so that the next call can
/// reuse its connection and credentials.
const TIMEOUT: Duration = Duration::from_secs(3);
/// After this time the next node is asked too, so that its answer can still reach AWS.
const HEDGE_DELAY: Duration = Duration::from_millis(100);
/// The pause between two checks of the profile's endpoint doubles from the first to the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// The connection in use, or the reason why there is none yet.
type CurrentConnection = Mutex<Result<Arc<Connection>>>;

pub struct Kms(Endpoints);

enum Endpoints {
    One(OneEndpoint),
    Several(Failover<Node>),
}

impl Kms {
    /// Without `urls`, the variables and the profile name the endpoints.
    pub async fn new(mut urls: Vec<String>) -> Result<Self> {
        for url in &mut urls {
            // This drops a password, which the log must not show.
            *url = parse_endpoint(url)?.to_string();
        }
        let first = urls.first().cloned();
        let nodes = Node::all(urls)?;
        Ok(Self(match nodes.len() {
            1 => Endpoints::One(OneEndpoint::new(first).await?),
            _ => Endpoints::Several(Failover::new(nodes).with_hedge_delay(HEDGE_DELAY)),
        }))
    }
}

/// Only read-only operations may be called, because several nodes may get the same call.
impl keystead_cluster_client::Kms for Kms {
    async fn call_json(&self, operation: &'static str, input: &Value) -> Result<Value> {
        match &self.0 {
            Endpoints::One(endpoint) => endpoint.call(operation, input).await,
            Endpoints::Several(nodes) => call_any(nodes, operation, input).await,
        }
    }
}

async fn call_any(nodes: &Failover<Node>, operation: &str, input: &Value) -> Result<Value> {
    let attempt = |node| async move {
        match Node::call(node, operation, input, None).await {
            // AWS must learn of this at once, so it counts as an answer.
            Err(error) if error_code(&error) == Some("ThrottlingException") => Ok(Err(error)),
            result => result.map(anyhow::Ok),
        }
    };
    match nodes.call(Instant::now() + TIMEOUT, attempt).await {
        Ok(answer) => answer,
        Err(CallError::Refused { code, message }) => {
            Err(ServiceError::refusal(code.as_str().to_owned(), message).into())
        }
        Err(unavailable) => Err(unavailable.into()),
    }
}

/// The only endpoint. A call is not repeated there, so that AWS learns of an outage at once.
struct OneEndpoint {
    connection: Arc<CurrentConnection>,
}

impl OneEndpoint {
    async fn new(endpoint: Option<String>) -> Result<Self> {
        let first = match endpoints::of_kms(endpoint.as_deref()).await {
            // The proxy may start before the cluster.
            Err(error) if error.is::<Unconfirmed>() => Err(error),
            found => Ok(Connection::new(found?).await?),
        };
        let is_final = first.as_ref().is_ok_and(|first| first.endpoint.origin != Origin::Fallback);
        let connection = Arc::new(Mutex::new(first));
        if !is_final {
            Job::EndpointChoice
                .spawn(Arc::downgrade(&connection), move_to_endpoint_of_profile)
                .detach();
        }
        Ok(Self { connection })
    }

    async fn call(&self, operation: &str, input: &Value) -> Result<Value> {
        let calling = async {
            let connection = match &*self.connection.lock().await {
                Ok(connection) => connection.clone(),
                Err(error) => bail!("{error:#}"),
            };
            let retry =
                || async { self.reload(&connection).await?.call(operation, input, None).await };
            retry_if_rejected(connection.call(operation, input, None), retry).await
        };
        tokio::time::timeout(TIMEOUT, calling).await.context("no answer from the cluster")?
    }

    /// Reloads the credentials, unless the failed connection has already been replaced. Unlike
    /// a [`Node`], this keeps the endpoint and its open connections, because AWS does not wait.
    async fn reload(&self, failed: &Arc<Connection>) -> Result<Arc<Connection>> {
        let mut current = self.connection.lock().await;
        if let Ok(newer) = &*current
            && !Arc::ptr_eq(newer, failed)
        {
            return Ok(newer.clone());
        }
        let reloaded = failed.with_reloaded_credentials().await?;
        *current = Ok(reloaded.clone());
        Ok(reloaded)
    }
}

/// Repeats the choice of the endpoint until the profile's passes its check. Requests do not wait
/// for this, because a check can take longer than they may.
async fn move_to_endpoint_of_profile(current: Weak<CurrentConnection>) {
    tokio::time::sleep(FIRST_PAUSE).await;
    repeat(EndpointChoice { current, pause: FIRST_PAUSE }).await;
}

struct EndpointChoice {
    current: Weak<CurrentConnection>,
    pause: Duration,
}

impl Periodic for EndpointChoice {
    async fn run_once(&mut self) -> Next {
        self.pause = LONGEST_PAUSE.min(self.pause * 2);
        let Some(current) = self.current.upgrade() else { return Next::Never };
        let is_connected = current.lock().await.is_ok();
        let next = match endpoints::of_kms(None).await {
            Ok(found) if !is_connected || found.origin != Origin::Fallback => {
                Connection::new(found).await
            }
            Err(error) if !is_connected => Err(error),
            _ => return Next::After(self.pause),
        };
        let is_final = next.as_ref().is_ok_and(|next| next.endpoint.origin != Origin::Fallback);
        *current.lock().await = next;
        if is_final { Next::Never } else { Next::After(self.pause) }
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
