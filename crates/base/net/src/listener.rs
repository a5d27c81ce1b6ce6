//! Accepts connections, terminates TLS, and limits the resources of each connection.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::BoxFuture;
use http::{HeaderValue, Request, Response, Version, header};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use keystead_background::spawn_for_request;
use rustls::ServerConnection;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::task::AbortOnDropHandle;

use crate::accept::pause_after_error;
pub use tonic::body::Body;

use crate::body::{RequestBody, ResponseBody};
use crate::budget::{self, Budget};
use crate::certificate_expiry::{self, CertificateExpiry};
use crate::draining::{Drain, DrainSignal, OpenConnections};
use crate::idle_strangers::{IDLE_TIMEOUT, stranger_deadline};
use crate::metered::MeteredStream;
use crate::proxies::{Proxies, ProxyOptions};
use crate::read_timeout::{ReadTimeoutStream, RequestCounts};
use crate::slots::{Slot, Slots};
use crate::tls::{ServedChain, TlsIdentity};

const MAX_CONNECTIONS: usize = 10_000;
/// The [slots](crate::slots) that strangers have on every listener.
pub(crate) const STRANGER_SLOTS: usize = 256;
/// The timeout for reading the PROXY protocol header.
const PROXY_HEADER_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the first bytes of a connection, which show the HTTP version.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for a request's headers, counted from their first byte.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an HTTP/2 connection stays open after a response with [`CloseConnection`].
const HTTP2_CLOSE_DELAY: Duration = Duration::from_millis(100);
/// The maximum number of concurrent requests on one HTTP/2 connection.
const MAX_STREAMS: u32 = 128;
/// The HTTP/2 flow-control windows of a connection: for `bind`, and (below) for `bind_trusted`.
pub const CLIENT_WINDOW_BYTES: u32 = 256 * 1024;
const TRUSTED_WINDOW_BYTES: u32 = 1024 * 1024;
const MAX_HEADER_BYTES: u32 = 16 * 1024;
const MAX_HTTP1_BUFFER_BYTES: usize = 64 * 1024;
/// How long connections may stay open after [`Listener::serve_until`].
const INTERIM_GRACE: Duration = Duration::from_millis(500);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(20);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, thiserror::Error)]
pub enum ListenerError {
    #[error("cannot listen on {address}: {cause}")]
    Bind { address: SocketAddr, cause: io::Error },
}

/// The response to plain HTTP on a TLS port.
const PLAIN_HTTP_RESPONSE: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\n\
    Content-Length: 47\r\nConnection: close\r\n\r\nThis port uses TLS: write https:// in the URL.\n";

/// The TLS session of a new connection.
#[derive(Clone, Copy)]
pub struct TlsSession<'a> {
    pub connection: &'a ServerConnection,
    /// Set if the client has shown a certificate. The listener passes on no request after this time.
    pub certificate_expiry: Option<CertificateExpiry>,
}

/// Handles the requests that a listener receives.
pub trait Service: Send + Sync + 'static {
    /// The data about a connection that all its requests share.
    type ConnectionInfo: Clone + Send + 'static;

    /// Identifies the client of a new connection, from its address and its TLS session, if any.
    fn connection_info(
        &self,
        peer: IpAddr,
        session: Option<TlsSession<'_>>,
        drain: DrainSignal,
    ) -> Self::ConnectionInfo;

    fn answer(
        self: Arc<Self>,
        request: Request<RequestBody>,
        caller: Self::ConnectionInfo,
    ) -> ResponseFuture;
}

/// A response extension that closes the connection after the response, so that the client's next
/// request can reach another node.
#[derive(Debug, Clone, Copy)]
pub struct CloseConnection;

/// A response extension which says that a request on this connection was authenticated. Without it,
/// a connection of clients stays a [stranger's](crate::slots).
#[derive(Debug, Clone, Copy)]
pub struct KnownCaller;

pub type ResponseFuture = BoxFuture<'static, Response<Body>>;

/// Handles the requests of one connection.
type ConnectionHandler = Box<dyn Fn(Request<RequestBody>) -> ResponseFuture + Send>;

