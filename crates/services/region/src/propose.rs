//! Proposes the commands of a Region, with their audit records.

use futures::FutureExt;
use futures::future::BoxFuture;
use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::{AsText, Commit, Event, key_event, random_event_id};
use keystead_crypto::random;
use keystead_raft::{ProposeError, Unavailable};
use keystead_state_machine::proto::{CommandAudit, Tick, command, outcome};
use keystead_state_machine::{
    AUDIT_VERSION, CREDENTIALS_VERSION, Command, Flag, Outcome, View, apply, key_events,
    required_version,
};
use keystead_types::{AccountId, ChangeOutcome};
use parking_lot::MutexGuard;

use crate::change_record::ChangeRecord;
use crate::error::RegionError;
use crate::region::{AppliedCommand, RegionServer, unavailable_error};
use crate::{clock, command_details};

impl RegionServer {
    /// Proposes a command through the leader, and waits until it is applied. Within an operator's
    /// call, the command carries the record of that call.
    ///
    /// # Errors
    /// The cluster version is too old for the command, or the command was not acknowledged.
    pub async fn propose(&self, command: Command) -> Result<AppliedCommand, Error> {
        let details = command.operation.as_ref().and_then(command_details::details);
        if let Some(record) = ChangeRecord::current() {
            details.into_iter().for_each(|details| record.event().set_response(details));
            return self.propose_recorded(command, Some(&record)).await;
        }
        let name = command.operation.as_ref().and_then(command::Operation::node_event);
        let event = name.map(|name| {
            Event::of_node(name, self.name(), clock::now(), details.unwrap_or_default())
        });
        let recipient_account_id = match &command.operation {
            Some(command::Operation::CreateAccount(op)) => {
                AccountId::from_number(op.account).map(AsText)
            }
            _ => None,
        };
        self.propose_with_event(command, event.map(|event| Event { recipient_account_id, ..event }))
            .await
    }

    /// Puts an event into the trail of every member, without a change.
    pub async fn replicate(&self, mut event: Event) -> Result<(), Error> {
        event.aws_region = Some(AsText(self.name().clone()));
        let tick = self.system_command(command::Operation::Tick(Tick {}))?;
        self.propose_with_event(tick, Some(event)).await.map(drop)
    }

    async fn propose_with_event(
        &self,
        command: Command,
        event: Option<Event>,
    ) -> Result<AppliedCommand, Error> {
        let record = event.map(ChangeRecord::new);
        let applied = self.propose_recorded(command, record.as_ref()).await;
        let event = record.map(|record| record.event().clone());
        self.lock_unreplicated().extend(event.filter(|event| event.commit == Commit::Unreplicated));
        applied
    }

