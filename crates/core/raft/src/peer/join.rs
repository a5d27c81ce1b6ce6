//! The join protocol, between two nodes that share only a secret.
//!
//! The connection uses TLS without certificate verification. Each side proves that it knows the
//! secret by sending `HMAC-SHA-256(secret, label ‖ exported)`. `exported` is keying material
//! exported from this connection (RFC 8446, section 7.5). A man in the middle has a separate
//! connection to each side, so a proof that it relays is invalid.

pub(super) mod confirmation;

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use hyper_util::rt::TokioIo;
use keystead_crypto::digest::hmac_sha256;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::WrappedRootKey;
use keystead_crypto::{CryptoError, constant_time_eq};
use keystead_types::{ClusterId, Incarnation, NodeId, Region};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    ClientConfig, DigitallySignedStruct, ServerConfig, ServerConnection, SignatureScheme, version,
};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status};
use zeroize::Zeroizing;

use super::member_state::{self, OutgoingState, StateCaller};
use super::proto::join_client::JoinClient;
use super::proto::state_part::Part;
use super::{ClaimantId, ClusterIdentity, is_member_certificate, member_dns_name, proto, tls};
use crate::healing::{Confirmed, NotConfirmed};
use crate::membership::member_claim::MemberClaim;

pub use crate::membership::cluster_identity::root_key_aad;

/// The TLS server name that selects a join connection instead of a member connection.
pub(super) const SERVER_NAME: &str = "join.keystead.internal";
const EXPORT_LABEL: &[u8] = b"EXPORTER-keystead-join-v1";
pub(super) const CALLER_LABEL: &[u8] = b"keystead.v1.join.caller";
pub(super) const RESPONDER_LABEL: &[u8] = b"keystead.v1.join.host";
pub(super) const STATE_CALLER_LABEL: &[u8] = b"keystead.v1.state.caller";
pub(super) const STATE_RESPONDER_LABEL: &[u8] = b"keystead.v1.state.host";
/// Takes the place of a token's public part, which has 16 or 24 bytes, in the derivation.
const ROOT_KEY_CONTEXT: &[u8] = b"state";
/// How long the contacted node may take to respond.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The minimum length of a secret: 32 hexadecimal characters are 128 bits.
const MIN_SECRET_LEN: usize = 32;

/// The secret that authenticates a joining node. It is either the cluster's shared join secret, or
/// the secret part of a join token. A join token admits only one node.
#[derive(Clone)]
pub struct JoinSecret {
    bytes: Arc<Zeroizing<Vec<u8>>>,
    /// The public part of the token; empty for the join secret of the cluster.
    token_header: Bytes,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a join secret has at least {MIN_SECRET_LEN} random characters")]
pub struct WeakSecret;

impl JoinSecret {
    /// Creates a secret from these bytes, without the surrounding white space.
    pub fn new(bytes: &[u8]) -> Result<Self, WeakSecret> {
        let trimmed = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes).trim_ascii();
        if trimmed.len() < MIN_SECRET_LEN {
            return Err(WeakSecret);
        }
        Ok(Self { bytes: Arc::new(Zeroizing::new(trimmed.to_vec())), token_header: Bytes::new() })
    }

    /// Creates the secret of a token whose public part is `about`.
    pub fn from_token(about: Vec<u8>, secret: &[u8; 32]) -> Self {
        Self { bytes: Arc::new(Zeroizing::new(secret.to_vec())), token_header: about.into() }
    }

    /// Derives the secret that proves the current root key, in a request for a member's state.
    pub(super) fn of_root_key(keyring: &Keyring) -> Result<Self, CryptoError> {
        Ok(Self::from_token(Vec::new(), &*keyring.join_secret(ROOT_KEY_CONTEXT)?))
    }

    pub fn is_token(&self) -> bool {
        !self.token_header.is_empty()
    }

