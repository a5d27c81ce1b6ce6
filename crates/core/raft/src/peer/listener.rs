//! The listener for members (mutual TLS) and for joining nodes (TLS with a separate server name).

mod copies;
mod sealed;
mod strangers;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use futures::{Stream, stream};
use keystead_background::spawn_for_request;
use parking_lot::Mutex;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::transport::Server;
use tonic::transport::server::Connected;

use self::strangers::Strangers;
use super::join::{self, JoinConnection, JoinHandler, JoinSecret, JoinService};
use super::last_addresses::LastAddresses;
use super::member_certificate::MemberCertificate;
use super::proto::join_server::JoinServer;
use super::proto::peer_server::PeerServer;
use super::service::{CallerNodeId, PeerService};
use super::tls::ProcessId;
use super::{MAX_MESSAGE_BYTES, NodeTlsIdentity};
use crate::inbox::Inbox;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a join connection may stay open. A joining node opens one for each call.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How much longer it may stay open to carry this node's state.
const STATE_TIMEOUT: Duration = Duration::from_secs(600);
/// The limit on open connections of members: a few for each.
const MAX_CONNECTIONS: usize = 256;
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Rejections with the same address and error kind are logged at most once in this interval.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of rejections logged per `LOG_INTERVAL`, over all addresses.
const MAX_LOGGED_REJECTIONS: usize = 256;
/// How many accepted connections may wait to be served.
const BACKLOG: usize = 16;
/// Join calls are open to anyone, so concurrent calls and message sizes are tightly limited.
const MAX_CONCURRENT_JOIN_CALLS: u32 = 2;
const MAX_JOIN_BYTES: u32 = 64 * 1024;
/// rustls alone would read a batch of log entries with one system call for each 4 KiB.
const READ_BUFFER_BYTES: usize = 32 * 1024;
/// The sender writes each frame of HTTP/2 with a system call of its own.
const MAX_FRAME_BYTES: u32 = 64 * 1024;

type BufferedTlsStream = TlsStream<BufReader<TcpStream>>;

/// A bound listener for members and joining nodes.
pub struct PeerListener {
    listener: TcpListener,
    address: SocketAddr,
    last_addresses: Arc<LastAddresses>,
}

/// A connection that has completed its TLS handshake.
pub(super) struct TlsConnection<C> {
    stream: BufferedTlsStream,
    caller: C,
    slot: Slot,
}

/// What entitles a connection to stay open.
enum Slot {
    /// The connection fails when the certificate is no longer valid.
    Member { certificate: MemberCertificate, _permit: OwnedSemaphorePermit },
    /// The connection fails when the stranger's task drops the sender.
    Stranger(oneshot::Receiver<()>),
}

impl PeerListener {
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        Ok(Self { listener, address, last_addresses: Arc::default() })
    }

    /// Notes the IP address of each member that connects.
    #[must_use]
    pub fn with_last_addresses(self, last_addresses: Arc<LastAddresses>) -> Self {
        Self { last_addresses, ..self }
    }

    /// Returns the local address, with the port that was assigned.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// For a node that is not a member yet: answers `Greet` calls, with which nodes discover each
    /// other. Returns the listener when `stop` resolves.
    pub async fn serve_greetings_until(
        self,
        secret: JoinSecret,
        host: Arc<dyn JoinHandler>,
        stop: impl Future<Output = ()>,
    ) -> Self {
        let serving = async {
            match join::join_server_config() {
                Ok(config) => self.accept_all(None, config, None, (Some(secret), host)).await,
                Err(error) => tracing::error!(%error, "cannot serve the members' port"),
            }
        };
        tokio::select! {
            () = serving => {}
            () = stop => {}
        }
        self
    }

    /// Serves members and joining nodes forever. Joining needs a token, or the join secret if set.
    pub fn serve(
        self,
        identity: Arc<NodeTlsIdentity>,
        inbox: Inbox,
        joining: (Option<JoinSecret>, Arc<dyn JoinHandler>),
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let config = match join::join_server_config() {
                Ok(config) => config,
                Err(error) => return tracing::error!(%error, "the members' port is not served"),
            };
            self.accept_all(Some(identity), config, Some(inbox), joining).await;
        })
    }

    async fn accept_all(
        &self,
        identity: Option<Arc<NodeTlsIdentity>>,
        join_config: Arc<ServerConfig>,
        inbox: Option<Inbox>,
        (secret, host): (Option<JoinSecret>, Arc<dyn JoinHandler>),
    ) {
        let (peers, peer_streams) = mpsc::channel(BACKLOG);
        let (joiners, join_streams) = mpsc::channel(BACKLOG);
        let last_addresses = Arc::clone(&self.last_addresses);
        let member_slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let router = Arc::new(ConnectionRouter {
            identity,
            join_config,
            last_addresses,
            inbox: inbox.clone(),
            member_slots,
            peers,
            joiners,
        });
        let refused = Arc::new(RejectionLog::default());
        let accepting = async {
            let mut strangers = Strangers::default();
            loop {
                match self.listener.accept().await {
                    Ok((stream, from)) => {
                        let (router, log) = (Arc::clone(&router), Arc::clone(&refused));
                        let task = spawn_for_request(async move {
                            if let Err(error) = router.route(stream).await {
                                log.log(from.ip(), &error);
                            }
                        });
                        if let Some(closed) = strangers.add(from.ip(), task) {
                            let why = "too many connections are not authenticated";
                            refused.log(closed, &io::Error::new(io::ErrorKind::QuotaExceeded, why));
                        }
                    }
                    Err(error) => {
                        tracing::warn!(%error, "a connection of a peer could not be accepted");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                }
            }
        };
        let peers = inbox.map(|inbox| serve_peers(inbox, peer_streams));
        let peers = async {
            match peers {
                Some(peers) => peers.await,
                None => std::future::pending().await,
            }
        };
        // If one of these ends, the others end too, so that the caller notices it.
        tokio::select! {
            () = accepting => {}
            () = peers => {}
            () = serve_joiners(secret, host, join_streams) => {}
        }
    }
}

