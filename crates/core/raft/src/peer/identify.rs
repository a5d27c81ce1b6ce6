//! Finds out which node listens at an address, also if it belongs to another cluster.

use std::time::Duration;

use futures::future::BoxFuture;
use keystead_types::{ClusterId, NodeId};
use rustls::ClientConnection;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::join::join_client_config;
use crate::membership::cluster_identity::{DNS_SUFFIX, node_dns_labels, parse_node_id};

const TIMEOUT: Duration = Duration::from_secs(3);

/// The names in a node's certificate. Nothing has verified them, so they are only good for warnings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShownIdentity {
    pub cluster: ClusterId,
    pub node: NodeId,
}

/// Returns `None` unless a member of some cluster answers.
pub fn identify(address: &str) -> BoxFuture<'_, Option<ShownIdentity>> {
    Box::pin(async move {
        let certificate = timeout(TIMEOUT, fetch_certificate(address)).await.ok()??;
        // The labels are the node, the incarnation unless it is the first, and the cluster.
        let labels = node_dns_labels(&certificate, DNS_SUFFIX)?.pop()?;
        let node = parse_node_id(labels.split('.').next()?)?;
        let cluster = labels.rsplit('.').next()?.parse().ok()?;
        Some(ShownIdentity { cluster, node })
    })
}

/// Whether `node` answers at this address, and says that it is sealed. Nothing verifies the answer.
pub fn is_sealed_at(address: &str, node: NodeId) -> BoxFuture<'_, bool> {
    Box::pin(async move {
        let Ok(Some(certificate)) = timeout(TIMEOUT, fetch_certificate(address)).await else {
            return false;
        };
        let expected = sealed_dns_name(node);
        webpki::EndEntityCert::try_from(&certificate)
            .is_ok_and(|parsed| parsed.valid_dns_names().any(|name| name == expected))
    })
}

pub(super) fn sealed_dns_name(node: NodeId) -> String {
    format!("{node}.sealed.{DNS_SUFFIX}")
}

/// Hangs up in the middle of the handshake. If it went on, the other node would log a refused peer.
async fn fetch_certificate(address: &str) -> Option<CertificateDer<'static>> {
    let name = ServerName::try_from(DNS_SUFFIX).ok()?;
    let mut session = ClientConnection::new(join_client_config().ok()?, name).ok()?;
    let mut stream = TcpStream::connect(address).await.ok()?;
    let mut buffer = [0; 2048];
    while session.peer_certificates().is_none() {
        let mut outgoing = Vec::new();
        session.write_tls(&mut outgoing).ok()?;
        stream.write_all(&outgoing).await.ok()?;
        let length = stream.read(&mut buffer).await.ok().filter(|length| *length > 0)?;
        let mut incoming = &buffer[..length];
        while !incoming.is_empty() {
            session.read_tls(&mut incoming).ok().filter(|length| *length > 0)?;
            session.process_new_packets().ok()?;
        }
    }
    session.peer_certificates()?.first().cloned()
}
