//! The commands of the strict archive.

use super::{OpResult, done};
use crate::proto::{self, Reason, StrictArchiveRecord};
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
