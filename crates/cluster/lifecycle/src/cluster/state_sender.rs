//! Gives this member's state to `keystead recover`, which may run on another machine.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use keystead_audit::{AuditTrail, Commit, Event, Operator, Parameters};
use keystead_raft::Node;
use keystead_raft::peer::{OutgoingState, StateCaller};
use keystead_region::clock;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::backup;

/// A member serves if a read barrier passes within this time.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct StateSender {
    audit: Arc<AuditTrail>,
    /// Held while a backup is written, because that takes a processor and keeps a View in memory.
    turn: Arc<Mutex<()>>,
}

impl StateSender {
    pub(super) fn new(audit: Arc<AuditTrail>) -> Self {
        Self { audit, turn: Arc::default() }
    }

    /// Returns `None` if the node has no state yet.
    pub(super) async fn send(
        &self,
        node: &Node,
        name: &str,
        caller: StateCaller,
    ) -> io::Result<Option<OutgoingState>> {
        let serves = node.strict_barrier(Instant::now() + BARRIER_TIMEOUT).await.is_ok();
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let state = node.stored_state().await?;
        if !state.view.is_initialised() {
            return Ok(None);
        }
        self.record(caller, state.view.applied_index()).await;
        let backup = backup::stream_output(move |output| {
            let _turn = turn;
            backup::write(&state.view, state.last_log_term, &state.keyring, output)
        });
        Ok(Some(OutgoingState {
            name: name.to_owned(),
            node: node.id(),
            serves,
            doubts: state.doubts,
            committed_index: state.known_committed_index,
            members: state.members,
            backup: backup.boxed(),
        }))
    }

    /// A trail that cannot be written does not hold the state back: it may be the last copy of a key.
    async fn record(&self, caller: StateCaller, index: u64) {
        let proof = if caller.has_root_key { "RootKey" } else { "JoinSecret" };
        tracing::info!(to = %caller.address, proof, index, "sending the encrypted state of this node");
        let parameters = Parameters::new()
            .text_if_any("address", &caller.address.to_string())
            .enum_name("proof", proof)
            .count("index", index);
        let event = Operator::this_process().admin_call_event("SendState", clock::now());
        let event =
            Event { request_parameters: Some(parameters), commit: Commit::Unreplicated, ..event };
        if let Err(error) = self.audit.record_operator(event).await {
            tracing::error!(%error, "an event is not in the audit trail");
        }
    }
}
