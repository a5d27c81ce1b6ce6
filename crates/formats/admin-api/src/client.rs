//! A client of the admin API, for the command line.

mod expired;
mod failover;

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use keystead_net::cause::{is_answer_without_tls, root_cause};
use keystead_net::client_certificate::read_ca_certificates;
use keystead_net::tls;
use keystead_net::tls_error::TlsError;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, version};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

pub use self::failover::Chosen;
use crate::first_byte::FirstByteNotifier;
use crate::proto;
use crate::proto::operators_client::OperatorsClient;
use crate::proto::root_of_trust_client::RootOfTrustClient;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a response: slightly longer than a node waits for other nodes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_RESPONSE_BYTES: usize = 256 * 1024 * 1024;

#[derive(Debug, thiserror::Error)]
pub enum AdminClientError {
    /// No node listens on the socket.
    #[error(
        "cannot connect to the node at {path} ({cause}); check that a node is running with this \
        data directory; while it waits to join a cluster, only its log says why. For a node on \
        another machine, set KEYSTEAD_PROFILE, or pass --address, --ca, --tls-certificate and --tls-key"
    )]
    NoNode { path: PathBuf, cause: io::Error },
    /// Nothing names a node, as on an operator's laptop.
    #[error(
        "this is a command for operators, and no node was found on this machine. It does not use AWS \
        credentials or endpoints. Run it on a node, name a local node with --config or --data-dir, \
        or reach a remote node with KEYSTEAD_PROFILE or with --address, --ca, --tls-certificate and --tls-key"
    )]
    NotOnNode,
    /// The socket belongs to another user.
    #[error("permission denied for {0}: run this command as the node's user or as root")]
    PermissionDenied(PathBuf),
    /// The connection failed before the first call.
    #[error("the node at {endpoint} closed the connection: {cause}")]
    Connection {
        /// The socket path or the address.
        endpoint: String,
        cause: tonic::transport::Error,
    },
    /// The certificate, the key or the CA cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("invalid node address {0:?}: expected HOST:PORT, such as kms-0.example:9473")]
    InvalidAddress(String),
    /// No node listens at the address, or the node's certificate fails verification.
    #[error("cannot connect to {address}: {cause}")]
    Unreachable { address: String, cause: io::Error },
    #[error(
        "{0} does not use TLS, so it is not the port for operators; --address takes the port of admin.listen"
    )]
    NoTls(String),
    /// The node sent nothing after the handshake. It probably rejected the operator's certificate.
    #[error(
        "the node at {address} closed the connection ({cause}); it may not accept this \
        certificate: check admin.client_ca in its configuration"
    )]
    CertificateRejected { address: String, cause: io::Error },
    /// The operator's certificate is no longer valid. The text names the way back.
    #[error("{0}")]
    Expired(String),
    /// Like `Expired`, for the node's certificate, and perhaps the operator's too.
    #[error("{0}")]
    NodeExpired(String),
    /// The text has the failure of each machine.
    #[error(
        "no machine of the profile answers: {0}. To ask another machine, add --address HOST:9473"
    )]
    NoMachine(String),
    /// The connection had ended before the call, which therefore had no effect.
    #[error("the connection to the node has ended, so the request was not sent")]
    NotSent,
    /// The connection failed before the response arrived.
    #[error("the node did not answer: {0}")]
    NoAnswer(String),
    /// The change may have been made. The text says so, and what to check.
    #[error("{0}")]
    OutcomeUnknown(String),
    /// The request was based on state that has changed since.
    #[error("the node refused: {0}")]
    StateChanged(String),
    /// The node cannot even tell its health yet, for example because it waits to join a cluster.
    #[error("the node refused: {0}")]
    NotStarted(String),
    /// The node returned an error.
    #[error("the node refused: {0}")]
    Refused(String),
}

