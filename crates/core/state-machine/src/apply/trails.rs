//! Keeps the list of the members' trails, by which an answer knows what it lacks.

use super::{OpResult, done};
use crate::audit::RESTORE_ORIGIN;
use crate::cluster_versions::ACKNOWLEDGED_GAPS_VERSION;
use crate::limits;
use crate::proto::{self, AuditRecord, DeliveryRecord, Reason, TrailRecord};
use crate::transition::Transition;

/// Beyond this many trails, the one that ended first is forgotten.
const MAX_TRAILS: usize = 1000;

/// Notes that members report their trails from now on.
pub(super) fn begin(next: &mut Transition<'_>) {
    next.put_audit(AuditRecord { trails_since: now(next), ..next.audit_record() });
}

pub(super) fn report(
    next: &mut Transition<'_>,
    op: &proto::AnchorAudit,
    report: &proto::TrailReport,
) {
    end_where(next, |old| old.node_id == op.node_id && old.origin != report.origin);
    let old = next.view.audit.trail(&report.origin).cloned().unwrap_or_else(|| TrailRecord {
        origin: report.origin.clone(),
        since: report.since,
        delivered_change: next.view.audit.released_through(),
        ..TrailRecord::default()
    });
    let trail = TrailRecord {
        node_id: op.node_id,
        name: report.name.clone(),
        size: old.size.max(report.size),
        reported: report.time,
        closed: report.closed,
        ended: 0,
        stored_change: old.stored_change.max(op.stored_through),
        ..old
    };
    put(next, trail);
}

pub(super) fn end(next: &mut Transition<'_>, op: &proto::EndTrails) -> OpResult {
    end_where(next, |trail| op.node_ids.contains(&trail.node_id));
    Ok(done())
}

/// Ends all trails. The state may be old, so a member that it knows as stopped may have served again.
pub(super) fn end_incarnation(next: &mut Transition<'_>, op: &proto::BeginIncarnation) {
    for trail in Vec::from_iter(next.view.audit.trails().filter(|one| one.ended == 0).cloned()) {
        next.put_trail(TrailRecord {
            closed: false,
            ended: now(next).max(trail.reported),
            ..trail
        });
    }
    let (mut record, first_change) = (next.audit_record(), next.view.audit.last_change() + 1);
    record.incarnations.push(proto::IncarnationStart { incarnation: op.incarnation, first_change });
    next.put_audit(record);
    if op.backup_time_ms > 0 {
        let origin = format!("{RESTORE_ORIGIN}{:016x}/requests", op.incarnation);
        let (since, ended) = (op.backup_time_ms / 1000, now(next));
        put(next, TrailRecord { origin, since, reported: since, ended, ..TrailRecord::default() });
    }
}

pub(super) fn report_delivery(next: &mut Transition<'_>, op: &proto::ReportDelivery) -> OpResult {
    let trail = next.view.audit.trail(&op.origin).ok_or(Reason::Malformed)?.clone();
    let delivered_change = trail.delivered_change.max(op.delivered_change);
    next.put_trail(TrailRecord { delivered_change, ..trail });
    if let Some(delivery) = &op.delivery {
        next.put_delivery(DeliveryRecord { origin: op.origin.clone(), ..delivery.clone() });
    }
    Ok(done())
}

pub(super) fn acknowledge_gap(next: &mut Transition<'_>, op: &proto::AcknowledgeGap) -> OpResult {
    let is_valid = (1..=limits::EXTENTS_PER_GAP).contains(&op.extents.len())
        && (1..=limits::GAP_REASON_BYTES).contains(&op.reason.len());
    if !is_valid || next.view.cluster_version() < ACKNOWLEDGED_GAPS_VERSION {
        return Err(Reason::Malformed.into());
    }
    let mut record = next.audit_record();
    if record.acknowledged_gaps.len() >= limits::ACKNOWLEDGED_GAPS {
        record.acknowledged_gaps.remove(0);
    }
    record.acknowledged_gaps.push(proto::GapAcknowledgement {
        extents: op.extents.clone(),
        operator: op.operator.clone(),
        reason: op.reason.clone(),
        time: next.view.clock.seconds(),
    });
    next.put_audit(record);
    Ok(done())
}

/// Stores a trail that may be new.
pub(super) fn put(next: &mut Transition<'_>, trail: TrailRecord) {
    next.put_trail(trail);
    let ended = next.view.audit.trails().filter(|one| one.ended > 0);
    let surplus = (next.view.audit.trails.size() > MAX_TRAILS).then_some(ended);
    if let Some(oldest) = surplus.and_then(|ended| ended.min_by_key(|one| one.ended).cloned()) {
        next.remove_trail(&oldest.origin);
        next.put_audit(AuditRecord { trails_forgotten_until: oldest.ended, ..next.audit_record() });
    }
}

fn end_where(next: &mut Transition<'_>, is_over: impl Fn(&TrailRecord) -> bool) {
    let over = next.view.audit.trails().filter(|trail| trail.ended == 0 && is_over(trail));
    for trail in Vec::from_iter(over.cloned()) {
        next.put_trail(TrailRecord { ended: now(next).max(trail.reported), ..trail });
    }
}

/// Returns the replicated clock in seconds, rounded up.
pub(super) fn now(next: &Transition<'_>) -> u64 {
    next.view.clock.seconds() + 1
}
