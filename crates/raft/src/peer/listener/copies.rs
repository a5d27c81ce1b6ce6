//! Tells a member from a process that runs on a copy of its data directory.
//!
//! Both have the same certificate, and may even advertise the same name, which another Kubernetes
//! namespace resolves differently. But a member that has moved has left its recorded address. So
//! each process has a random id, and this node asks once for each: is the caller's node still at its
//! recorded address, as another process? Then the caller is a copy.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use keystead_types::NodeId;
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio_rustls::TlsConnector;

use super::with_timeout;
use crate::peer::tls::{NodeTlsIdentity, ProcessId};

/// A member that has moved waits this long, once, if nothing answers at its recorded address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Beyond this many, the processes that called longest ago are forgotten.
const MAX_PROCESSES: usize = 256;

type RecordedAddress = Box<dyn Fn(NodeId) -> Option<String> + Send + Sync>;
/// Whether a process is a copy. Its connections share one answer.
type Verdict = Arc<OnceCell<bool>>;

pub(super) struct CopyCheck {
    recorded_address: RecordedAddress,
    verdicts: Mutex<VecDeque<((NodeId, ProcessId), Verdict)>>,
}

impl CopyCheck {
    pub(super) fn new(recorded_address: RecordedAddress) -> Self {
        Self { recorded_address, verdicts: Mutex::default() }
    }

    /// A copy stays one for as long as it runs, also while its original restarts.
    pub(super) async fn is_copy(
        &self,
        node: NodeId,
        process: ProcessId,
        identity: &NodeTlsIdentity,
    ) -> bool {
        let Some(address) = (self.recorded_address)(node) else { return false };
        let ask = async || runs_as_other_process(&address, node, process, identity).await;
        *self.verdict((node, process)).get_or_init(async || ask().await.unwrap_or(false)).await
    }

    fn verdict(&self, caller: (NodeId, ProcessId)) -> Verdict {
        let mut verdicts = self.verdicts.lock().unwrap_or_else(PoisonError::into_inner);
        let known = verdicts.iter().position(|(known, _)| *known == caller);
        let (_, verdict) = known.and_then(|at| verdicts.remove(at)).unzip();
        let verdict = verdict.unwrap_or_default();
        verdicts.push_front((caller, Arc::clone(&verdict)));
        verdicts.truncate(MAX_PROCESSES);
        verdict
    }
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