    pub(super) fn prove(&self, label: &[u8], binding: &ChannelBinding) -> Bytes {
        hmac_sha256(&self.bytes, &[label, &binding.0].concat()).to_vec().into()
    }

    pub(super) fn verify_proof(
        &self,
        label: &[u8],
        binding: &ChannelBinding,
        proof: &[u8],
    ) -> bool {
        constant_time_eq(&self.prove(label, binding), proof)
    }
}

impl PartialEq for JoinSecret {
    fn eq(&self, other: &Self) -> bool {
        constant_time_eq(&self.bytes, &other.bytes) && self.token_header == other.token_header
    }
}

impl std::fmt::Debug for JoinSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JoinSecret(..)")
    }
}

/// Exported keying material, which is unique to one TLS connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct ChannelBinding([u8; 32]);

impl ChannelBinding {
    pub(super) fn from_connection(connection: &ServerConnection) -> io::Result<Self> {
        let exported = connection.export_keying_material([0; 32], EXPORT_LABEL, None);
        exported.map(Self).map_err(io::Error::other)
    }
}

/// What the service knows about the connection of a call.
#[derive(Debug, Clone)]
pub(super) struct JoinConnection {
    pub(super) binding: ChannelBinding,
    pub(super) address: IpAddr,
    /// Set when the caller has proved its right to the state. The connection may then last longer.
    pub(super) carries_state: Arc<AtomicBool>,
}

impl JoinConnection {
    fn of<T>(request: &Request<T>) -> Result<&Self, Status> {
        request.extensions().get().ok_or_else(|| Status::internal("a connection without a binding"))
    }
}

/// What a node says about itself in response to [`greet`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Greeting {
    pub name: String,
    /// Whether the node belongs to a cluster.
    pub is_member: bool,
    /// A random number that distinguishes two new nodes with the same name.
    pub instance_id: u64,
    pub earlier_cluster: EarlierCluster,
    /// A member's encoded record of its cluster's machines and settings; empty if there is none.
    pub setup: Vec<u8>,
}

/// Whether a new node has found the audit records or backups of an earlier cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EarlierCluster {
    Searching,
    NotFound,
    /// What it has found, and where.
    Found(String),
}

/// An operator's request for a new cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Creation {
    UnlessEarlierCluster,
    DespiteEarlierCluster,
}

/// The data that a new node needs to become a member.
#[derive(Debug, Clone)]
pub struct Admission {
    pub cluster_identity: ClusterIdentity,
    pub region: Region,
    /// The certificate of the new node, DER.
    pub certificate: Vec<u8>,
    /// The certificate of the CA that signed it, DER.
    pub ca_certificate: Vec<u8>,
    /// The root key, wrapped by each seal.
    pub wrapped_root_keys: Vec<WrappedRootKey>,
    /// The root key, encrypted for the new node; empty unless a token admitted the node.
    pub encrypted_root_key: Vec<u8>,
}

#[derive(Debug, Clone)]
pub struct JoiningNode {
    pub node_id: NodeId,
    /// The node's public key: an uncompressed point on P-256.
    pub public_key: Vec<u8>,
    /// The public keys to encrypt the root key with; empty if the node does not need the root key.
    pub recipient_public_keys: Vec<u8>,
}

