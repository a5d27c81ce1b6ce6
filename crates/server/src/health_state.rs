//! What a node remembers between two looks at its health. The module `health` works on it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use keystead_health::{Finding, Journal, Trends};
use keystead_types::{AccountId, NodeId};
use parking_lot::{Mutex, MutexGuard};

#[derive(Default)]
pub(crate) struct HealthState {
    notes: Mutex<Notes>,
    pub in_memory: ProbeGroup,
    pub on_disk: ProbeGroup,
}

/// No task blocks or waits while it holds these.
#[derive(Default)]
pub(crate) struct Notes {
    /// The name and the seeds in the node's configuration.
    pub name: Option<String>,
    pub seeds: Vec<String>,
    /// The account that the node's KMIP listener serves, if it has one.
    pub kmip_account: Option<AccountId>,
    /// Why the last check of readiness failed, if it did.
    pub not_ready: Option<FailedCheck>,
    /// Since when each silent member has not answered this node.
    pub silent_since: BTreeMap<NodeId, Instant>,
    pub audit_gaps: Vec<Finding>,
    pub trends: Trends,
    pub journal: Journal,
    /// The values of the gauge, by condition, severity and alert.
    pub gauges: BTreeMap<(String, &'static str, &'static str), u32>,
}

#[derive(Clone)]
pub(crate) struct FailedCheck {
    pub reason: String,
    pub lacks_quorum: bool,
    pub is_audit_failing: bool,
}

/// Probes that run together on a thread.
#[derive(Default)]
pub(crate) struct ProbeGroup {
    /// Held during a run, so that a hanging disk blocks only one thread.
    pub turn: Arc<tokio::sync::Mutex<()>>,
    result: Mutex<ProbeResult>,
}

#[derive(Default)]
pub(crate) struct ProbeResult {
    /// `None` until the first run has ended.
    pub findings: Option<Vec<Finding>>,
    pub running_since: Option<Instant>,
}

impl HealthState {
    pub(crate) fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock()
    }
}

impl ProbeGroup {
    pub(crate) fn result(&self) -> MutexGuard<'_, ProbeResult> {
        self.result.lock()
    }
}
