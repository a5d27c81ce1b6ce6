//! The commands of the strict archive, and which commands an archive must get at once.

use super::{OpResult, done};
use crate::proto::command::Operation;
use crate::proto::{self, Command, Reason, StrictArchiveRecord};
use crate::transition::Transition;

pub(super) fn set_strict(next: &mut Transition<'_>, op: &proto::SetStrictArchive) -> OpResult {
    let others = next.view.strict_archive.members().map(|id| id.0).filter(|id| *id != op.node_id);
    let mut members: Vec<_> = others.chain(op.strict.then_some(op.node_id)).collect();
    members.sort_unstable();
    if members.is_empty() {
        next.release_material_through(u64::MAX);
    }
    next.put_strict_archive(StrictArchiveRecord { members });
    Ok(done())
}

pub(super) fn confirm(next: &mut Transition<'_>, op: &proto::ConfirmArchived) -> OpResult {
    if op.through > next.index() {
        return Err(Reason::Malformed.into());
    }
    next.release_material_through(op.through);
    Ok(done())
}

/// Whether a cluster that only uses its keys also makes such commands.
pub(super) fn is_bookkeeping(command: &Command, operation: &Operation) -> bool {
    match operation {
        Operation::Tick(_) => command.audit.is_none(),
        Operation::RecordKeyUses(_)
        | Operation::RecordForwarded(_)
        | Operation::CreateToken(_)
        | Operation::RenewToken(_)
        | Operation::AnchorAudit(_)
        | Operation::ReleaseChanges(_)
        | Operation::EndTrails(_)
        | Operation::ReportDelivery(_)
        | Operation::CountUsage(_)
        | Operation::ConfirmArchived(_) => true,
        _ => false,
    }
}