/// Handles the requests of joining nodes.
#[tonic::async_trait]
pub trait JoinHandler: Send + Sync + 'static {
    fn greeting(&self) -> Greeting;

    /// Notes that an operator wants a new cluster. That means nothing to a member.
    fn request_creation(&self, _creation: Creation) {}

    /// Returns the secret of the token with this public part, if the token is from this cluster.
    fn token_secret(&self, token: &[u8]) -> Option<JoinSecret>;

    /// Signs the certificate of a new node. `token` is `None` if the node used the join secret.
    async fn admit(
        &self,
        applicant: JoiningNode,
        token: Option<&[u8]>,
    ) -> Result<Admission, String>;

    /// Adds a new node's seal to the cluster. `token` must be the token that admitted `node`.
    async fn add_seal(
        &self,
        node: NodeId,
        token: &[u8],
        root: WrappedRootKey,
    ) -> Result<(), String>;

    /// Encrypts the root key for a member that is still sealed, if the token permits that.
    async fn encrypt_root_key_for(
        &self,
        node: NodeId,
        token: &[u8],
        keys: &[u8],
    ) -> Result<Vec<u8>, String>;

    /// Judges whether a member with a damaged database may set it aside and join again. A caller of
    /// 0.6.0 has no [`ClaimantId`]. Returns `None` if this node is no member.
    async fn confirm_member(
        &self,
        _claim: MemberClaim,
        _claimant: Option<ClaimantId>,
    ) -> Option<Result<Confirmed, NotConfirmed>> {
        None
    }

    /// Returns the keys of a member.
    fn keyring(&self) -> Option<&Keyring> {
        None
    }

    /// Returns the node's state for a caller that has proved a secret, if the node has a state.
    async fn state(&self, _caller: StateCaller) -> io::Result<Option<OutgoingState>> {
        Ok(None)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum JoinRequestError {
    #[error("{0}")]
    NoAnswer(String),
    #[error("the join secret does not match the one of the member")]
    SecretMismatch,
    #[error("the member refused: {0}")]
    Refused(String),
}

/// Asks the node at an address to describe itself.
pub fn greet<'a>(
    address: &'a str,
    secret: &'a JoinSecret,
) -> BoxFuture<'a, Result<Greeting, JoinRequestError>> {
    send_greeting(address, secret, None)
}

/// Like [`greet`], and also asks a new node to create a cluster.
pub fn request_creation<'a>(
    address: &'a str,
    secret: &'a JoinSecret,
    creation: Creation,
) -> BoxFuture<'a, Result<Greeting, JoinRequestError>> {
    send_greeting(address, secret, Some(creation))
}

fn send_greeting<'a>(
    address: &'a str,
    secret: &'a JoinSecret,
    creation: Option<Creation>,
) -> BoxFuture<'a, Result<Greeting, JoinRequestError>> {
    Box::pin(async move {
        let (mut client, binding) = connect(address).await?;
        let (proof, token) = (secret.prove(CALLER_LABEL, &binding), secret.token_header.clone());
        let ignore_earlier = creation == Some(Creation::DespiteEarlierCluster);
        let request =
            proto::GreetRequest { proof, token, create: creation.is_some(), ignore_earlier };
        let answer = await_response(client.greet(request)).await?;
        if !secret.verify_proof(RESPONDER_LABEL, &binding, &answer.proof) {
            return Err(JoinRequestError::SecretMismatch);
        }
        let earlier_cluster = match answer.earlier_files {
            files if !files.is_empty() => EarlierCluster::Found(files),
            _ if answer.searching => EarlierCluster::Searching,
            _ => EarlierCluster::NotFound,
        };
        Ok(Greeting {
            name: answer.name,
            is_member: answer.member,
            instance_id: answer.life,
            setup: answer.setup.into(),
            earlier_cluster,
        })
    })
}

/// Asks the member at an address to admit a new node.
pub fn request_admission<'a>(
    address: &'a str,
    secret: &'a JoinSecret,
    applicant: JoiningNode,
) -> BoxFuture<'a, Result<Admission, JoinRequestError>> {
    Box::pin(async move {
        let (mut client, binding) = connect(address).await?;
        let request = proto::JoinRequest {
            proof: secret.prove(CALLER_LABEL, &binding),
            node_id: applicant.node_id.0,
            public_key: applicant.public_key.into(),
            token: secret.token_header.clone(),
            letter_keys: applicant.recipient_public_keys.into(),
        };
        let answer = await_response(client.join(request)).await?;
        if !secret.verify_proof(RESPONDER_LABEL, &binding, &answer.proof) {
            return Err(JoinRequestError::SecretMismatch);
        }
        decode_admission(answer)
            .ok_or_else(|| JoinRequestError::NoAnswer("its answer is malformed".into()))
    })
}