/// A type-erased service. Generics would compile a copy of hyper for each service.
type AnyService =
    Arc<dyn Fn(IpAddr, Option<TlsSession<'_>>, DrainSignal) -> ConnectionHandler + Send + Sync>;

fn erase_type(service: Arc<impl Service>) -> AnyService {
    Arc::new(move |peer, session, drain| {
        let (service, caller) = (service.clone(), service.connection_info(peer, session, drain));
        Box::new(move |request| service.clone().answer(request, caller.clone()))
    })
}

pub struct Listener {
    listener: TcpListener,
    address: SocketAddr,
    tls: Option<TlsIdentity>,
    limits: Limits,
    proxies: Proxies,
}

/// The resource limits of a listener's connections.
#[derive(Clone, Copy)]
struct Limits {
    max_connections: usize,
    handshake_authenticates: bool,
    window_bytes: u32,
    memory_budget: &'static Budget,
}

/// The state that the layers of one connection share.
struct ConnectionState {
    client_address: IpAddr,
    limits: Limits,
    slot: Arc<Slot>,
    requests: Arc<RequestCounts>,
    /// Notified when the memory budget closes this connection to free memory.
    evicted: Arc<Notify>,
}

impl Listener {
    /// Binds an address for clients. The listener uses TLS if `tls` is set, and plain HTTP if not.
    pub async fn bind(
        address: SocketAddr,
        tls: Option<TlsIdentity>,
    ) -> Result<Self, ListenerError> {
        let budget = &budget::CLIENT_BUDGET;
        let limits = Limits {
            max_connections: MAX_CONNECTIONS,
            handshake_authenticates: false,
            window_bytes: CLIENT_WINDOW_BYTES,
            memory_budget: budget,
        };
        Self::bind_with(address, tls, limits).await
    }

    /// Binds an address for callers that the TLS handshake authenticates. While they have `connections`
    /// open, further ones wait. These connections do not count against the memory budget of clients.
    pub async fn bind_trusted(
        address: SocketAddr,
        tls: Option<TlsIdentity>,
        connections: usize,
    ) -> Result<Self, ListenerError> {
        let limits = Limits {
            max_connections: connections,
            handshake_authenticates: true,
            window_bytes: TRUSTED_WINDOW_BYTES,
            memory_budget: &budget::UNLIMITED,
        };
        Self::bind_with(address, tls, limits).await
    }

    async fn bind_with(
        address: SocketAddr,
        tls: Option<TlsIdentity>,
        limits: Limits,
    ) -> Result<Self, ListenerError> {
        let failed = |cause| ListenerError::Bind { address, cause };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self { listener, address, tls, limits, proxies: Proxies::default() })
    }

    #[must_use]
    pub fn with_proxies(self, proxies: ProxyOptions) -> Self {
        Self { proxies: Proxies::new(proxies), ..self }
    }

    /// Returns the bound address, with the actual port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn served_chain(&self) -> Option<ServedChain> {
        self.tls.as_ref()?.served_chain()
    }

    /// Serves until `stop` resolves, then waits up to `grace` for requests in flight.
    pub async fn serve(self, service: Arc<impl Service>, stop: BoxFuture<'_, ()>, grace: Duration) {
        let _watching = self.tls.as_ref().and_then(TlsIdentity::watch);
        let begun = self.accept_all(erase_type(service), stop).await;
        drop(self.listener);
        if tokio::time::timeout(grace, begun.drain()).await.is_err() {
            tracing::warn!("some requests were aborted at the end of shutdown_grace");
        }
    }

    /// Waits for `event`, a step of the node's start. New connections wait in the backlog for
    /// `patience`. After that, the service `meanwhile` answers them until the event occurs.
    pub async fn serve_until<T: Send>(
        &self,
        patience: Duration,
        meanwhile: Arc<impl Service>,
        mut event: BoxFuture<'_, T>,
    ) -> T {
        if let Ok(happened) = tokio::time::timeout(patience, &mut event).await {
            return happened;
        }
        let _watching = self.tls.as_ref().and_then(TlsIdentity::watch);
        let mut happened = None;
        let stop = async { happened = Some(event.await) };
        let begun = self.accept_all(erase_type(meanwhile), Box::pin(stop)).await;
        // Close the connections: they would otherwise be served by `meanwhile` for ever.
        if tokio::time::timeout(INTERIM_GRACE, begun.drain()).await.is_err() {
            tracing::debug!("somebody is still being told that the node has not started");
        }
        happened.expect("invariant: connections are taken until the event has happened")
    }

    /// Accepts connections until `stop` resolves. Returns a handle to shut down the open ones.
    fn accept_all<'a>(
        &'a self,
        service: AnyService,
        mut stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, OpenConnections> {
        Box::pin(async move {
            let acceptor = self.tls.as_ref().map(|tls| TlsAcceptor::from(tls.server_config()));
            let slots = Slots::new(self.address, self.limits.max_connections, STRANGER_SLOTS);
            let connections = OpenConnections::default();
            loop {
                let accepted = tokio::select! {
                    // Check `stop` first, so that the backlog is left for the next service.
                    biased;
                    () = &mut stop => return connections,
                    accepted = accept(&self.listener, &slots) => accepted,
                };
                let Some((stream, peer)) = accepted else { continue };
                let slot = Arc::new(slots.take(peer.ip().to_canonical()));
                let (service, acceptor) = (service.clone(), acceptor.clone());
                let (proxies, limits) = (self.proxies.clone(), self.limits);
                let drain = connections.add();
                let own_slot = slot.clone();
                let serving = async move {
                    let Some((stream, peer)) = read_client_address(stream, peer, &proxies).await
                    else {
                        return;
                    };
                    let close = Arc::new(Notify::new());
                    let requests = Arc::default();
                    let shared = ConnectionState {
                        client_address: peer,
                        limits,
                        slot,
                        requests,
                        evicted: close.clone(),
                    };
                    tokio::select! {
                        biased;
                        () = close.notified() => {
                            metrics::counter!("keystead_connections_evicted_total").increment(1);
                            tracing::debug!(%peer, "closed a connection to free memory");
                        }
                        () = serve_connection(stream, shared, acceptor, service, drain) => {}
                    }
                };
                // The box keeps the task from holding the large future twice.
                let serving = Box::pin(serving);
                spawn_for_request(async move {
                    tokio::select! {
                        () = own_slot.taken_away() => {}
                        () = serving => {}
                    }
                });
            }
        })
    }
}

