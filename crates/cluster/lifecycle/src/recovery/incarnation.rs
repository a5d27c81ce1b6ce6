//! Applies the first commands of an incarnation to a surviving state, and writes it to a new store.

use std::collections::BTreeSet;

use keystead_audit::{AsText, Event, Operator, Parameters};
use keystead_crypto::seal::Seal;
use keystead_raft::traits::{Clock, Store};
use keystead_raft::{Member, NodeMetadata, offline};
use keystead_region::change_record::ChangeRecord;
use keystead_region::clock::ServerClock;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, ChooseHistory, Command, IncarnationCause, outcome};
use keystead_state_machine::{Key, LINEAGE_VERSION, apply, required_version};
use keystead_types::{Incarnation, KeyId, NodeId, UnixMillis};

use super::error::RecoveryError;
use super::source::RecoverySource;

/// Why an incarnation begins, and what it knows of the other histories.
#[derive(Default)]
pub struct Beginning {
    pub cause: IncarnationCause,
    pub choice: ChooseHistory,
    /// The new incarnation adds the keys of these states, as `cluster salvage --all` would.
    pub salvage_from: Vec<RecoverySource>,
    /// From cluster version 10 on, this becomes the audit record of the recovery.
    pub event: Option<Event>,
}

/// The random ids of a new incarnation and of its only node, and the time at which it begins.
#[derive(Debug, Clone, Copy)]
pub struct NewIdentity {
    pub incarnation: Incarnation,
    pub node: NodeId,
    pub now: UnixMillis,
}

impl RecoverySource {
    /// Also adds `seals` to the cluster's seals. Returns the keys that were salvaged.
    pub fn begin_incarnation(
        &mut self,
        new: NewIdentity,
        seals: &[Seal],
        beginning: Beginning,
    ) -> Result<Vec<KeyId>, RecoveryError> {
        let Beginning { cause, mut choice, salvage_from, event } = beginning;
        choice.origin = Some(proto::IncarnationOrigin {
            incarnation: new.incarnation.0,
            parent: self.view.incarnation().0,
            parent_index: self.view.applied_index(),
            parent_time_ms: self.view.clock().0,
            began_ms: new.now.0,
            cause: cause.into(),
        });
        let cluster = self.view.cluster_id().ok_or(RecoveryError::NoState)?;
        let mut add_seals = Vec::new();
        for seal in seals {
            if !self.view.wrapped_root_keys().iter().any(|root| seal.matches(root)) {
                add_seals.push(self.keyring.wrap_root_key(seal, cluster)?.into());
            }
        }
        let begin = proto::BeginIncarnation {
            incarnation: new.incarnation.0,
            backup_time_ms: if self.is_restored { self.view.clock().0 } else { 0 },
            add_seals,
        };
        // The new incarnation moves the clock, after which a missing key may look deleted long ago.
        let as_planned = self.view.clone();
        let is_audited = event.is_some();
        self.run(new, Operation::BeginIncarnation(begin), event)?;
        // This node is the only member, so it would raise the version in its first second anyway.
        if self.view.cluster_version() < LINEAGE_VERSION {
            let raise = proto::RaiseVersion { version: LINEAGE_VERSION };
            self.run(new, Operation::RaiseVersion(raise), None)?;
        }
        self.run(new, Operation::ChooseHistory(choice), None)?;
        let mut salvaged = Vec::new();
        for other in &salvage_from {
            let mut promised = as_planned.losses(&other.view);
            promised.retain(|loss| loss.is_added_by_default());
            let promised = BTreeSet::from_iter(promised.iter().map(|loss| loss.key.id));
            for loss in self.view.losses(&other.view) {
                if loss.obstacle.is_none() && promised.contains(&loss.key.id) {
                    let mut event = is_audited.then(|| self.salvage_event(&loss.key, new.now));
                    let mut expected = self.view.stored_keys().clone();
                    for add in self.salvage_commands(&mut expected, other, &loss.key)? {
                        self.run(new, Operation::SalvageKey(add), event.take())?;
                    }
                    salvaged.push(loss.key.id);
                }
            }
        }
        Ok(salvaged)
    }

    /// Writes this state to an empty store, for a node that is the only member of its cluster.
    pub fn write_to(
        &self,
        store: &dyn Store,
        node_id: NodeId,
        member: Member,
    ) -> Result<NodeMetadata, RecoveryError> {
        let format = NodeMetadata {
            cluster_id: self.view.cluster_id().ok_or(RecoveryError::NoState)?,
            node_id,
            region: self.view.region().ok_or(RecoveryError::NoState)?.clone(),
            wrapped_root_keys: self.view.wrapped_root_keys().to_vec(),
            incarnation: self.view.incarnation(),
        };
        offline::write(&format, member, store, self.keyring.clone(), (&self.view, self.term + 1))?;
        Ok(format)
    }

    fn salvage_event(&self, key: &Key, now: UnixMillis) -> Event {
        let mut event = Operator::this_process().admin_call_event("SalvageKey", now);
        event.set_parameters(Parameters::new().text_if_any("keyId", &key.id.to_string()));
        event.aws_region = self.view.region().cloned().map(AsText);
        event.recipient_account_id = Some(AsText(key.account));
        event
    }

    fn run(
        &mut self,
        new: NewIdentity,
        operation: Operation,
        event: Option<Event>,
    ) -> Result<(), RecoveryError> {
        let command = Command {
            principal: "system".into(),
            time_ms: new.now.0,
            set_back_ms: self.view.clock_set_back_ms(),
            // No member has seen the time pass since the state was stored.
            leap_ms: if ServerClock.test_offset_ms() == 0 { u64::MAX } else { 0 },
            tenure: new.incarnation.0,
            audit: event.map(|event| ChangeRecord::new(event).to_command_audit(new.node, None)),
            authorised_at: u64::MAX,
            version: required_version(&operation),
            operation: Some(operation),
            ..Command::default()
        };
        let index = self.view.applied_index() + 1;
        match apply(&mut self.view, index, &command)?.outcome.result {
            Some(outcome::Result::Rejected(no)) => Err(RecoveryError::Rejected(no.reason())),
            _ => Ok(()),
        }
    }
}
