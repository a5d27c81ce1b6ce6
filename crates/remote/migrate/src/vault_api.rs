//! A client of one mount of Vault's API: of the old service, or of Keystead.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Uri};
use http_body_util::Full;
use keystead_aws_client::transport::plain_reason;
use keystead_net::client::{PooledClient, PooledRequestError};
use rustls::ClientConfig;
use serde_json::Value;
use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};

/// The first step of an import generates an RSA key, which can take minutes on a busy node.
const CALL_TIMEOUT: Duration = Duration::from_secs(240);
/// Enough for the names of a million keys.
const MAX_REPLY_BYTES: usize = 64 << 20;
const ATTEMPTS: u32 = 8;
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(100);

pub(super) struct Api {
    /// Ends before `/v1`.
    pub address: String,
    pub mount: String,
    headers: HeaderMap,
    pool: PooledClient,
}

#[derive(Default)]
pub(super) struct Reply {
    pub data: Value,
    pub warnings: Vec<String>,
    /// The whole JSON, in which no number is rounded.
    pub body: Bytes,
}

/// A reply with the status of an error.
#[derive(Debug)]
struct Refusal {
    status: u16,
    /// `None` if the reply does not have Vault's form.
    errors: Option<Vec<String>>,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.errors.as_deref().unwrap_or_default().join("; ");
        match Vec::from_iter(text.split_whitespace()).join(" ").as_str() {
            "" => write!(f, "status {}", self.status),
            text => write!(f, "{text} (status {})", self.status),
        }
    }
}

impl std::error::Error for Refusal {}

/// Returns the status, if the error is a reply of a server.
pub(super) fn refusal_status(error: &anyhow::Error) -> Option<u16> {
    error.downcast_ref::<Refusal>().map(|refusal| refusal.status)
}

/// Whether a server cannot answer now, so that the next request would fail too.
pub(super) fn is_outage(error: &anyhow::Error) -> bool {
    error.is::<Elapsed>()
        || error.is::<PooledRequestError>()
        || matches!(refusal_status(error), Some(429 | 500..))
}

/// Whether Vault allows this name for a key. Such a name needs no escapes in a path.
pub(super) fn is_name(name: &str) -> bool {
    let is_word = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let is_inner = |letter: char| is_word(letter) || "-.".contains(letter);
    name.starts_with(is_word) && name.ends_with(is_word) && name.chars().all(is_inner)
}

/// Returns the path of a mount without the slashes around it.
pub(super) fn mount_path<'t>(text: &'t str, engine: &str) -> Result<&'t str> {
    let mount = text.trim_matches('/');
    ensure!(mount.split('/').all(is_name), "{text:?} is not the path of a {engine} engine");
    Ok(mount)
}

impl Api {
    pub fn new(endpoint: &Uri, tls: ClientConfig, token: &str, mount: &str) -> Result<Self> {
        let (scheme, host) = (endpoint.scheme_str().unwrap_or("http"), endpoint.authority());
        let address = format!("{scheme}://{}", host.context("the endpoint has no host")?);
        let (mount, pool) = (mount.to_owned(), PooledClient::new(tls, None));
        Self { address, mount, headers: HeaderMap::new(), pool }.with_header("x-vault-token", token)
    }

    pub fn with_header(mut self, name: &'static str, text: &str) -> Result<Self> {
        let value = HeaderValue::from_str(text).ok();
        let mut value =
            value.with_context(|| format!("the value for {name} is not one line of text"))?;
        value.set_sensitive(true);
        self.headers.insert(name, value);
        Ok(self)
    }

    /// Returns `None` for a missing key or an empty list. `path` is below the mount.
    pub async fn read(&self, path: &str) -> Result<Option<Value>> {
        Ok(self.read_whole(path).await?.map(|reply| reply.data))
    }

    /// Like [`Self::read`], with the rest of the reply.
    pub async fn read_whole(&self, path: &str) -> Result<Option<Reply>> {
        let is_missing = |refusal: &Refusal| {
            refusal.status == 404 && refusal.errors.as_ref().is_some_and(Vec::is_empty)
        };
        match self.exchange(Method::GET, &format!("{}/{path}", self.mount), Bytes::new()).await {
            Err(error) if error.downcast_ref().is_some_and(is_missing) => Ok(None),
            result => result.map(Some),
        }
    }

    /// The request must be safe to repeat. `path` is below the mount.
    pub async fn write(&self, path: &str, input: &Value) -> Result<Value> {
        self.call(Method::POST, &format!("{}/{path}", self.mount), input.to_string().into()).await
    }

    /// Returns the member `data` of the reply. `path` is below `/v1`.
    pub async fn call(&self, method: Method, path: &str, body: Bytes) -> Result<Value> {
        Ok(self.exchange(method, path, body).await?.data)
    }

    async fn exchange(&self, method: Method, path: &str, body: Bytes) -> Result<Reply> {
        // A path in KV may have these, and a URL may not. Nothing else is escaped, because release
        // 0.6.0 refuses every escape.
        let path = path.replace('<', "%3C").replace('>', "%3E").replace('`', "%60");
        let request = Request::builder().method(method).uri(format!("{}/v1/{path}", self.address));
        let mut request = request.body(Full::new(body))?;
        request.headers_mut().clone_from(&self.headers);
        for attempt in 1..ATTEMPTS {
            match self.send(request.clone()).await {
                Err(error) if refusal_status(&error) == Some(429) => {
                    sleep(FIRST_RETRY_DELAY * (1 << (attempt - 1))).await;
                }
                result => return result,
            }
        }
        self.send(request).await
    }

    async fn send(&self, request: Request<Full<Bytes>>) -> Result<Reply> {
        let reply = timeout(CALL_TIMEOUT, self.pool.send(request, MAX_REPLY_BYTES)).await;
        let reply = reply.with_context(|| format!("no answer from {}", self.address))?;
        let (status, body) = reply.with_context(|| format!("call {}", self.address))?;
        let mut reply: Value = serde_json::from_slice(&body).unwrap_or_default();
        let mut take = |name| reply.get_mut(name).map(Value::take).unwrap_or_default();
        if status == 204 {
            return Ok(Reply::default());
        }
        let data = take("data");
        // KV describes a deleted or destroyed version with this status.
        let describes_version = status == 404 && data["metadata"].is_object();
        if status != 200 && !describes_version {
            let errors = match plain_reason(status, &body) {
                Some(reason) => Some(vec![reason.to_owned()]),
                None => serde_json::from_value(take("errors")).ok(),
            };
            return Err(Refusal { status, errors }.into());
        }
        ensure!(data.is_object(), "{} does not answer like Vault", self.address);
        let warnings = serde_json::from_value(take("warnings")).unwrap_or_default();
        Ok(Reply { data, warnings, body })
    }
}
