//! What a node remembers between two looks at its health. The module `health` works on it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use futures::future::BoxFuture;
use keystead_health::{Finding, Journal, Trends};
use keystead_types::{AccountId, NodeId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct HealthState {
    notes: Mutex<Notes>,
    pub in_memory: ProbeGroup,
    pub on_disk: ProbeGroup,
    pub restart: RestartState,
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
    /// When the node began to serve, until a check has found it ready.
    pub catching_up_since: Option<Instant>,
    /// The members that have not answered this node's last call.
    pub silent: BTreeMap<NodeId, Silence>,
    /// The names of the members that have answered it.
    pub reached: Vec<String>,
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
    /// Whether every start has this failure for a moment.
    pub is_usual_at_start: bool,
}

#[derive(Clone, Copy)]
pub(crate) struct Silence {
    pub since: Instant,
    /// Whether the member's port says that it is sealed.
    pub is_sealed: bool,
}

/// Finds out whether a running node would start again. Only the program that has started it knows how.
pub trait RestartCheck: Send + Sync {
    /// Checks what takes a few milliseconds.
    fn quick(&self) -> BoxFuture<'_, Vec<Finding>>;

    /// Checks what reads all data, or calls another service.
    fn thorough(&self) -> BoxFuture<'_, Vec<Finding>>;
}

#[derive(Default)]
pub(crate) struct RestartState {
    pub check: OnceLock<Box<dyn RestartCheck>>,
    pub quick: ProbeGroup,
    pub thorough: Mutex<ThoroughResult>,
    /// Wakes the job that runs the thorough check.
    pub requested: Notify,
}

#[derive(Default)]
pub(crate) struct ThoroughResult {
    pub findings: Vec<Finding>,
    /// When the check that found them began.
    pub began: Option<Instant>,
    pub running_since: Option<Instant>,
    /// The ids of the operators' last requests for a check, each with the time of its arrival.
    pub requests: VecDeque<(u64, Instant)>,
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
