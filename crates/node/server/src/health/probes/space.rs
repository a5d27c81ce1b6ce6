//! Disks that fill up, and the floor of free space that the audit trail keeps.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use keystead_audit::SpaceSettings;
use keystead_cloudtrail::{Shortage, ShortageKind};
use keystead_health::{Condition, Finding};
use keystead_types::UnixMillis;

use crate::health::facts::Facts;

const MAKE_ROOM: &str = "Enlarge the disk, or remove other programs' files and the file system's snapshots. \
     Keep the node's own folder `snapshots`.";

pub(super) fn on_disk(facts: &Facts<'_>) -> Vec<Finding> {
    let trail = &facts.served.audit;
    let Some((store, settings)) = trail.store().zip(trail.space_settings()) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    // A disk that cannot be measured cannot be written either, which other conditions report.
    for shortage in facts.served.cloudtrail.foresee_shortages(facts.now).unwrap_or_default() {
        let path = match shortage.kind {
            ShortageKind::DataDisk => Some(settings.data_dir.as_path()),
            ShortageKind::PlainFileDisk => settings.plain_file.as_deref(),
            ShortageKind::BackupDisk => settings.backup_dir.as_deref(),
            _ => None,
        };
        let path = path.unwrap_or(store.dir());
        let mut finding = describe(shortage, path, facts.now);
        let is_reported_full = facts.status.disk_full && is_same_disk(path, &settings.data_dir);
        if is_reported_full && finding.is(Condition::DiskFillsUp) {
            continue;
        }
        if shortage.kind != ShortageKind::SizeLimit {
            if is_same_disk(path, store.dir()) {
                finding.cause += &format!(" The trail takes {}.", in_mib(store.bytes_on_disk()));
            }
            name_growing_files(&mut finding, path, settings, trail.has_unbounded_file());
        }
        found.push(finding);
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

/// Names the node's own files that can grow without a limit, if they are on the disk of `path`.
fn name_growing_files(
    finding: &mut Finding,
    path: &Path,
    settings: &SpaceSettings,
    lacks_rotation: bool,
) {
    if let Some(file) =
        settings.plain_file.as_deref().filter(|file| lacks_rotation && is_same_disk(path, file))
    {
        let size = in_mib(file.metadata().map_or(0, |file| file.len()));
        finding.cause +=
            &format!(" {} takes {size}, and the node does not rotate it.", file.display());
        finding.next += " Set audit.rotate_at, unless another program rotates audit.path.";
    }
    if let Some(dir) = settings.backup_dir.as_deref().filter(|dir| is_same_disk(path, dir)) {
        let entries = dir.read_dir().into_iter().flatten().map_while(Result::ok);
        let size = in_mib(entries.map(|entry| entry.metadata().map_or(0, |file| file.len())).sum());
        finding.cause += &format!(" The backups in {} take {size}.", dir.display());
        finding.next += " Move any backups from before a recovery elsewhere: the node keeps them.";
    }
}

fn is_same_disk(one: &Path, other: &Path) -> bool {
    matches!((one.metadata(), other.metadata()), (Ok(one), Ok(other)) if one.dev() == other.dev())
}

fn in_mib(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / 1_048_576.0)
}

fn describe(shortage: Shortage, dir: &Path, now: UnixMillis) -> Finding {
    let (condition, harm, next) = match shortage.kind {
        ShortageKind::TrailDisk | ShortageKind::PlainFileDisk => {
            (Condition::DiskFillsUp, "the node is about to refuse requests", MAKE_ROOM)
        }
        ShortageKind::DataDisk => (Condition::DiskFillsUp, "the node refuses changes", MAKE_ROOM),
        ShortageKind::BackupDisk => (Condition::DiskFillsUp, "scheduled backups fail", MAKE_ROOM),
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
    let [room, rate] = [shortage.room_bytes, shortage.bytes_per_day].map(in_mib);
    let cause = match shortage.room_bytes {
        0 => format!("The room for {dir} is used up, so {harm}."),
        _ => format!("The room for {dir} is {room}, and shrinks by {rate} a day. Then {harm}."),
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