/// Rate-limits the logging of rejections: members of another cluster retry several times a second,
/// indefinitely.
#[derive(Default)]
struct RejectionLog(Mutex<HashMap<(IpAddr, io::ErrorKind), Instant>>);

impl RejectionLog {
    fn log(&self, from: IpAddr, error: &io::Error) {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, NotConnected, UnexpectedEof};
        if matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe | NotConnected) {
            // A member tries several addresses at once, and hangs up on the slower ones.
            return tracing::debug!(%error, %from, "a connection ended during its handshake");
        }
        let mut logged = self.0.lock();
        logged.retain(|_, at| at.elapsed() < LOG_INTERVAL);
        if logged.len() < MAX_LOGGED_REJECTIONS
            && let Entry::Vacant(new) = logged.entry((from, error.kind()))
        {
            new.insert(Instant::now());
            tracing::warn!(%error, %from, "a connection of a peer was refused");
        }
    }
}

/// Routes each connection to the member service or to the join service.
struct ConnectionRouter {
    identity: Option<Arc<NodeTlsIdentity>>,
    join_config: Arc<ServerConfig>,
    last_addresses: Arc<LastAddresses>,
    inbox: Option<Inbox>,
    member_slots: Arc<Semaphore>,
    peers: mpsc::Sender<TlsConnection<CallerNodeId>>,
    joiners: mpsc::Sender<TlsConnection<JoinConnection>>,
}

impl ConnectionRouter {
    /// Returns when the connection is a member's, or has ended.
    ///
    /// # Errors
    /// The handshake failed, the certificate is not a member's, or the caller is a copy.
    async fn route(&self, stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let stream = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
        let hello = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream);
        let hello = with_timeout(HANDSHAKE_TIMEOUT, hello).await?;
        let joins = hello.client_hello().server_name() == Some(join::SERVER_NAME);
        if joins {
            let config = Arc::clone(&self.join_config);
            let stream = with_timeout(HANDSHAKE_TIMEOUT, hello.into_stream(config)).await?;
            let carries_state = Arc::new(AtomicBool::new(false));
            let caller = JoinConnection {
                binding: join::ChannelBinding::from_connection(stream.get_ref().1)?,
                address: stream.get_ref().0.get_ref().peer_addr()?.ip(),
                carries_state: Arc::clone(&carries_state),
            };
            let (mut keep_open, slot) = oneshot::channel();
            let connection = TlsConnection { stream, caller, slot: Slot::Stranger(slot) };
            let serving = async {
                self.joiners.send(connection).await.map_err(|_| listener_closed())?;
                keep_open.closed().await;
                Ok(())
            };
            let served = with_timeout(JOIN_TIMEOUT, serving).await;
            if carries_state.load(Ordering::Relaxed) {
                return Ok(timeout(STATE_TIMEOUT, keep_open.closed()).await?);
            }
            return served;
        }
        // Members still call the node that had this address before its disk was replaced.
        let Some(identity) = &self.identity else { return Ok(()) };
        let process = ProcessId::of_caller(&hello.client_hello());
        let only_asks = ProcessId::is_asked_for(&hello.client_hello());
        let stream =
            with_timeout(HANDSHAKE_TIMEOUT, hello.into_stream(identity.server_config())).await?;
        let caller = identity.member_of(stream.get_ref().1)?;
        if only_asks {
            return Ok(());
        }
        if let (Some(inbox), Some(process)) = (&self.inbox, process)
            && copies::is_copy(inbox, caller, process, identity).await
        {
            let why = format!(
                "the caller is a clone: it runs on a copy of the data directory of node {caller}"
            );
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, why));
        }
        self.last_addresses.set(caller, stream.get_ref().0.get_ref().peer_addr()?.ip());
        let permit = Arc::clone(&self.member_slots).acquire_owned().await;
        let certificate = MemberCertificate::of(stream.get_ref().1, Arc::clone(identity));
        let slot = Slot::Member { certificate, _permit: permit.map_err(|_| listener_closed())? };
        let connection = TlsConnection { stream, caller: CallerNodeId(caller), slot };
        self.peers.send(connection).await.map_err(|_| listener_closed())
    }
}

