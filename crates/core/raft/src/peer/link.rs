//! The connection to another member, which is replaced when its certificates are outdated.
//!
//! A member closes a connection whose certificate has expired. So after a renewal, new calls take a new
//! connection, while the calls in progress finish on the old one.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::TryFutureExt;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};

use super::connector::Connector;
use super::member_certificate::MemberCertificate;
use super::multiplexer::Multiplexer;
use super::proto::peer_client::PeerClient;
use super::{MAX_MESSAGE_BYTES, NodeTlsIdentity};
use crate::traits::NoAnswer;

/// A member that has accepted a connection is there, so it gets more time. If it is distant or busy,
/// a new attempt would only add to its work.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
const KEEP_ALIVE: Duration = Duration::from_secs(1);

pub(super) struct Link {
    connector: Connector,
    current: Mutex<Arc<Connection>>,
}

impl Link {
    pub(super) fn new(connector: Connector) -> Self {
        Self { current: Mutex::new(Connection::new(&connector)), connector }
    }

    /// Returns the connection for a new call.
    pub(super) fn connection(&self) -> Arc<Connection> {
        let mut current = self.current.lock();
        if current.handshake.is_outdated() {
            *current = Connection::new(&self.connector);
        }
        Arc::clone(&current)
    }
}

/// A connection that is opened when it is first used, and again after a failure.
pub(super) struct Connection {
    /// `None` if the address is invalid.
    client: Option<PeerClient<Channel>>,
    pub(super) multiplexer: Multiplexer,
    pub(super) handshake: Arc<LastHandshake>,
}

impl Connection {
    fn new(connector: &Connector) -> Arc<Self> {
        let handshake = Arc::default();
        let client = lazy_client(connector.clone(), Arc::clone(&handshake));
        Arc::new(Self { client, multiplexer: Multiplexer::default(), handshake })
    }

    pub(super) fn client(&self) -> Result<PeerClient<Channel>, NoAnswer> {
        self.client.clone().ok_or_else(|| NoAnswer("its address is none".into()))
    }
}

/// The certificates of a connection, once it has been opened.
#[derive(Default)]
pub(super) struct LastHandshake(Mutex<Option<Certificates>>);

struct Certificates {
    own_identity: Arc<NodeTlsIdentity>,
    /// How often this node's certificate had been renewed before the handshake.
    renewals: u64,
    other: MemberCertificate,
}

impl LastHandshake {
    /// Whether this node has a newer certificate, or the other member's is no longer valid.
    pub(super) fn is_outdated(&self) -> bool {
        let mut shown = self.0.lock();
        let Some(shown) = &mut *shown else { return false };
        shown.renewals != shown.own_identity.renewals() || shown.other.check().is_err()
    }

    async fn connect(self: Arc<Self>, connector: Connector) -> io::Result<TlsStream<TcpStream>> {
        let own_identity = connector.identity.load_full();
        let own_identity = own_identity.ok_or_else(|| io::Error::other("no certificate yet"))?;
        let renewals = own_identity.renewals();
        let stream = connector.connect().await?;
        let other = MemberCertificate::of(stream.get_ref().1, Arc::clone(&own_identity));
        let shown = Certificates { own_identity, renewals, other };
        *self.0.lock() = Some(shown);
        Ok(stream)
    }
}

/// Returns a client that connects when it is used, or `None` if the address is invalid.
fn lazy_client(connector: Connector, handshake: Arc<LastHandshake>) -> Option<PeerClient<Channel>> {
    // The scheme is `http` because the connector adds TLS itself.
    let endpoint = Endpoint::from_shared(format!("http://{}", connector.address)).ok()?;
    let endpoint = endpoint
        .connect_timeout(connector.tcp_timeout + HANDSHAKE_TIMEOUT)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE.max(connector.tcp_timeout))
        .keep_alive_while_idle(true)
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(8 << 20);
    let channel = endpoint.connect_with_connector_lazy(tower::service_fn(move |_| {
        Arc::clone(&handshake).connect(connector.clone()).map_ok(TokioIo::new)
    }));
    let client = PeerClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
    Some(client.max_encoding_message_size(MAX_MESSAGE_BYTES))
}
