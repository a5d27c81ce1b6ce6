//! Determines the client's address when the node is behind proxies.
//!
//! Only trusted proxies may report a client's address. Any other sender could forge the address, so
//! its report must not affect `aws:SourceIp` or the audit trail.

mod forwarded;
mod protocol;

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use http::HeaderMap;
use keystead_types::IpNetwork;
use tokio::io::AsyncRead;

/// The trusted proxies, and how they report the client's address.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProxyOptions {
    pub trusted_networks: Vec<IpNetwork>,
    /// Whether proxy connections start with a header of the PROXY protocol, version 2.
    pub proxy_protocol: bool,
    /// Whether proxies send `X-Forwarded-For`, and `X-Forwarded-Proto` if they terminate TLS.
    pub forwarded_headers: bool,
}

/// The sender of a request.
#[derive(Debug, Clone, Copy)]
pub struct Client {
    pub address: IpAddr,
    /// Whether the client used TLS, according to a proxy. If `None`, check the connection itself.
    pub used_tls: Option<bool>,
}

/// The [`ProxyOptions`] that all connections share.
#[derive(Debug, Clone, Default)]
pub struct Proxies(Arc<ProxyOptions>);

impl Proxies {
    pub fn new(options: ProxyOptions) -> Self {
        Self(Arc::new(options))
    }

    /// Returns the client's address: `peer`, or the address in a trusted proxy's PROXY header.
    ///
    /// # Errors
    /// A trusted proxy's connection does not begin with a well-formed header.
    pub(super) async fn read_client_address(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
        peer: IpAddr,
    ) -> io::Result<IpAddr> {
        if !self.0.proxy_protocol || !self.trusts(peer) {
            return Ok(peer);
        }
        Ok(protocol::read_header(stream).await?.unwrap_or(peer))
    }

    /// Returns the request's original sender. `connected` is the connection's remote address.
    pub fn client(&self, connected: IpAddr, headers: &HeaderMap) -> Client {
        Client {
            address: self.client_address(connected, headers),
            used_tls: self.used_tls(connected, headers),
        }
    }

    fn client_address(&self, connected: IpAddr, headers: &HeaderMap) -> IpAddr {
        if !self.0.forwarded_headers {
            return connected;
        }
        forwarded::client_address(connected, headers, |address| self.trusts(address))
    }

    /// Returns whether the request reached the outermost proxy over TLS, if the proxies report it.
    fn used_tls(&self, connected: IpAddr, headers: &HeaderMap) -> Option<bool> {
        if !self.0.forwarded_headers || !self.trusts(connected) {
            return None;
        }
        let lines = headers.get_all("x-forwarded-proto").iter();
        let mut schemes =
            lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b',')).peekable();
        schemes.peek()?;
        Some(schemes.all(|scheme| scheme.trim_ascii().eq_ignore_ascii_case(b"https")))
    }

    fn trusts(&self, address: IpAddr) -> bool {
        self.0.trusted_networks.iter().any(|network| network.contains(address))
    }
}