pub(crate) async fn accept(
    listener: &TcpListener,
    slots: &Slots,
) -> Option<(TcpStream, SocketAddr)> {
    slots.wait_for_room().await;
    pause_after_error(listener.accept().await).await
}

/// Returns the stream and the client's address, which a trusted proxy's header may supply.
pub(crate) async fn read_client_address(
    mut stream: TcpStream,
    peer: SocketAddr,
    proxies: &Proxies,
) -> Option<(TcpStream, IpAddr)> {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, %peer, "TCP_NODELAY was not set");
    }
    let originator = proxies.read_client_address(&mut stream, peer.ip().to_canonical());
    match tokio::time::timeout(PROXY_HEADER_TIMEOUT, originator).await {
        Ok(Ok(originator)) => Some((stream, originator)),
        Ok(Err(error)) => {
            tracing::warn!(%error, %peer, "a trusted proxy sent no valid client address");
            None
        }
        Err(_) => {
            tracing::warn!(%peer, "timed out waiting for the client address from a trusted proxy");
            None
        }
    }
}

async fn serve_connection(
    stream: TcpStream,
    shared: ConnectionState,
    acceptor: Option<TlsAcceptor>,
    service: AnyService,
    drain: Drain,
) {
    let (peer, budget) = (shared.client_address, shared.limits.memory_budget);
    let buffer = budget.reservation(shared.evicted.clone());
    let stream = MeteredStream::new(stream, budget, buffer, shared.requests.clone());
    let Some(acceptor) = acceptor else {
        return serve_http(stream, shared, service(peer, None, drain.signal()), drain, None).await;
    };
    let began = SystemTime::now();
    match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake(stream, &acceptor)).await {
        Ok(Ok(None)) => {}
        Ok(Ok(Some(stream))) => {
            if shared.limits.handshake_authenticates {
                shared.slot.mark_known();
            }
            let connection = stream.get_ref().1;
            let chain = connection.peer_certificates();
            let certificate_expiry = chain.map(|chain| CertificateExpiry::of_chain(chain, began));
            let session = TlsSession { connection, certificate_expiry };
            let handler = service(peer, Some(session), drain.signal());
            serve_http(stream, shared, handler, drain, certificate_expiry).await;
        }
        Ok(Err(error)) => tracing::debug!(%error, %peer, "TLS handshake failed"),
        Err(_) => tracing::debug!(%peer, "TLS handshake took too long"),
    }
}

