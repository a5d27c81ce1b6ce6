//! Finds the acknowledgement of a gap in the replicated state.

use keystead_audit_store::{Acknowledgement, Extent, ExtentKind, Gap};
use keystead_state_machine::View;
use keystead_state_machine::proto::{GapAcknowledgement, GapExtent};
use keystead_types::UnixMillis;

/// Gives each gap its acknowledgement, if it has one.
pub(crate) fn mark(view: &View, gaps: &mut [Gap]) {
    for gap in gaps {
        gap.acknowledgement = gap.extent.as_ref().and_then(|extent| find(view, extent));
    }
}

/// Returns the first acknowledgement that covers the whole extent.
pub(crate) fn find(view: &View, extent: &Extent) -> Option<Acknowledgement> {
    let covers = |stored: &&GapAcknowledgement| {
        stored.extents.iter().filter_map(from_record).any(|accepted| accepted.covers(extent))
    };
    let stored = view.audit().acknowledged_gaps().iter().find(covers)?;
    Some(Acknowledgement {
        time: UnixMillis(stored.time.saturating_mul(1000)).to_string(),
        operator: stored.operator.clone(),
        reason: stored.reason.clone(),
    })
}

pub(crate) fn to_record(extent: &Extent) -> GapExtent {
    let Extent { kind, origin, first, end, since, until } = extent.clone();
    GapExtent { kind: kind as u32, origin, first, end, since, until }
}

fn from_record(record: &GapExtent) -> Option<Extent> {
    let GapExtent { kind, origin, first, end, since, until } = record.clone();
    Some(Extent { kind: ExtentKind::from_number(kind)?, origin, first, end, since, until })
}
