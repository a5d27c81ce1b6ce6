//! Opens connections to one member: at its recorded address, at its last IP address, or at a seed.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use futures::FutureExt;
use futures::future::{self, Either};
use keystead_types::NodeId;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};
use tokio_rustls::client::TlsStream;

use super::NodeTlsIdentity;
use super::last_addresses::LastAddresses;
use super::seeds::{SeedSearch, connect_to_any_member, connect_to_node};

/// How long DNS may take before the last IP address is tried without its answer.
const DNS_PATIENCE: Duration = Duration::from_millis(30);
/// How long to try a member's known addresses before also looking for it at the seed addresses.
const SEED_SEARCH_DELAY: Duration = Duration::from_millis(150);

#[derive(Clone)]
pub(super) struct Connector {
    pub(super) identity: Arc<ArcSwapOption<NodeTlsIdentity>>,
    pub(super) address: String,
    /// `None` if any member of the cluster will do.
    pub(super) node_id: Option<NodeId>,
    pub(super) seeds: Arc<[String]>,
    pub(super) seed_search: Arc<SeedSearch>,
    pub(super) last_addresses: Arc<LastAddresses>,
    /// How long an address may take to accept a TCP connection.
    pub(super) tcp_timeout: Duration,
}

impl Connector {
    pub(super) async fn connect(self) -> io::Result<TlsStream<TcpStream>> {
        let identity = self.identity.load_full();
        let identity = identity.ok_or_else(|| io::Error::other("no certificate yet"))?;
        let Some(node) = self.node_id else {
            return connect_to_any_member(&self.address, &identity, self.tcp_timeout).await;
        };
        let resolved = lookup_host(self.address.clone())
            .map(|found| found.map(Vec::from_iter).map_err(|error| error.to_string()))
            .boxed()
            .shared();
        let recorded = async {
            let addresses = resolved.clone().await.map_err(io::Error::other)?;
            connect_to_node(&addresses[..], node, &identity, self.tcp_timeout).await
        };
        let last = async {
            let address = self.last_address(node).ok_or(io::ErrorKind::NotFound)?;
            match timeout(DNS_PATIENCE, resolved.clone()).await {
                Ok(Ok(addresses)) if addresses.contains(&address) => {
                    Err(io::ErrorKind::AlreadyExists.into())
                }
                _ => connect_to_node(address, node, &identity, self.tcp_timeout).await,
            }
        };
        let at_seeds = async {
            sleep(SEED_SEARCH_DELAY).await;
            self.seed_search.connect_to_member(node, &self.seeds, &identity, self.tcp_timeout).await
        };
        let stream = first_success(first_success(recorded, last), at_seeds).await?;
        self.last_addresses.set(node, stream.get_ref().0.peer_addr()?.ip());
        Ok(stream)
    }

    /// Returns the last IP address with the recorded port, if the recorded address is a name.
    fn last_address(&self, node: NodeId) -> Option<SocketAddr> {
        if self.address.parse::<SocketAddr>().is_ok() {
            return None;
        }
        let port = self.address.rsplit_once(':')?.1.parse().ok()?;
        Some(SocketAddr::new(self.last_addresses.get(node)?, port))
    }
}

/// Runs both attempts. If both fail, returns the error of the first.
async fn first_success<T>(
    first: impl Future<Output = io::Result<T>>,
    second: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    match future::select(pin!(first), pin!(second)).await {
        Either::Left((Ok(done), _)) | Either::Right((Ok(done), _)) => Ok(done),
        Either::Left((Err(error), second)) => second.await.map_err(|_| error),
        Either::Right((Err(_), first)) => first.await,
    }
}
