//! The members' port of a sealed node. It says that the node is sealed, and serves nothing else.
//!
//! The certificate of a sealed node may have expired, and it may have no join secret. So the answer is
//! a name in a self-signed certificate, which proves nothing, and is only good for advice.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use keystead_types::NodeId;
use rustls::ServerConfig;
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;

use super::{BACKLOG, PeerListener, with_timeout};
use crate::membership::cluster_identity::DNS_SUFFIX;
use crate::peer::identify::sealed_dns_name;
use crate::peer::join::self_signed_server_config;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

impl PeerListener {
    /// Tells everybody who [asks](crate::peer::is_sealed_at) that `node` is sealed, until the result is
    /// dropped. All other callers are disconnected.
    pub fn announce_sealed(&self, node: NodeId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let config = match self_signed_server_config(&sealed_dns_name(node)) {
                Ok(config) => config,
                Err(error) => return tracing::error!(%error, "cannot serve the members' port"),
            };
            let connections = stream::repeat(()).then(|()| self.accept_connection());
            let answer = |connection| {
                let answering = show_certificate(connection, Arc::clone(&config));
                // The caller hangs up as soon as it has the certificate.
                async { drop(with_timeout(HANDSHAKE_TIMEOUT, answering).await) }
            };
            connections.for_each_concurrent(BACKLOG, answer).await;
        })
    }

    async fn accept_connection(&self) -> TcpStream {
        loop {
            match self.listener.accept().await {
                Ok((connection, _)) => return connection,
                Err(_) => tokio::time::sleep(ACCEPT_RETRY_DELAY).await,
            }
        }
    }
}

async fn show_certificate(connection: TcpStream, config: Arc<ServerConfig>) -> io::Result<()> {
    let hello = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), connection).await?;
    if hello.client_hello().server_name() == Some(DNS_SUFFIX) {
        hello.into_stream(config).await?;
    }
    Ok(())
}
