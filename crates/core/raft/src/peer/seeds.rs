//! Seeds: the addresses, configured by operators, at which members may be found.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use futures::future::{self, BoxFuture};
use keystead_types::NodeId;
use parking_lot::Mutex;
use tokio::net::{TcpStream, ToSocketAddrs, lookup_host};
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::NodeTlsIdentity;

/// The minimum time between two searches for a member that does not respond at its known address.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// Resolves each seed to all its addresses, since one DNS name may list all members. A seed that
/// cannot be resolved is returned unchanged.
pub fn resolve_addresses(seeds: &[String]) -> BoxFuture<'_, Vec<String>> {
    Box::pin(async move {
        let resolved = future::join_all(seeds.iter().map(|seed| async move {
            match lookup_host(seed).await {
                Ok(found) => found.map(|address| address.to_string()).collect(),
                Err(_) => vec![seed.clone()],
            }
        }));
        let mut known = BTreeSet::new();
        let resolved = resolved.await.into_iter().flatten();
        resolved.filter(|address| known.insert(address.clone())).collect()
    })
}

/// Searches the seeds for a member whose address has changed. The log cannot always supply the new
/// address: if all members have moved, they cannot elect a leader to record their addresses.
#[derive(Debug, Default)]
pub(super) struct SeedSearch(Mutex<Option<Instant>>);

impl SeedSearch {
    /// Connects to `node`, if it responds at one of the seeds.
    pub(super) async fn connect_to_member(
        &self,
        node: NodeId,
        seeds: &[String],
        identity: &NodeTlsIdentity,
        tcp_timeout: Duration,
    ) -> io::Result<TlsStream<TcpStream>> {
        if !self.begin_search_if_due() {
            return Err(io::Error::other("it was looked for a moment ago"));
        }
        let asked = resolve_addresses(seeds).await.into_iter();
        let asked =
            asked.map(|address| Box::pin(connect_to_node(address, node, identity, tcp_timeout)));
        let asked: Vec<_> = asked.collect();
        if asked.is_empty() {
            return Err(io::Error::other("there are no seeds"));
        }
        let (stream, _) = future::select_ok(asked).await?;
        let address = stream.get_ref().0.peer_addr()?;
        tracing::info!(%node, %address, "found a member at a new address");
        Ok(stream)
    }

    fn begin_search_if_due(&self) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| last.elapsed() >= SEARCH_INTERVAL);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

pub(super) async fn connect_to_any_member(
    address: impl ToSocketAddrs,
    identity: &NodeTlsIdentity,
    tcp_timeout: Duration,
) -> io::Result<TlsStream<TcpStream>> {
    let name = identity.server_name();
    let name = name.ok_or_else(|| io::Error::other("a cluster without a name"))?;
    let stream = timeout(tcp_timeout, TcpStream::connect(address)).await??;
    stream.set_nodelay(true)?;
    let stream = TlsConnector::from(identity.client_config()).connect(name, stream).await?;
    identity.member_of(stream.get_ref().1)?;
    Ok(stream)
}

/// Connects to an address, and fails unless `node` responds. The node id is checked only after the
/// handshake. Rejecting another member's certificate during it would make that member log warnings.
pub(super) async fn connect_to_node(
    address: impl ToSocketAddrs,
    node: NodeId,
    identity: &NodeTlsIdentity,
    tcp_timeout: Duration,
) -> io::Result<TlsStream<TcpStream>> {
    let stream = connect_to_any_member(address, identity, tcp_timeout).await?;
    if identity.member_of(stream.get_ref().1)? != node {
        return Err(io::Error::other("another member answers there"));
    }
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn seeds_are_resolved_and_deduplicated() {
        let seeds = ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:1", "no.such.name.invalid:3"];
        let found = resolve_addresses(&seeds.map(str::to_owned)).await;
        assert_eq!(found, ["127.0.0.1:1", "127.0.0.1:2", "no.such.name.invalid:3"]);
        assert!(
            !resolve_addresses(&["localhost:4".to_owned()])
                .await
                .contains(&"localhost:4".to_owned())
        );
    }
}
