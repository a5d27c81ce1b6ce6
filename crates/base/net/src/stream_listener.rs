//! Accepts TLS connections for a protocol other than HTTP.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use keystead_background::spawn_for_request;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::draining::{Drain, OpenConnections};
use crate::listener::{
    HANDSHAKE_TIMEOUT, ListenerError, STRANGER_SLOTS, accept, read_client_address,
};
use crate::proxies::{Proxies, ProxyOptions};
use crate::slots::{Slot, Slots};
use crate::tls::TlsIdentity;

pub trait StreamService: Send + Sync + 'static {
    /// How many connections of known clients may be open. Further ones wait.
    const MAX_CONNECTIONS: usize;

    /// Until the service calls [`Connection::mark_known`], the future may be dropped at any time.
    fn serve(self: Arc<Self>, connection: Connection) -> BoxFuture<'static, ()>;

    fn report_failed_handshake(&self, peer: IpAddr, error: &io::Error);
}

pub struct Connection {
    pub stream: TlsStream<TcpStream>,
    pub peer: IpAddr,
    slot: Arc<Slot>,
    drain: Drain,
    is_port_closed: Arc<AtomicBool>,
}

impl Connection {
    /// Records that the client has proved who it is, so that no newer connection takes its place.
    pub fn mark_known(&self) {
        self.slot.mark_known();
    }

    /// Whether the listener refuses new connections at present.
    pub fn is_port_closed(&self) -> bool {
        self.is_port_closed.load(Ordering::Relaxed)
    }

    /// Returns a future that resolves when the listener stops.
    pub fn stopping(&self) -> impl Future<Output = ()> + use<> {
        self.drain.begun()
    }
}

/// What a listener does with connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortState {
    Open,
    /// New connections wait for their handshake until the port opens or closes. Open ones stay.
    Waiting,
    /// New connections are refused. Open ones stay, because some clients never connect again.
    Closed,
}

pub struct StreamListener {
    listener: TcpListener,
    address: SocketAddr,
    tls: TlsIdentity,
    proxies: Proxies,
}

impl StreamListener {
    pub async fn bind(
        address: SocketAddr,
        tls: TlsIdentity,
        proxies: ProxyOptions,
    ) -> Result<Self, ListenerError> {
        let failed = |cause| ListenerError::Bind { address, cause };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self { listener, address, tls, proxies: Proxies::new(proxies) })
    }

    /// Returns the bound address, with the actual port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `stop` resolves, then waits up to `grace` for requests in flight.
    pub async fn serve<S: StreamService>(
        self,
        service: Arc<S>,
        stop: BoxFuture<'_, ()>,
        grace: Duration,
    ) {
        let always_open = futures::stream::iter([PortState::Open]).boxed();
        self.serve_in_states(always_open, service, stop, grace).await;
    }

    /// Like [`Self::serve`], for a port that follows `states`. It waits for the first of them.
    /// If the port cannot be opened again, each further [`PortState::Open`] is another attempt.
    pub async fn serve_in_states<S: StreamService>(
        self,
        mut states: BoxStream<'static, PortState>,
        service: Arc<S>,
        mut stop: BoxFuture<'_, ()>,
        grace: Duration,
    ) {
        let _watching = self.tls.watch();
        let acceptor = TlsAcceptor::from(self.tls.server_config());
        let slots = Slots::new(self.address, S::MAX_CONNECTIONS, STRANGER_SLOTS);
        let connections = OpenConnections::default();
        let is_port_closed = Arc::new(AtomicBool::new(false));
        let (mut listener, mut state) = (Some(self.listener), PortState::Waiting);
        let mut has_more_states = true;
        loop {
            let open = listener.as_ref().filter(|_| state == PortState::Open);
            let accepted = tokio::select! {
                biased;
                () = &mut stop => break,
                next = states.next(), if has_more_states => {
                    match next {
                        None => has_more_states = false,
                        Some(PortState::Closed) => listener = None,
                        Some(PortState::Open) if listener.is_none() => {
                            listener = reopen(self.address, state != PortState::Open).await;
                        }
                        Some(_) => {}
                    }
                    state = next.unwrap_or(state);
                    is_port_closed.store(state == PortState::Closed, Ordering::Relaxed);
                    continue;
                }
                accepted = accept_if_open(open, &slots) => accepted,
            };
            let Some((stream, peer)) = accepted else { continue };
            let slot = Arc::new(slots.take(peer.ip().to_canonical()));
            let (service, acceptor, proxies) =
                (service.clone(), acceptor.clone(), self.proxies.clone());
            let (own_slot, drain) = (slot.clone(), connections.add());
            let is_port_closed = is_port_closed.clone();
            let serving = Box::pin(async move {
                let Some((stream, peer)) = read_client_address(stream, peer, &proxies).await else {
                    return;
                };
                match handshake(stream, &acceptor).await {
                    Ok(Some(stream)) => {
                        let connection = Connection { stream, peer, slot, drain, is_port_closed };
                        service.serve(connection).await
                    }
                    Ok(None) => {}
                    Err(error) => service.report_failed_handshake(peer, &error),
                }
            });
            spawn_for_request(async move {
                tokio::select! {
                    () = own_slot.taken_away() => {}
                    () = serving => {}
                }
            });
        }
        drop(listener);
        if timeout(grace, connections.drain()).await.is_err() {
            tracing::warn!("some requests were aborted at the end of shutdown_grace");
        }
    }
}

async fn accept_if_open(
    listener: Option<&TcpListener>,
    slots: &Slots,
) -> Option<(TcpStream, SocketAddr)> {
    match listener {
        Some(listener) => accept(listener, slots).await,
        None => std::future::pending().await,
    }
}

async fn reopen(address: SocketAddr, is_first_attempt: bool) -> Option<TcpListener> {
    let bound = TcpListener::bind(address).await;
    if is_first_attempt && let Err(error) = &bound {
        tracing::error!(%error, %address, "cannot open a port again");
    }
    bound.ok()
}

/// Returns `None` if the client sends nothing, as the health checks of load balancers do.
async fn handshake(
    stream: TcpStream,
    acceptor: &TlsAcceptor,
) -> io::Result<Option<TlsStream<TcpStream>>> {
    if !matches!(timeout(HANDSHAKE_TIMEOUT, stream.peek(&mut [0])).await, Ok(Ok(1))) {
        return Ok(None);
    }
    timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await?.map(Some)
}
