//! Disks that fill up, and the floor of free space that the audit trail keeps.

use std::path::Path;

use keystead_cloudtrail::{Shortage, ShortageKind};
use keystead_health::{Condition, Finding};
use keystead_types::UnixMillis;

use crate::health::facts::Facts;

const MAKE_ROOM: &str = "Enlarge the disk, or move other programs' files off it.";

pub(super) fn on_disk(facts: &Facts<'_>) -> Vec<Finding> {
    let trail = &facts.served.audit;
    let Some((store, settings)) = trail.store().zip(trail.space_settings()) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    // A disk that cannot be measured cannot be written either, which other conditions report.
    for shortage in facts.served.cloudtrail.foresee_shortages(facts.now).unwrap_or_default() {
        let is_of_data = shortage.kind == ShortageKind::DataDisk;
        let dir = if is_of_data { settings.data_dir.as_path() } else { store.dir() };
        found.push(describe(shortage, dir, facts.now));
    }
    // With `audit.when_full = "stop"`, the operator has decided that records matter more than service.
    if !settings.drops_for_space && store.retention().drops_at_limit {
        found.push(Finding::new(
            Condition::DropForSpaceOff,
            "If the disk of the audit trail fills up, the node stops serving.",
            "Set audit.drop_for_space = true (with Helm, audit.dropForSpace), and restart the node.",
        ));
    }
    found
}

fn describe(shortage: Shortage, dir: &Path, now: UnixMillis) -> Finding {
    let (condition, harm, next) = match shortage.kind {
        ShortageKind::TrailDisk => {
            (Condition::DiskFillsUp, "the node is about to refuse requests", MAKE_ROOM)
        }
        ShortageKind::DataDisk => (Condition::DiskFillsUp, "the node refuses changes", MAKE_ROOM),
        ShortageKind::UndeliveredRecords => (
            Condition::AuditRecordsAtRisk,
            "the node drops records of requests that have no copy in S3",
            "Make room on the disk, deliver the trail to S3, or shorten audit.keep_for.",
        ),
        ShortageKind::SizeLimit => (
            Condition::AuditLimitNears,
            "the node stops serving at audit.max_size",
            "Raise audit.max_size or shorten audit.keep_for, and restart the node.",
        ),
    };
    let dir = dir.display().to_string();
    let [room, rate] =
        [shortage.room_bytes, shortage.bytes_per_day].map(|bytes| bytes as f64 / 1_048_576.0);
    let cause = match shortage.room_bytes {
        0 => format!("The room for {dir} is used up, so {harm}."),
        _ => format!(
            "The room for {dir} is {room:.1} MiB, and shrinks by {rate:.1} MiB a day. Then {harm}."
        ),
    };
    let deadline = now.plus(shortage.days * UnixMillis::DAY_MS);
    let finding =
        Finding::new(condition, cause, next).with_subject(dir).with_deadline(deadline, now);
    match shortage.kind {
        // The node goes on serving, so this never becomes critical.
        ShortageKind::UndeliveredRecords => finding.with_severity(condition.severity()),
        _ => finding,
    }
}
