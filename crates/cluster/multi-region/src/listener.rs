//! The dedicated listener for the nodes of other Regions, with mutual TLS 1.3.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use http::Request;
use keystead_net::body::RequestBody;
use keystead_net::draining::DrainSignal;
use keystead_net::listener::{Listener, ListenerError, ResponseFuture, Service, TlsSession};
use keystead_net::tls::TlsIdentity;
use keystead_raft::peer::{IdentityError, NodeTlsIdentity, is_member_certificate};
use keystead_region::region::RegionServer;
use keystead_types::Region;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use tonic::Status;
use tower::ServiceExt;

use super::wire::Signed;
use super::wire::region_peers_server::{RegionPeers, RegionPeersServer};
use super::{ExchangeError, PeerExchange};

/// The limit on concurrent connections. Each node of each peer uses one.
const MAX_CONNECTIONS: usize = 256;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long calls in progress may continue when the node stops.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// The size limit of a gRPC message, which holds an encrypted payload and its envelope.
pub(super) const MAX_MESSAGE_BYTES: usize = 4 << 20;

pub struct RegionListener {
    listener: Listener,
    exchange: Arc<PeerExchange>,
}

#[derive(Debug, thiserror::Error)]
pub enum RegionListenerError {
    #[error(transparent)]
    Listener(#[from] ListenerError),
    /// The node's certificate is unusable.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

impl RegionListener {
    /// Binds the address at which this Region serves its peers.
    pub fn bind(
        address: SocketAddr,
        exchange: Arc<PeerExchange>,
        identity: &NodeTlsIdentity,
    ) -> BoxFuture<'_, Result<Self, RegionListenerError>> {
        Box::pin(async move {
            let connected = PeerCertVerifier {
                region: Arc::downgrade(exchange.region()),
                algorithms: aws_lc_rs::default_provider().signature_verification_algorithms,
            };
            let tls = TlsIdentity::fixed(identity.cross_region_server_config(Arc::new(connected))?);
            let listener = Listener::bind_trusted(address, Some(tls), MAX_CONNECTIONS).await?;
            Ok(Self { listener, exchange })
        })
    }

    /// Returns the bound address, with the actual port.
    pub fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// Serves requests from the nodes of peer Regions until `stop` resolves.
    pub fn serve(self, stop: BoxFuture<'_, ()>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let rpc_server = RpcHandlers { exchange: Arc::clone(&self.exchange) };
            let rpc_server = RegionPeersServer::new(rpc_server)
                .max_decoding_message_size(MAX_MESSAGE_BYTES)
                .max_encoding_message_size(MAX_MESSAGE_BYTES);
            let nodes = PeerService { region: Arc::clone(self.exchange.region()), rpc_server };
            self.listener.serve(Arc::new(nodes), stop, SHUTDOWN_GRACE).await;
        })
    }
}

/// The peer Region that has opened a connection.
#[derive(Clone)]
struct CallingPeer {
    region: Region,
    /// The CA that the Region had then. The connection loses its rights when that CA is replaced.
    ca_certificate: Arc<[u8]>,
}

/// Returns the peer Region whose node presented this certificate chain, if any.
fn peer_for_chain(region: &RegionServer, chain: &[CertificateDer<'_>]) -> Option<CallingPeer> {
    let view = region.view();
    let mut peers = view.region_peers();
    let found =
        peers.find(|peer| is_member_certificate(peer.cluster, &peer.ca_certificate, chain))?;
    Some(CallingPeer {
        region: found.region.clone(),
        ca_certificate: found.ca_certificate[..].into(),
    })
}

/// Accepts the certificates of nodes whose Region is a peer at the time of the handshake.
#[derive(Debug)]
struct PeerCertVerifier {
    region: Weak<RegionServer>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ClientCertVerifier for PeerCertVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let chain: Vec<_> = std::iter::once(end_entity).chain(intermediates).cloned().collect();
        let region = self.region.upgrade();
        match region.and_then(|region| peer_for_chain(&region, &chain)) {
            Some(_) => Ok(ClientCertVerified::assertion()),
            None => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("only TLS 1.3 will do".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// The HTTP service for connections from the nodes of peer Regions.
struct PeerService {
    region: Arc<RegionServer>,
    rpc_server: RegionPeersServer<RpcHandlers>,
}

impl Service for PeerService {
    /// The caller's Region, or `None` if the caller is not a peer. Its calls are then rejected.
    type ConnectionInfo = Option<CallingPeer>;

    fn connection_info(
        &self,
        _: IpAddr,
        session: Option<TlsSession<'_>>,
        _: DrainSignal,
    ) -> Self::ConnectionInfo {
        peer_for_chain(&self.region, session?.connection.peer_certificates()?)
    }

    fn answer(
        self: Arc<Self>,
        mut request: Request<RequestBody>,
        caller: Self::ConnectionInfo,
    ) -> ResponseFuture {
        Box::pin(async move {
            if let Some(caller) = caller {
                request.extensions_mut().insert(caller);
            }
            match tokio::time::timeout(CALL_TIMEOUT, self.rpc_server.clone().oneshot(request)).await
            {
                Ok(answer) => answer.unwrap_or_else(|never| match never {}),
                Err(_) => Status::deadline_exceeded("The call took too long.").into_http(),
            }
        })
    }
}

struct RpcHandlers {
    exchange: Arc<PeerExchange>,
}

impl RpcHandlers {
    /// Rejects a signed message whose sender is not the Region that opened the connection.
    fn check_sender(&self, request: &tonic::Request<Signed>) -> Result<(), Status> {
        let caller = request.extensions().get::<CallingPeer>();
        let caller = caller.ok_or_else(|| to_status(&ExchangeError::UnknownPeer))?;
        let view = self.exchange.region().view();
        let peer = view
            .region_peer(&caller.region)
            .filter(|peer| peer.ca_certificate[..] == caller.ca_certificate[..]);
        match peer {
            Some(peer) if peer.cluster.bytes()[..] == request.get_ref().from[..] => Ok(()),
            _ => Err(to_status(&ExchangeError::UnknownPeer)),
        }
    }
}

fn to_status(error: &ExchangeError) -> Status {
    let text = error.to_string();
    match error {
        ExchangeError::UnknownPeer
        | ExchangeError::InvalidMessage
        | ExchangeError::InvalidPayload => Status::permission_denied(text),
        ExchangeError::InvalidSession => Status::aborted(text),
        ExchangeError::Rejected(_) => Status::failed_precondition(text),
        _ => Status::unavailable(text),
    }
}

#[async_trait::async_trait]
impl RegionPeers for RpcHandlers {
    async fn greet(
        &self,
        request: tonic::Request<Signed>,
    ) -> Result<tonic::Response<Signed>, Status> {
        self.check_sender(&request)?;
        let welcome = self.exchange.answer_greeting(request.get_ref()).await;
        welcome.map(tonic::Response::new).map_err(|error| to_status(&error))
    }

    async fn deliver(
        &self,
        request: tonic::Request<Signed>,
    ) -> Result<tonic::Response<Signed>, Status> {
        self.check_sender(&request)?;
        let receipt = self.exchange.receive_delivery(request.get_ref()).await;
        receipt.map(tonic::Response::new).map_err(|error| to_status(&error))
    }

    async fn ask(
        &self,
        request: tonic::Request<Signed>,
    ) -> Result<tonic::Response<Signed>, Status> {
        self.check_sender(&request)?;
        let answer = self.exchange.answer_replica_query(request.get_ref()).await;
        answer.map(tonic::Response::new).map_err(|error| to_status(&error))
    }
}
