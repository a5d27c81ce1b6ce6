//! Records the nodes' reports that they erased deleted key material from disk. Prunes old records.

use keystead_types::{KeyId, NodeId};

use super::{OpResult, done};
use crate::erasures::ErasureReport;
use crate::limits::DELETION_RECORD_RETENTION_MS;
use crate::proto::{self, Reason};
use crate::transition::Transition;

/// The maximum number of records that one command prunes, which bounds the command's cost.
const MAX_PRUNED_PER_COMMAND: usize = 1_000;

/// Records a node's erasure report. The command needs no permission, and makes no request stale.
pub(super) fn record_report(next: &mut Transition<'_>, op: &proto::RecordErased) -> OpResult {
    if op.through > next.index() {
        return Err(Reason::Malformed.into());
    }
    let (node, through) = (NodeId(op.node_id), op.through);
    if next.view.erasures().erased_through(node) < through {
        let at = next.view.clock;
        next.put_erasure_report(ErasureReport { node, through_index: through, at });
    }
    prune_expired(next);
    Ok(done())
}

/// Removes expired `DeletedMaterial` records, then the reports that predate all remaining records.
fn prune_expired(next: &mut Transition<'_>) {
    let clock = next.view.certain_clock();
    let lost = next.view.erasures().deletions_after(0);
    let old = lost.take_while(|lost| lost.at.plus(DELETION_RECORD_RETENTION_MS) <= clock);
    let old: Vec<KeyId> = old.take(MAX_PRUNED_PER_COMMAND).map(|lost| lost.key).collect();
    old.iter().for_each(|key| next.remove_deleted_material(key));

    let Some(first) = next.view.erasures().deletions_after(0).next().map(|lost| lost.index) else {
        return;
    };
    let reported = next.view.erasures().reports();
    let useless: Vec<ErasureReport> =
        reported.filter(|reported| reported.through_index < first).collect();
    useless.into_iter().for_each(|reported| next.remove_erasure_report(reported));
}