/// Asks the member at an address to store the root key as wrapped by the new node's seal.
pub fn add_seal<'a>(
    address: &'a str,
    secret: &'a JoinSecret,
    node: NodeId,
    root: WrappedRootKey,
) -> BoxFuture<'a, Result<(), JoinRequestError>> {
    Box::pin(async move {
        let (mut client, binding) = connect(address).await?;
        let request = proto::AddSealRequest {
            proof: secret.prove(CALLER_LABEL, &binding),
            token: secret.token_header.clone(),
            node_id: node.0,
            root: Some(root.into()),
        };
        let answer = await_response(client.add_seal(request)).await?;
        if !secret.verify_proof(RESPONDER_LABEL, &binding, &answer.proof) {
            return Err(JoinRequestError::SecretMismatch);
        }
        Ok(())
    })
}

/// Requests the root key for a sealed member. It is encrypted with the public keys `letter_keys`.
pub fn request_root_key<'a>(
    address: &'a str,
    secret: &'a JoinSecret,
    node: NodeId,
    letter_keys: Vec<u8>,
) -> BoxFuture<'a, Result<Vec<u8>, JoinRequestError>> {
    Box::pin(async move {
        let (mut client, binding) = connect(address).await?;
        let request = proto::UnsealRequest {
            proof: secret.prove(CALLER_LABEL, &binding),
            token: secret.token_header.clone(),
            node_id: node.0,
            letter_keys: letter_keys.into(),
        };
        let answer = await_response(client.unseal(request)).await?;
        if !secret.verify_proof(RESPONDER_LABEL, &binding, &answer.proof) {
            return Err(JoinRequestError::SecretMismatch);
        }
        Ok(answer.letter.into())
    })
}

fn decode_admission(answer: proto::JoinResponse) -> Option<Admission> {
    let cluster = ClusterId::new(answer.cluster_id.as_ref().try_into().ok()?);
    let incarnation = Incarnation(answer.incarnation);
    Some(Admission {
        cluster_identity: ClusterIdentity { cluster, incarnation },
        region: answer.region.parse().ok()?,
        certificate: answer.certificate.to_vec(),
        ca_certificate: answer.authority.to_vec(),
        wrapped_root_keys: answer.roots.into_iter().map(Into::into).collect(),
        encrypted_root_key: answer.letter.into(),
    })
}

pub(super) async fn await_response<T>(
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, JoinRequestError> {
    match timeout(REQUEST_TIMEOUT, call).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) if status.code() == tonic::Code::FailedPrecondition => {
            Err(JoinRequestError::Refused(status.message().to_owned()))
        }
        Ok(Err(status)) if status.code() == tonic::Code::Unauthenticated => {
            Err(JoinRequestError::SecretMismatch)
        }
        Ok(Err(status)) => Err(JoinRequestError::NoAnswer(status.message().to_owned())),
        Err(_) => Err(JoinRequestError::NoAnswer("it did not answer in time".into())),
    }
}

