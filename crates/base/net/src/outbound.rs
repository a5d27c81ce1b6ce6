//! Opens TCP connections to other services, directly or through the process's HTTP proxy.
//!
//! Only `https` URLs use the proxy, in a `CONNECT` tunnel, so the proxy sees no content. This
//! module does not read `HTTPS_PROXY`: a machine may have that variable for other programs.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};

use arc_swap::ArcSwapOption;
use futures::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tower::{BoxError, Service, ServiceExt};

use crate::cause::innermost_message;

static PROXY: ArcSwapOption<OutboundProxy> = ArcSwapOption::const_empty();

/// An HTTP proxy with its exceptions.
#[derive(Clone, PartialEq, Eq)]
pub struct OutboundProxy {
    /// The proxy's `http` URL. It may contain a password, so never log it.
    pub url: Uri,
    /// The hosts that do not use the proxy, in the format of `NO_PROXY`.
    pub exceptions: String,
}

impl OutboundProxy {
    /// Returns the proxy of this process.
    pub fn current() -> Option<Arc<Self>> {
        PROXY.load_full()
    }

    /// Sets the proxy for all later connections of this process.
    pub fn set_current(proxy: Option<Self>) {
        PROXY.store(proxy.map(Arc::new));
    }

    /// Returns the proxy's address and credentials, unless `target` is reached directly.
    fn route_to(&self, target: &Uri) -> Option<Intercept> {
        let rules = Matcher::builder().https(self.url.to_string()).no(self.exceptions.as_str());
        rules.build_lossy().intercept(target)
    }
}

impl fmt::Debug for OutboundProxy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("OutboundProxy")
            .field("host", &self.url.host())
            .finish_non_exhaustive()
    }
}

/// Connects to the host of a URL.
#[derive(Debug, Clone, Copy)]
pub struct TcpConnector;

impl Service<Uri> for TcpConnector {
    type Response = TokioIo<TcpStream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, target: Uri) -> Self::Future {
        Box::pin(connect(target))
    }
}

async fn connect(target: Uri) -> Result<TokioIo<TcpStream>, BoxError> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    let Some(route) = OutboundProxy::current().and_then(|proxy| proxy.route_to(&target)) else {
        return Ok(tcp.oneshot(target).await?);
    };
    let mut tunnel = Tunnel::new(route.uri().clone(), tcp);
    if let Some(credentials) = route.basic_auth() {
        tunnel = tunnel.with_auth(credentials.clone());
    }
    // `route.uri()` has no user and no password.
    tunnel.oneshot(target).await.map_err(|error| {
        format!("outbound.proxy {}: {}", route.uri(), innermost_message(&error)).into()
    })
}
