//! Puts audit records into commands, so that a record commits with its change.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use keystead_audit::{Commit, Event, EventType};
use keystead_state_machine::Outcome;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{CommandAudit, CredentialLink, LinkKind};
use keystead_types::NodeId;
use parking_lot::{Mutex, MutexGuard};

tokio::task_local! {
    /// The record of the operator's call that the current task serves.
    static CURRENT: Arc<ChangeRecord>;
}

/// The audit event of a request, as it will be if the request's command takes effect.
pub struct ChangeRecord {
    event: Mutex<Event>,
    is_approved: AtomicBool,
}

impl ChangeRecord {
    pub fn new(event: Event) -> Self {
        Self { event: Mutex::new(event), is_approved: AtomicBool::new(false) }
    }

    pub fn event(&self) -> MutexGuard<'_, Event> {
        self.event.lock()
    }

    /// Lets the commands that carry this record pass dual control.
    pub fn mark_approved(&self) {
        self.is_approved.store(true, Ordering::Relaxed);
    }

    /// Lets the call that finishes a change use, and name, the approval of the call that began it.
    pub fn take_approval_from(&self, first: &Self) {
        if first.is_approved() {
            self.mark_approved();
            let secrets = first.event().additional_data_mut().keystead_seal.clone();
            self.event().additional_data_mut().keystead_seal = secrets;
        }
    }

    /// Returns the caller, as audit records name an operator.
    pub fn caller(&self) -> String {
        self.event().user_identity.principal_id.clone().unwrap_or_default()
    }

    /// Returns the public key and the certificate of the caller, if that is a remote operator.
    pub(crate) fn operator_links(&self) -> Vec<CredentialLink> {
        let event = self.event();
        let data = event.additional_event_data.as_ref();
        let Some(data) = data.filter(|_| matches!(event.event_type, EventType::KeysteadAdminCall))
        else {
            return Vec::new();
        };
        let key = data.keystead_certificate_key.iter();
        let key = key.map(|key| CredentialLink::new(LinkKind::PublicKey, None, key));
        let certificate = data.keystead_certificate.iter();
        key.chain(certificate.map(|id| CredentialLink::credential(None, id))).collect()
    }

    pub fn is_approved(&self) -> bool {
        self.is_approved.load(Ordering::Relaxed)
    }

    /// Runs `work`. Each command that it proposes carries this record, however deep in it that is.
    pub async fn scope<T>(self: &Arc<Self>, work: impl Future<Output = T>) -> T {
        CURRENT.scope(self.clone(), work).await
    }

    /// Returns the record whose [`scope`](Self::scope) the current task is in.
    pub fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    /// Adds to the record of the current operator's call, if there is one.
    pub fn describe_current(describe: impl FnOnce(&mut Event)) {
        if let Some(record) = Self::current() {
            describe(&mut record.event());
        }
    }

    /// Tells `event`, from which this record was made, what became of its change.
    pub fn report_to(&self, event: &mut Event) {
        let own = self.event();
        if own.commit != Commit::None {
            event.commit = own.commit;
        }
    }

    /// Returns what a command of `node` carries. A further command of one call has its own event id.
    /// `made` is the credential that the command makes.
    pub fn to_command_audit(&self, node: NodeId, made: Option<CredentialLink>) -> CommandAudit {
        let mut event = self.event();
        if event.commit == Commit::Recorded {
            event.renew_id();
        }
        event.commit = Commit::Proposed;
        let event_id = event.event_id.0.bytes().to_vec();
        let mut carried = event.clone();
        if let Some(made) = made {
            carried.additional_data_mut().keystead_made_credential = Some(made.name);
        }
        let records = carried.into_change_records().into_iter().map(Into::into).collect();
        CommandAudit { node_id: node.0, event_id, records }
    }

    /// Notes the outcome of a command. `carried` says whether that had the record.
    pub(crate) fn note_outcome(&self, outcome: &Outcome, carried: bool) {
        let mut event = self.event();
        event.commit = match outcome.result {
            None | Some(OutcomeResult::Stale(_) | OutcomeResult::Rejected(_)) => Commit::None,
            _ if !carried => Commit::Unreplicated,
            _ if outcome.event_id == event.event_id.0.bytes() => Commit::Recorded,
            _ => Commit::Repeated,
        };
    }
}
