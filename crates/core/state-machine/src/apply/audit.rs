//! Keeps the audit records of changes until the members have stored them, and anchors checkpoints.

use prost::Message;

use super::{OpResult, done, trails};
use crate::key_events::key_events;
use crate::proto::command::Operation;
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, AnchorRecord, AuditKey, ChangeRecord, Outcome, Reason};
use crate::transition::Transition;
use crate::view::View;

/// Beyond this many anchors, the oldest is forgotten. A node has up to three.
const MAX_ANCHORS: usize = 1000;

/// Stores the records of a command if it took effect, and names the first in the outcome. `before`
/// is the View before the command, if that may cause events of keys.
pub(super) fn record_change(
    next: &mut Transition<'_>,
    (audit, operation): (&proto::CommandAudit, &Operation),
    before: Option<&View>,
    outcome: &mut Outcome,
) {
    let result = match &outcome.result {
        None | Some(OutcomeResult::Stale(_) | OutcomeResult::Rejected(_)) => return,
        Some(result) => result,
    };
    let events = before.map(|before| key_events((before, next.view), operation, result));
    let records = audit.records.iter().map(|record| ChangeRecord {
        record: record.to_vec(),
        outcome: outcome.encode_to_vec(),
        ..ChangeRecord::default()
    });
    let to_record = |event| ChangeRecord { key_event: Some(event), ..ChangeRecord::default() };
    for change in records.chain(events.into_iter().flatten().map(to_record)) {
        next.put_change_record(ChangeRecord {
            number: next.view.audit.last_change() + 1,
            node_id: audit.node_id,
            index: next.index(),
            time_ms: next.view.clock.0,
            ..change
        });
    }
    outcome.event_id.clone_from(&audit.event_id);
}

/// Ends the use of the signing keys. The members then create new ones, under the new root key.
pub(super) fn retire_keys(next: &mut Transition<'_>) {
    let mut record = next.audit_record();
    let public = |key| AuditKey { sealed_private: Vec::new(), ..key };
    record.retired_checkpoint_keys.extend(record.checkpoint_key.take().map(public));
    record.retired_digest_keys.extend(record.digest_key.take().map(public));
    next.put_audit(record);
}

pub(super) fn create_keys(next: &mut Transition<'_>, op: &proto::CreateAuditKeys) -> OpResult {
    let mut record = next.audit_record();
    let dated =
        |key: &Option<AuditKey>| Some(AuditKey { created_ms: next.view.clock.0, ..key.clone()? });
    record.checkpoint_key = record.checkpoint_key.or_else(|| dated(&op.checkpoint_key));
    record.digest_key = record.digest_key.or_else(|| dated(&op.digest_key));
    next.put_audit(record);
    Ok(done())
}

pub(super) fn anchor(next: &mut Transition<'_>, op: &proto::AnchorAudit) -> OpResult {
    if op.stored_through > next.view.audit.last_change() {
        return Err(Reason::Malformed.into());
    }
    let mut record = next.audit_record();
    let stored = record.stored_through.entry(op.node_id).or_default();
    if *stored < op.stored_through {
        *stored = op.stored_through;
        next.put_audit(record);
    }
    if let Some(report) = &op.trail {
        trails::report(next, op, report);
    }
    for anchor in &op.anchors {
        // A tree never shrinks, so a node whose files were cut cannot hide that.
        if next.view.audit.anchors.get(&anchor.origin).is_none_or(|old| old.size <= anchor.size) {
            let (node_id, time_ms) = (op.node_id, next.view.clock.0);
            next.put_anchor(AnchorRecord { node_id, time_ms, ..anchor.clone() });
        }
    }
    while next.view.audit.anchors.size() > MAX_ANCHORS
        && let Some(oldest) = next.view.audit.anchors().min_by_key(|anchor| anchor.time_ms)
    {
        let origin = oldest.origin.clone();
        next.remove_anchor(&origin);
    }
    Ok(done())
}

pub(super) fn release(next: &mut Transition<'_>, op: &proto::ReleaseChanges) -> OpResult {
    if op.through > next.view.audit.last_change() {
        return Err(Reason::Malformed.into());
    }
    let mut record = next.audit_record();
    for number in record.released_through + 1..=op.through {
        next.remove_change_record(number);
    }
    record.released_through = record.released_through.max(op.through);
    record.stored_through.retain(|node, _| op.members.contains(node));
    next.put_audit(record);
    Ok(done())
}