pub(super) async fn connect(
    address: &str,
) -> Result<(JoinClient<Channel>, ChannelBinding), JoinRequestError> {
    let failed = |error: &dyn std::fmt::Display| JoinRequestError::NoAnswer(error.to_string());
    let config = join_client_config().map_err(|error| failed(&error))?;
    let name = ServerName::try_from(SERVER_NAME).map_err(|error| failed(&error))?;
    let connecting = async {
        let stream = TcpStream::connect(address).await?;
        TlsConnector::from(config).connect(name, stream).await
    };
    let stream = timeout(REQUEST_TIMEOUT, connecting).await;
    let stream = stream
        .map_err(|_| JoinRequestError::NoAnswer("it did not answer in time".into()))?
        .map_err(|error| failed(&error))?;
    let exported = stream.get_ref().1.export_keying_material([0; 32], EXPORT_LABEL, None);
    let binding = exported.map(ChannelBinding).map_err(|error| failed(&error))?;
    // The proofs are bound to this connection, so the channel must never reconnect.
    let mut stream = Some(TokioIo::new(stream));
    let connector = tower::service_fn(move |_| {
        let stream = stream.take().ok_or(io::Error::from(io::ErrorKind::NotConnected));
        async move { stream }
    });
    let endpoint = Endpoint::from_static("http://join.keystead.internal");
    let channel = endpoint.connect_with_connector(connector).await;
    Ok((JoinClient::new(channel.map_err(|error| failed(&error))?), binding))
}

pub(super) struct JoinService {
    secret: Option<JoinSecret>,
    handler: Arc<dyn JoinHandler>,
}

impl JoinService {
    pub(super) fn new(secret: Option<JoinSecret>, handler: Arc<dyn JoinHandler>) -> Self {
        Self { secret, handler }
    }

    /// Verifies the caller's proof. Returns the channel binding and the secret that was proved.
    fn authenticate<T>(
        &self,
        request: &Request<T>,
        proof: &[u8],
        token: &[u8],
    ) -> Result<(ChannelBinding, JoinSecret), Status> {
        let binding = JoinConnection::of(request)?.binding;
        let secret =
            if token.is_empty() { self.secret.clone() } else { self.handler.token_secret(token) };
        if let Some(secret) =
            secret.filter(|secret| secret.verify_proof(CALLER_LABEL, &binding, proof))
        {
            return Ok((binding, secret));
        }
        tracing::warn!("rejected a join request with a wrong join secret or token");
        Err(Status::unauthenticated("wrong join secret or token"))
    }
}

#[tonic::async_trait]
impl proto::join_server::Join for JoinService {
    type FetchStateStream = BoxStream<'static, Result<proto::StatePart, Status>>;

    async fn fetch_state(
        &self,
        request: Request<proto::FetchStateRequest>,
    ) -> Result<Response<Self::FetchStateStream>, Status> {
        let JoinConnection { binding, address, carries_state } = JoinConnection::of(&request)?;
        let is_proved = |secret: &JoinSecret| {
            let expected = secret.prove(STATE_CALLER_LABEL, binding);
            request.get_ref().proofs.iter().any(|proof| constant_time_eq(&expected, proof))
        };
        let root_key = self.handler.keyring().map(JoinSecret::of_root_key).transpose();
        let root_key =
            root_key.map_err(|error| Status::internal(error.to_string()))?.filter(is_proved);
        let caller = StateCaller { address: *address, has_root_key: root_key.is_some() };
        let Some(secret) = root_key.or_else(|| self.secret.clone().filter(is_proved)) else {
            tracing::warn!(from = %address, "rejected a request for the state of this node");
            return Err(Status::unauthenticated("wrong join secret or root key"));
        };
        carries_state.store(true, Ordering::Relaxed);
        // The proof goes out at once, so the caller can tell a busy member from a silent address.
        let proof = Part::Proof(secret.prove(STATE_RESPONDER_LABEL, binding));
        let handler = Arc::clone(&self.handler);
        let state =
            stream::once(async move { handler.state(caller).await.map(member_state::encode) });
        let parts = stream::iter([Ok(proof)]).chain(state.try_flatten()).map(|part| match part {
            Ok(part) => Ok(proto::StatePart { part: Some(part) }),
            Err(error) => Err(Status::internal(format!("it cannot read its state: {error}"))),
        });
        Ok(Response::new(parts.boxed()))
    }