impl AdminClientError {
    /// For the error of a change: without an answer, its outcome is unknown. `advice` says what to do.
    #[must_use]
    pub fn of_change(self, advice: &str) -> Self {
        match self {
            Self::NoAnswer(_) => {
                Self::OutcomeUnknown(format!("{self}. The change may have been made. {advice}"))
            }
            other => other,
        }
    }
}

pub type ResponseStream<T> = tonic::Streaming<T>;

/// A node on another machine, and the operator's TLS files for connecting to it.
#[derive(Debug, Clone)]
pub struct RemoteNode {
    /// The host and port of the node's admin listener.
    pub address: String,
    /// PEM file with the CA of the node's certificate.
    pub ca_file: PathBuf,
    /// PEM file with the operator's certificate chain.
    pub certificate_file: PathBuf,
    /// PEM file with the operator's private key.
    pub key_file: PathBuf,
}

impl RemoteNode {
    async fn connect(&self) -> Result<TlsStream<TcpStream>, AdminClientError> {
        let address = || AdminClientError::InvalidAddress(self.address.clone());
        let (host, _) = self.address.rsplit_once(':').ok_or_else(address)?;
        let host = host.trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(host).map_err(|_| address())?;
        let connector = TlsConnector::from(Arc::new(self.tls_config()?));
        let connecting = async {
            let stream = TcpStream::connect(&self.address).await?;
            stream.set_nodelay(true)?;
            connector.connect(name, stream).await
        };
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
        let connected = connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        connected.map_err(|cause| match is_answer_without_tls(&cause) {
            true => AdminClientError::NoTls(self.address.clone()),
            false => AdminClientError::Unreachable { address: self.address.clone(), cause },
        })
    }

    fn tls_config(&self) -> Result<ClientConfig, TlsError> {
        let provider = Arc::new(tls::provider());
        let own = tls::load_certified_key(&self.certificate_file, &self.key_file, &provider)?;
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&version::TLS13])
            .map_err(TlsError::Config)?
            .with_root_certificates(read_ca_certificates(&self.ca_file)?)
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(tls::checked(config, ClientConfig::fips))
    }
}

/// A connection to a node's admin API.
#[derive(Debug, Clone)]
pub struct AdminClient {
    inner: proto::admin_client::AdminClient<Channel>,
    root_of_trust: RootOfTrustClient<Channel>,
    operators: OperatorsClient<Channel>,
    /// The nodes that may answer a read if this one fails. Empty if the user has chosen the node.
    substitutes: Vec<RemoteNode>,
}

