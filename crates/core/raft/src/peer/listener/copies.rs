//! Asks a member's recorded address which process runs there, for `crate::membership::copies`.

use std::io;
use std::time::Duration;

use keystead_types::NodeId;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::with_timeout;
use crate::inbox::Inbox;
use crate::peer::tls::{NodeTlsIdentity, ProcessId};

/// A member that has moved waits this long, once, if nothing answers at its recorded address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn is_copy(
    inbox: &Inbox,
    node: NodeId,
    process: ProcessId,
    identity: &NodeTlsIdentity,
) -> bool {
    let ask = |address: String| async move {
        runs_as_other_process(&address, node, process, identity).await.unwrap_or(false)
    };
    inbox.is_copy((node, process.number()), ask).await
}

/// Whether `node` answers at `address`, and is not `process`.
async fn runs_as_other_process(
    address: &str,
    node: NodeId,
    process: ProcessId,
    identity: &NodeTlsIdentity,
) -> io::Result<bool> {
    let name = identity.server_name().ok_or(io::ErrorKind::InvalidInput)?;
    let stream = with_timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await?;
    let handshake = TlsConnector::from(identity.asking_config(process)).connect(name, stream);
    let stream = with_timeout(HANDSHAKE_TIMEOUT, handshake).await?;
    let session = stream.get_ref().1;
    Ok(identity.member_of(session)? == node && session.alpn_protocol() != Some(&process.question()))
}