    async fn greet(
        &self,
        request: Request<proto::GreetRequest>,
    ) -> Result<Response<proto::GreetResponse>, Status> {
        let proto::GreetRequest { proof, token, create, ignore_earlier } = request.get_ref();
        let (binding, secret) = self.authenticate(&request, proof, token)?;
        if *create {
            self.handler.request_creation(match ignore_earlier {
                true => Creation::DespiteEarlierCluster,
                false => Creation::UnlessEarlierCluster,
            });
        }
        let Greeting { name, is_member: member, instance_id: life, earlier_cluster, setup } =
            self.handler.greeting();
        let (searching, earlier_files) = match earlier_cluster {
            EarlierCluster::Searching => (true, String::new()),
            EarlierCluster::NotFound => (false, String::new()),
            EarlierCluster::Found(files) => (false, files),
        };
        let proof = secret.prove(RESPONDER_LABEL, &binding);
        Ok(Response::new(proto::GreetResponse {
            proof,
            name,
            member,
            life,
            searching,
            earlier_files,
            // A greeting does not check whether a token has expired or was used.
            setup: if token.is_empty() { setup.into() } else { Bytes::new() },
        }))
    }

    async fn join(
        &self,
        request: Request<proto::JoinRequest>,
    ) -> Result<Response<proto::JoinResponse>, Status> {
        let proto::JoinRequest { proof, token, .. } = request.get_ref();
        let (binding, secret) = self.authenticate(&request, proof, token)?;
        let proto::JoinRequest { node_id, public_key, letter_keys, token, .. } =
            request.into_inner();
        let (public_key, letter_keys) = (public_key.into(), letter_keys.into());
        let applicant = JoiningNode {
            node_id: NodeId(node_id),
            public_key,
            recipient_public_keys: letter_keys,
        };
        let token = (!token.is_empty()).then_some(&token[..]);
        let admission = self.handler.admit(applicant, token).await;
        let admission = admission.map_err(Status::failed_precondition)?;
        Ok(Response::new(proto::JoinResponse {
            proof: secret.prove(RESPONDER_LABEL, &binding),
            cluster_id: admission.cluster_identity.cluster.bytes().to_vec().into(),
            incarnation: admission.cluster_identity.incarnation.0,
            region: admission.region.to_string(),
            certificate: admission.certificate.into(),
            authority: admission.ca_certificate.into(),
            roots: admission.wrapped_root_keys.into_iter().map(Into::into).collect(),
            letter: admission.encrypted_root_key.into(),
        }))
    }

    async fn add_seal(
        &self,
        request: Request<proto::AddSealRequest>,
    ) -> Result<Response<proto::AddSealResponse>, Status> {
        let proto::AddSealRequest { proof, token, .. } = request.get_ref();
        let (binding, secret) = self.authenticate(&request, proof, token)?;
        let proto::AddSealRequest { token, node_id, root, .. } = request.into_inner();
        let root = root.ok_or_else(|| Status::invalid_argument("there is no seal"))?;
        let added = self.handler.add_seal(NodeId(node_id), &token, root.into()).await;
        added.map_err(Status::failed_precondition)?;
        Ok(Response::new(proto::AddSealResponse { proof: secret.prove(RESPONDER_LABEL, &binding) }))
    }

    async fn confirm_member(
        &self,
        request: Request<proto::ConfirmMemberRequest>,
    ) -> Result<Response<proto::ConfirmMemberResponse>, Status> {
        let (binding, secret) = self.authenticate(&request, &request.get_ref().proof, &[])?;
        let proof = secret.prove(RESPONDER_LABEL, &binding);
        confirmation::answer(&*self.handler, request.into_inner(), proof).await.map(Response::new)
    }

    async fn unseal(
        &self,
        request: Request<proto::UnsealRequest>,
    ) -> Result<Response<proto::UnsealResponse>, Status> {
        let proto::UnsealRequest { proof, token, node_id, letter_keys } = request.get_ref();
        let (binding, secret) = self.authenticate(&request, proof, token)?;
        let letter = self.handler.encrypt_root_key_for(NodeId(*node_id), token, letter_keys).await;
        let letter = letter.map_err(Status::failed_precondition)?.into();
        Ok(Response::new(proto::UnsealResponse {
            proof: secret.prove(RESPONDER_LABEL, &binding),
            letter,
        }))
    }
}

