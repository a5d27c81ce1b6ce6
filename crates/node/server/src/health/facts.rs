//! What a probe may look at.

use keystead_state_machine::View;
use keystead_types::UnixMillis;

use crate::readiness::Readiness;
use crate::served_region::ServedRegion;

/// A node that has started. It may lack a quorum.
pub(crate) struct Facts<'a> {
    pub readiness: &'a Readiness,
    pub served: &'a ServedRegion,
    /// This node's state, without a read barrier.
    pub view: &'a View,
    /// Raft's status of this node.
    pub status: &'a keystead_raft::Status,
    /// This machine's wall clock.
    pub now: UnixMillis,
}

impl Facts<'_> {
    /// False for a development node and for a drill.
    pub fn is_production(&self) -> bool {
        self.served.server.settings.development.is_none() && !self.view.lineage().is_drill()
    }
}

/// Whether the node runs in a pod of the Helm chart, which has neither sudo nor systemd.
pub fn runs_in_chart() -> bool {
    std::env::var_os("KEYSTEAD_HELM_RELEASE").is_some()
}

/// Returns the line that runs `command` with access to the node's files and its socket.
pub fn privileged(command: &str) -> String {
    if runs_in_chart() { command.to_owned() } else { format!("sudo {command}") }
}