/// Performs the TLS handshake. If the client speaks plain HTTP, sends an error and returns `None`.
async fn handshake(
    mut stream: MeteredStream,
    acceptor: &TlsAcceptor,
) -> io::Result<Option<TlsStream<MeteredStream>>> {
    let mut first = [0];
    if stream.socket().peek(&mut first).await? == 1 && first[0].is_ascii_uppercase() {
        stream.write_all(PLAIN_HTTP_RESPONSE).await?;
        return Ok(None);
    }
    acceptor.accept(stream).await.map(Some)
}

async fn serve_http<S>(
    stream: S,
    shared: ConnectionState,
    handler: ConnectionHandler,
    drain: Drain,
    certificate_expiry: Option<CertificateExpiry>,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let ConnectionState { client_address: peer, limits, slot, requests, evicted: close } = shared;
    let (overdue, open_requests) = stranger_deadline(slot.clone(), requests.clone());
    let stream =
        ReadTimeoutStream::new(stream, FIRST_BYTES_TIMEOUT, HEADER_TIMEOUT, requests.clone());
    let closing = Arc::new(Notify::new());
    let closed = closing.clone();
    let service = service_fn(move |request: Request<Incoming>| {
        let (version, closing) = (request.version(), closing.clone());
        let reservation = Arc::new(limits.memory_budget.reservation(close.clone()));
        let request = RequestBody::reserve_and_wrap(request, reservation.clone(), slot.is_known());
        let begun = requests.clone().begin(version);
        let answering = match certificate_expiry {
            Some(expiry) if expiry.is_near() => answer_near_expiry(&handler, request, expiry),
            _ => handler(request),
        };
        let (slot, open) = (slot.clone(), open_requests.clone());
        async move {
            let mut response = answering.await;
            drop(begun);
            if response.extensions().get::<KnownCaller>().is_some() {
                slot.mark_known();
            }
            if response.extensions().get::<CloseConnection>().is_some() {
                close_after_response(&mut response, version, &closing);
            }
            Ok::<_, Infallible>(ResponseBody::reserve_and_wrap(response, reservation, open))
        }
    });
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        // To notice a client that leaves, hyper would read into a new buffer during each request.
        .half_close(true)
        // Some clients match `Content-Length` case-sensitively.
        .title_case_headers(true)
        // The limit of 100 headers is hyper's default. Setting it would slow each request.
        .max_buf_size(MAX_HTTP1_BUFFER_BYTES);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .initial_connection_window_size(limits.window_bytes)
        .max_header_list_size(MAX_HEADER_BYTES)
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
    let connection = builder.serve_connection(TokioIo::new(stream), service).into_owned();
    let closed = async {
        closed.notified().await;
        tokio::time::sleep(HTTP2_CLOSE_DELAY).await;
    };
    let expired = async {
        match certificate_expiry {
            Some(expiry) => expiry.wait(|| drain.begin()).await,
            None => std::future::pending().await,
        }
    };
    // In a task of its own, the connection does not poll all the signals around it with each request.
    let serving = AbortOnDropHandle::new(spawn_for_request(drain.clone().run(connection)));
    tokio::select! {
        () = closed => {}
        () = expired => tracing::debug!(%peer, "closed a connection whose certificate has expired"),
        () = overdue => tracing::debug!(%peer, "closed an idle unauthenticated connection"),
        ended = serving => {
            if let Ok(Err(error)) = ended {
                tracing::debug!(%error, %peer, "a connection ended early");
            }
        }
    }
}

/// Answers a request whose client certificate is about to expire, or has expired.
fn answer_near_expiry(
    handler: &ConnectionHandler,
    request: Request<RequestBody>,
    expiry: CertificateExpiry,
) -> ResponseFuture {
    if expiry.has_passed() {
        let mut response = certificate_expiry::refusal(request.headers());
        response.extensions_mut().insert(CloseConnection);
        return Box::pin(std::future::ready(response));
    }
    if request.version() >= Version::HTTP_2 {
        return handler(request);
    }
    // HTTP/1 can announce the end of a connection only in a response.
    let answering = handler(request);
    Box::pin(async move {
        let mut response = answering.await;
        response.extensions_mut().insert(CloseConnection);
        response
    })
}

/// Closes the connection after this response: HTTP/1 by a header, HTTP/2 after `HTTP2_CLOSE_DELAY`.
fn close_after_response(response: &mut Response<Body>, version: Version, closing: &Notify) {
    if version < Version::HTTP_2 {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    } else {
        closing.notify_one();
    }
}