impl AdminClient {
    pub fn connect_local(path: &Path) -> BoxFuture<'_, Result<Self, AdminClientError>> {
        Box::pin(async move {
            let stream = UnixStream::connect(path).await.map_err(|cause| match cause.kind() {
                io::ErrorKind::PermissionDenied => {
                    AdminClientError::PermissionDenied(path.to_owned())
                }
                _ => AdminClientError::NoNode { path: path.to_owned(), cause },
            })?;
            Self::from_stream(stream, path.display().to_string()).await
        })
    }

    pub fn connect_remote(node: &RemoteNode) -> BoxFuture<'_, Result<Self, AdminClientError>> {
        Box::pin(async move {
            Self::open_remote(node).await.map_err(|error| expired::explain(node, error))
        })
    }

    fn open_remote(node: &RemoteNode) -> BoxFuture<'_, Result<Self, AdminClientError>> {
        Box::pin(async move {
            let (stream, first) = FirstByteNotifier::new(node.connect().await?);
            let client = Self::from_stream(stream, node.address.clone()).await?;
            let heard = match tokio::time::timeout(CONNECT_TIMEOUT, first).await {
                Ok(Ok(heard)) => heard,
                Ok(Err(_)) => Err(io::ErrorKind::ConnectionReset.into()),
                Err(_) => Err(io::ErrorKind::TimedOut.into()),
            };
            let address = || node.address.clone();
            heard.map_err(|cause| AdminClientError::CertificateRejected {
                address: address(),
                cause,
            })?;
            Ok(client)
        })
    }

    async fn from_stream<S>(stream: S, at: String) -> Result<Self, AdminClientError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let mut stream = Some(stream);
        let connector = service_fn(move |_| {
            // Never reconnect: after a disconnect, a different node might respond.
            let stream = stream.take().map(TokioIo::new);
            async move { stream.ok_or(AdminClientError::NotSent) }
        });
        // The URL is used only for the `:authority` header.
        let endpoint = Endpoint::from_static("http://admin").timeout(RESPONSE_TIMEOUT);
        let channel = endpoint
            .connect_with_connector(connector)
            .await
            .map_err(|cause| AdminClientError::Connection { endpoint: at, cause })?;
        // A response may list all principals of a Region, or all grants on a key.
        let inner = proto::admin_client::AdminClient::new(channel.clone())
            .max_decoding_message_size(MAX_RESPONSE_BYTES);
        let operators = OperatorsClient::new(channel.clone());
        Ok(Self {
            inner,
            root_of_trust: RootOfTrustClient::new(channel),
            operators,
            substitutes: Vec::new(),
        })
    }

    /// Returns the client of the `Admin` service. Convert its results with [`IntoMessage`].
    pub fn api(&mut self) -> &mut proto::admin_client::AdminClient<Channel> {
        &mut self.inner
    }

    /// Returns the client of the `RootOfTrust` service, for seals and backups.
    pub fn root_of_trust(&mut self) -> &mut RootOfTrustClient<Channel> {
        &mut self.root_of_trust
    }

    /// Returns the client of the `Operators` service, for exclusions and dual control.
    pub fn operators(&mut self) -> &mut OperatorsClient<Channel> {
        &mut self.operators
    }

    pub async fn next_message<T>(
        answers: &mut ResponseStream<T>,
    ) -> Result<Option<T>, AdminClientError> {
        answers.message().await.map_err(|status| status_to_error(&status))
    }

    pub async fn health(
        &mut self,
        request: proto::HealthRequest,
    ) -> Result<proto::HealthResponse, AdminClientError> {
        match self.api().health(request).await {
            Err(status)
                if status.code() == tonic::Code::Unavailable && status.source().is_none() =>
            {
                Err(AdminClientError::NotStarted(status.message().into()))
            }
            reply => reply.into_message(),
        }
    }

    pub async fn status(&mut self) -> Result<proto::StatusResponse, AdminClientError> {
        self.inner.status(proto::StatusRequest {}).await.into_message()
    }
}

pub trait IntoMessage<T> {
    /// Returns the message of the response, or converts its gRPC status to an error.
    fn into_message(self) -> Result<T, AdminClientError>;
}

impl<T> IntoMessage<T> for Result<tonic::Response<T>, tonic::Status> {
    fn into_message(self) -> Result<T, AdminClientError> {
        Ok(self.map_err(|status| status_to_error(&status))?.into_inner())
    }
}

/// Whether the node's version does not have the call.
pub fn is_unknown_call(status: &tonic::Status) -> bool {
    status.code() == tonic::Code::Unimplemented
}

fn status_to_error(status: &tonic::Status) -> AdminClientError {
    let mut source = status.source();
    while let Some(cause) = source {
        if matches!(cause.downcast_ref(), Some(AdminClientError::NotSent)) {
            return AdminClientError::NotSent;
        }
        source = cause.source();
    }
    // A status that the node sent has no error source. So a source means the connection failed.
    match (root_cause(status), status.code()) {
        (Some(cause), _) => AdminClientError::NoAnswer(cause),
        (None, tonic::Code::Unknown) => AdminClientError::OutcomeUnknown(status.message().into()),
        (None, tonic::Code::Aborted) => AdminClientError::StateChanged(status.message().into()),
        (None, tonic::Code::Unimplemented) if status.message().is_empty() => {
            AdminClientError::Refused("its version does not have this command".into())
        }
        (None, _) => AdminClientError::Refused(status.message().into()),
    }
}
