//! The transport to the nodes of other Regions: gRPC with mutual TLS 1.3.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use hyper_util::rt::TokioIo;
use keystead_net::cause::root_cause;
use keystead_net::certificate_expiry::CertificateExpiry;
use keystead_raft::peer::{NodeTlsIdentity, member_dns_name};
use keystead_state_machine::RegionPeer;
use keystead_types::Region;
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Response, Status};

use super::listener::MAX_MESSAGE_BYTES;
use super::wire::Signed;
use super::wire::region_peers_client::RegionPeersClient;
use super::{ExchangeError, RegionTransport};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// A gRPC transport that uses one endpoint per peer, and switches to the next after a failure.
pub struct GrpcRegionTransport {
    identity: Arc<NodeTlsIdentity>,
    connections: Mutex<BTreeMap<Region, PeerConnection>>,
}

struct PeerConnection {
    peer: RegionPeer,
    /// Selects the current endpoint, modulo the number of endpoints. Each failure increments it.
    endpoint_index: usize,
    address: String,
    client: RegionPeersClient<Channel>,
    /// How often this node's certificate had been renewed when the connection was created.
    renewals: u64,
    /// The expiry of the other node's certificate, once it has answered.
    peer_expiry: Arc<Mutex<Option<CertificateExpiry>>>,
}

impl PeerConnection {
    /// Whether this node has a newer certificate, or the other node's certificate has expired.
    fn is_outdated(&self, identity: &NodeTlsIdentity) -> bool {
        let peer_expiry = *self.peer_expiry.lock();
        self.renewals != identity.renewals()
            || peer_expiry.is_some_and(CertificateExpiry::has_passed)
    }
}

impl GrpcRegionTransport {
    /// Creates a transport that presents this node's certificate.
    pub fn new(identity: Arc<NodeTlsIdentity>) -> Self {
        Self { identity, connections: Mutex::default() }
    }

    fn client(&self, peer: &RegionPeer) -> Result<RegionPeersClient<Channel>, ExchangeError> {
        let mut links = self.connections.lock();
        let found = links.get(&peer.region);
        if let Some(link) = found
            && link.peer == *peer
            && !link.is_outdated(&self.identity)
        {
            return Ok(link.client.clone());
        }
        // An open session exists only on the node in use, so that node stays in use.
        let in_use = found.map(|link| &link.address);
        let index = peer.endpoints.iter().position(|endpoint| Some(endpoint) == in_use);
        let link = self.new_connection(peer, index.unwrap_or_default())?;
        let client = link.client.clone();
        links.insert(peer.region.clone(), link);
        Ok(client)
    }

    fn switch_endpoint(&self, peer: &RegionPeer) {
        let mut links = self.connections.lock();
        let Some(old) = links.remove(&peer.region) else { return };
        if let Ok(link) = self.new_connection(peer, old.endpoint_index.wrapping_add(1)) {
            links.insert(peer.region.clone(), link);
        }
    }

    fn new_connection(
        &self,
        peer: &RegionPeer,
        endpoint_index: usize,
    ) -> Result<PeerConnection, ExchangeError> {
        let failed = |error: &dyn std::fmt::Display| ExchangeError::Peer(error.to_string());
        let none = || failed(&"it has no endpoints");
        let count = peer.endpoints.len();
        let address = endpoint_index
            .checked_rem(count)
            .and_then(|endpoint_index| peer.endpoints.get(endpoint_index));
        let address = address.ok_or_else(none)?.clone();
        let endpoint = Endpoint::from_shared(format!("http://{address}"));
        // The scheme is `http` because the connector adds TLS itself.
        let endpoint = endpoint
            .map_err(|error| failed(&error))?
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(CALL_TIMEOUT)
            .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_INTERVAL);
        let config = self
            .identity
            .cross_region_client_config(&peer.ca_certificate)
            .map_err(|error| failed(&error))?;
        let connector = TlsConnector::from(config);
        let name = ServerName::try_from(member_dns_name(peer.cluster));
        let name = name.map_err(|error| failed(&error))?;
        let peer_expiry = Arc::new(Mutex::new(None));
        let noted_expiry = Arc::clone(&peer_expiry);
        let target = address.clone();
        let channel = endpoint.connect_with_connector_lazy(tower::service_fn(move |_| {
            let connector = connector.clone();
            let name = name.clone();
            let address = target.clone();
            let noted_expiry = Arc::clone(&noted_expiry);
            async move {
                let began = SystemTime::now();
                let stream = connect(&connector, name, &address).await?;
                let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
                let expiry = CertificateExpiry::of_chain(chain, began);
                *noted_expiry.lock() = Some(expiry);
                io::Result::Ok(TokioIo::new(stream))
            }
        }));
        let client = RegionPeersClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        let renewals = self.identity.renewals();
        Ok(PeerConnection {
            peer: peer.clone(),
            endpoint_index,
            address,
            client,
            renewals,
            peer_expiry,
        })
    }

    fn handle_response(
        &self,
        peer: &RegionPeer,
        answer: Result<Response<Signed>, Status>,
    ) -> Result<Signed, ExchangeError> {
        answer.map(Response::into_inner).map_err(|status| {
            self.switch_endpoint(peer);
            ExchangeError::Peer(describe_status(&status))
        })
    }
}

/// Returns the message of a failed call, with its root cause.
fn describe_status(status: &Status) -> String {
    let cause = root_cause(status).map(|cause| format!(": {cause}"));
    format!("{}{}", status.message(), cause.unwrap_or_default())
}

async fn connect(
    connector: &TlsConnector,
    name: ServerName<'static>,
    address: &str,
) -> io::Result<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    connector.connect(name, stream).await
}

#[async_trait::async_trait]
impl RegionTransport for GrpcRegionTransport {
    async fn greet(&self, peer: &RegionPeer, greeting: Signed) -> Result<Signed, ExchangeError> {
        let answer = self.client(peer)?.greet(greeting).await;
        self.handle_response(peer, answer)
    }

    async fn deliver(&self, peer: &RegionPeer, delivery: Signed) -> Result<Signed, ExchangeError> {
        let answer = self.client(peer)?.deliver(delivery).await;
        self.handle_response(peer, answer)
    }

    async fn ask_about_replica(
        &self,
        peer: &RegionPeer,
        question: Signed,
    ) -> Result<Signed, ExchangeError> {
        match self.client(peer)?.ask(question).await {
            Err(status) if status.code() == Code::Unimplemented => Err(ExchangeError::PeerTooOld),
            answer => self.handle_response(peer, answer),
        }
    }

    fn with_own_connections(&self) -> Option<Box<dyn RegionTransport>> {
        Some(Box::new(Self::new(Arc::clone(&self.identity))))
    }
}