    /// Like [`propose`](Self::propose), for a command that carries `record`. Before cluster version
    /// 10 no command can, and `record` tells the caller to write it.
    pub fn propose_recorded<'a>(
        &'a self,
        command: Command,
        record: Option<&'a ChangeRecord>,
    ) -> BoxFuture<'a, Result<AppliedCommand, Error>> {
        // A command is large, and the future would have room for several copies of it.
        let mut command = Box::new(command);
        Box::pin(async move {
            let (before, node) = (self.view(), self.node().id());
            if before.is_initialised() && !is_supported(&command, before.cluster_version()) {
                return Err(messages::cluster_version_too_old());
            }
            command.is_approved |= record.is_some_and(ChangeRecord::is_approved);
            if let Some(record) = record
                && before.cluster_version() >= CREDENTIALS_VERSION
            {
                command.author_links.extend(record.operator_links());
            }
            let carries = before.cluster_version() >= AUDIT_VERSION;
            let on_keys =
                command.operation.as_ref().filter(|operation| operation.has(Flag::CausesKeyEvents));
            let unrecorded =
                on_keys.filter(|_| !carries).map(|operation| (before, Box::new(operation.clone())));
            if carries {
                let bare =
                    || on_keys.map(|_| CommandAudit { node_id: node.0, ..CommandAudit::default() });
                let made = command.operation.as_ref().and_then(command::Operation::made_credential);
                command.audit =
                    record.map(|record| record.to_command_audit(node, made)).or_else(bare);
            }
            let applied =
                match self.settings.development.as_ref().and_then(|it| it.shared_iam.as_ref()) {
                    Some(iam) => Box::pin(iam.propose(self, *command)).await?,
                    None => self.send(*command).await?,
                };
            record.iter().for_each(|record| record.note_outcome(&applied.outcome, carries));
            if let Some((before, operation)) = unrecorded {
                self.note_key_events(&before, &operation, &applied.outcome);
            }
            Ok(applied)
        })
    }

    fn note_key_events(&self, before: &View, operation: &command::Operation, outcome: &Outcome) {
        let result = match &outcome.result {
            None | Some(outcome::Result::Stale(_) | outcome::Result::Rejected(_)) => return,
            Some(result) => result,
        };
        let (events, now) = (key_events((before, &self.view()), operation, result), clock::now());
        let events = events
            .iter()
            .filter_map(|one| key_event(one, self.name(), (random_event_id(now), now)));
        self.lock_unreplicated()
            .extend(events.map(|event| Event { commit: Commit::Unreplicated, ..event }));
    }

    /// Returns the events that the caller must write to the trail, because they are not replicated.
    pub fn take_unreplicated_events(&self) -> Vec<Event> {
        std::mem::take(&mut self.lock_unreplicated())
    }

    fn lock_unreplicated(&self) -> MutexGuard<'_, Vec<Event>> {
        self.unreplicated_events.lock()
    }

    /// Returns the View and the result that `command` would give if it were applied to `view` now.
    pub fn preview(view: &View, command: &Command) -> Option<(View, outcome::Result)> {
        let command = Command { request_id: Vec::new(), is_approved: true, ..command.clone() };
        let mut next = view.clone();
        let applied = apply(&mut next, view.applied_index() + 1, &command).ok()?;
        Some((next, applied.outcome.result?))
    }

    pub(crate) fn send(
        &self,
        command: Command,
    ) -> impl Future<Output = Result<AppliedCommand, Error>> {
        self.node().propose(command).map(|result| match result {
            Ok((outcome, index)) => Ok(AppliedCommand { outcome, index }),
            Err(ProposeError::Diverged) => Err(unavailable_error(&Unavailable::Diverged)),
            Err(ProposeError::Forked) => Err(unavailable_error(&Unavailable::Forked)),
            Err(ProposeError::DiskFull) => {
                let text = "This node is short of disk space and takes no changes.";
                Err(Error::new(ErrorCode::KMSInternalException, text)
                    .with_outcome(ChangeOutcome::NotDone))
            }
            Err(error) => {
                tracing::warn!(%error, region = %self.name(), "a command was not acknowledged");
                Err(unacknowledged_error(&error))
            }
        })
    }

    /// Proposes a command on behalf of the system, not of a client.
    pub async fn propose_system(
        &self,
        operation: command::Operation,
    ) -> Result<AppliedCommand, Error> {
        self.propose(self.system_command(operation)?).await
    }

    pub fn system_command(&self, operation: command::Operation) -> Result<Command, Error> {
        Ok(Command {
            // The id makes retries safe during a leader election.
            request_id: random::bytes::<32>().map_err(|_| messages::internal())?.to_vec(),
            principal: "system".into(),
            authorised_at: u64::MAX,
            version: match operation {
                // All members of a new cluster support this node's version, so start with that.
                command::Operation::Initialise(_) => self.node().max_cluster_version(),
                _ => required_version(&operation),
            },
            operation: Some(operation),
            ..Command::default()
        })
    }

    /// Proposes a system command, waits until it is applied, and turns a rejection into an error.
    pub async fn propose_system_checked(
        &self,
        operation: command::Operation,
    ) -> Result<(), RegionError> {
        self.propose_checked(self.system_command(operation)?).await
    }

    /// Like [`propose`](Self::propose), but turns a rejection into an error.
    pub async fn propose_checked(&self, command: Command) -> Result<(), RegionError> {
        match self.propose(command).await?.outcome.result {
            Some(outcome::Result::Rejected(no)) => Err(RegionError::Rejected(no.reason())),
            _ => Ok(()),
        }
    }
}

fn unacknowledged_error(error: &ProposeError) -> Error {
    let code = ErrorCode::KMSInternalException;
    if !error.may_take_effect() {
        let text = format!("Nothing was changed: {error}.");
        return Error::new(code, text).with_outcome(ChangeOutcome::NotDone);
    }
    // Commands before 0.5.0 look for the words "may have been made".
    let text = "The change was not acknowledged in time. It may have been made: check before you \
                repeat it.";
    Error::new(code, text).with_outcome(ChangeOutcome::Unknown)
}

/// Returns whether all members of a cluster of this version understand the command. `RaiseVersion`
/// always passes, because all members have already reported that they support the new version.
fn is_supported(command: &Command, cluster_version: u32) -> bool {
    let raises = matches!(command.operation, Some(command::Operation::RaiseVersion(_)));
    raises || command.version <= cluster_version
}