/// Returns the TLS configuration for incoming join connections. Its certificate is self-signed, and
/// proves nothing.
pub(super) fn join_server_config() -> Result<Arc<ServerConfig>, JoinTlsError> {
    self_signed_server_config(SERVER_NAME)
}

pub(super) fn self_signed_server_config(name: &str) -> Result<Arc<ServerConfig>, JoinTlsError> {
    let made = rcgen::generate_simple_self_signed(vec![name.to_owned()])?;
    let key = rustls::pki_types::PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let mut config = ServerConfig::builder_with_provider(tls::provider())
        .with_protocol_versions(&[&version::TLS13])?
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key.into())?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.key_log = tls::key_log();
    tls::assert_approved(config.fips());
    Ok(Arc::new(config))
}

#[derive(Debug, thiserror::Error)]
pub(super) enum JoinTlsError {
    #[error("no certificate could be made: {0}")]
    Certificate(#[from] rcgen::Error),
    #[error("TLS cannot be set up: {0}")]
    Tls(#[from] rustls::Error),
}

/// Whether a member of `cluster`, in any incarnation, listens at `address`. Its certificate must be
/// signed by the CA `authority` (DER). This check needs no secret.
pub fn is_member_at<'a>(
    address: &'a str,
    cluster: ClusterId,
    authority: &'a [u8],
) -> BoxFuture<'a, bool> {
    Box::pin(async move {
        let shown = async {
            let config = join_client_config().ok()?;
            let name = ServerName::try_from(member_dns_name(cluster)).ok()?;
            let stream = TcpStream::connect(address).await.ok()?;
            let stream = TlsConnector::from(config).connect(name, stream).await.ok()?;
            let chain = stream.get_ref().1.peer_certificates()?;
            Some(is_member_certificate(cluster, authority, chain))
        };
        timeout(REQUEST_TIMEOUT, shown).await.ok().flatten().unwrap_or_default()
    })
}

pub(super) fn join_client_config() -> Result<Arc<ClientConfig>, rustls::Error> {
    let mut config = ClientConfig::builder_with_provider(tls::provider())
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.key_log = tls::key_log();
    tls::assert_approved(config.fips());
    Ok(Arc::new(config))
}

/// Accepts any certificate. Join connections are authenticated by the shared secret instead.
#[derive(Debug)]
struct AcceptAnyCertificate;

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("TLS 1.2 is not offered".into()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = tls::provider().signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, cert, dss, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        tls::provider().signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_is_bound_to_connection_role_and_secret() {
        let secret = JoinSecret::new(&[b'x'; MIN_SECRET_LEN]).unwrap();
        let (one, other) = (ChannelBinding([1; 32]), ChannelBinding([2; 32]));
        let proof = secret.prove(CALLER_LABEL, &one);
        assert!(secret.verify_proof(CALLER_LABEL, &one, &proof));
        assert!(!secret.verify_proof(CALLER_LABEL, &other, &proof));
        assert!(!secret.verify_proof(RESPONDER_LABEL, &one, &proof));
        let stranger = JoinSecret::new(&[b'y'; MIN_SECRET_LEN]).unwrap();
        assert!(!stranger.verify_proof(CALLER_LABEL, &one, &proof));
    }

    #[test]
    fn short_secrets_are_rejected() {
        assert_eq!(JoinSecret::new(&[b' '; 100]).unwrap_err(), WeakSecret);
        assert_eq!(JoinSecret::new(&[b'x'; MIN_SECRET_LEN - 1]).unwrap_err(), WeakSecret);
        assert!(JoinSecret::new(b"0123456789abcdef0123456789abcdef\n").is_ok());
    }
}