/// A node that becomes a member replaces its services, and their callers try again. That is no
/// rejection, so the error has a kind that [`RejectionLog`] does not warn about.
fn listener_closed() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the listener is closing")
}

async fn with_timeout<T>(
    limit: Duration,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    timeout(limit, step).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

async fn serve_peers(inbox: Inbox, streams: mpsc::Receiver<TlsConnection<CallerNodeId>>) {
    let service = PeerServer::new(PeerService::new(inbox))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let served = Server::builder()
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(8 << 20)
        .max_frame_size(MAX_FRAME_BYTES)
        .add_service(service)
        .serve_with_incoming(incoming(streams));
    if let Err(error) = served.await {
        tracing::error!(%error, "stopped serving members after an error");
    }
}

async fn serve_joiners(
    secret: Option<JoinSecret>,
    host: Arc<dyn JoinHandler>,
    streams: mpsc::Receiver<TlsConnection<JoinConnection>>,
) {
    let service = JoinServer::new(JoinService::new(secret, host))
        .max_decoding_message_size(MAX_JOIN_BYTES as usize);
    let served = Server::builder()
        .http2_keepalive_interval(Some(JOIN_TIMEOUT))
        .max_concurrent_streams(MAX_CONCURRENT_JOIN_CALLS)
        .initial_connection_window_size(MAX_JOIN_BYTES)
        .timeout(HANDSHAKE_TIMEOUT)
        .add_service(service)
        .serve_with_incoming(incoming(streams));
    if let Err(error) = served.await {
        tracing::error!(%error, "stopped serving join requests after an error");
    }
}

fn incoming<C: Clone + Send + Sync + 'static>(
    streams: mpsc::Receiver<TlsConnection<C>>,
) -> impl Stream<Item = io::Result<TlsConnection<C>>> {
    stream::unfold(streams, |mut streams| async move { Some((Ok(streams.recv().await?), streams)) })
}

impl<C> TlsConnection<C> {
    /// Returns the stream, unless the connection has lost its slot. A stranger's loss wakes the task;
    /// a member's is noticed at the next read or write, which the pings of HTTP/2 cause too.
    fn open_stream(&mut self, cx: &mut Context<'_>) -> io::Result<Pin<&mut BufferedTlsStream>> {
        if let Slot::Member { certificate, .. } = &mut self.slot {
            certificate.check().map_err(io::Error::other)?;
        }
        if let Slot::Stranger(lost) = &mut self.slot
            && (lost.is_terminated() || Pin::new(lost).poll(cx).is_ready())
        {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(Pin::new(&mut self.stream))
    }
}

impl<C: Clone + Send + Sync + 'static> Connected for TlsConnection<C> {
    type ConnectInfo = C;

    fn connect_info(&self) -> C {
        self.caller.clone()
    }
}

impl<C: Unpin> AsyncRead for TlsConnection<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.open_stream(cx)?.poll_read(cx, buffer)
    }
}

impl<C: Unpin> AsyncWrite for TlsConnection<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.open_stream(cx)?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.open_stream(cx)?.poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.open_stream(cx)?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.open_stream(cx)?.poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_that_closes_logs_no_rejection() {
        let (log, from) = (RejectionLog::default(), IpAddr::from([127, 0, 0, 1]));
        log.log(from, &listener_closed());
        assert!(log.0.lock().is_empty());
        log.log(from, &io::Error::other("the certificate names no node"));
        assert_eq!(log.0.lock().len(), 1);
    }
}
