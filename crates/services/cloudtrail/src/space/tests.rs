//! The floor and the forecast, on an invented disk.

use std::time::{Duration, Instant};

use keystead_audit_store::DAY_SECONDS;
use keystead_raft::DiskSpace;

use super::brake::Brake;
use super::floor::Floor;
use super::forecast::{ShortageKind, Usage};
use super::growth::Growth;

const GIB: u64 = 1 << 30;
const FLOOR: Floor = Floor { disk_bytes: 200 * GIB, for_database: GIB, drops_for_space: false };
const DROPPING: Floor = Floor { drops_for_space: true, ..FLOOR };

/// Returns a disk of 200 GiB with so many GiB of other files and of requests.
fn disk(other_files: u64, requests: u64) -> Usage {
    let free_bytes = 200_u64.saturating_sub(other_files + requests) * GIB;
    Usage {
        disk: DiskSpace { free_bytes, total_bytes: FLOOR.disk_bytes },
        floor: FLOOR,
        other_disks: [None; 3],
        trail_bytes: requests * GIB,
        request_bytes: requests * GIB,
        delivered_bytes: 0,
        steady_request_bytes: 1000 * GIB,
        max_bytes: 1000 * GIB,
        segment_bytes: 64 << 20,
        stops_at_limit: false,
    }
}

/// Returns the first day of a year that has a warning.
fn first_warning(on_day: impl Fn(u64) -> Usage) -> Option<(u64, ShortageKind)> {
    let mut growth = Growth::default();
    (0..365).find_map(|day| {
        let usage = on_day(day);
        assert!(growth.add_if_due(usage.to_sample(day * DAY_SECONDS)));
        usage.shortages(&growth).first().map(|shortage| (day, shortage.kind))
    })
}

#[test]
fn steady_growth_is_announced_two_months_ahead() {
    let full = Some((139, ShortageKind::TrailDisk));
    assert_eq!(first_warning(|day| disk(day, 0)), full);
    assert_eq!(first_warning(|day| disk(0, day)), full);
    assert_eq!(
        first_warning(|day| Usage { floor: DROPPING, ..disk(0, day) }),
        Some((138, ShortageKind::UndeliveredRecords))
    );
    assert_eq!(
        first_warning(|day| Usage { max_bytes: 100 * GIB, stops_at_limit: true, ..disk(0, day) }),
        Some((40, ShortageKind::SizeLimit))
    );
    let own_disk = |day| Some((disk(day, 0).disk, GIB));
    assert_eq!(
        first_warning(|day| Usage { other_disks: [own_disk(day), None, None], ..disk(0, 0) }),
        Some((139, ShortageKind::DataDisk))
    );
    assert_eq!(
        first_warning(|day| Usage {
            other_disks: [own_disk(0), None, own_disk(day)],
            ..disk(0, 0)
        }),
        Some((139, ShortageKind::BackupDisk))
    );
}

#[test]
fn weekly_and_new_growth_are_announced_a_month_ahead() {
    let (day, _) = first_warning(|day| disk(day / 7 * 7, 0)).unwrap();
    assert!(day + 30 <= 203, "{day}");
    let (day, _) = first_warning(|day| disk(day.saturating_sub(100) * 5, 0)).unwrap();
    assert!(day + 30 <= 140, "{day}");
}

#[test]
fn a_burst_or_a_weekly_cycle_is_no_growth() {
    for start in [0, 3, 50] {
        assert_eq!(first_warning(|day| disk(0, day.saturating_sub(start).min(2) * 90)), None);
    }
    assert_eq!(first_warning(|day| disk(150 + day % 7 * 5, 0)), None);
}

#[test]
fn growth_that_ends_by_itself_is_not_announced() {
    let growing = |day: u64| disk(100, day.min(90));
    assert!(first_warning(growing).is_some());
    assert_eq!(first_warning(|day| Usage { max_bytes: 90 * GIB, ..growing(day) }), None);
    assert_eq!(first_warning(|day| Usage { steady_request_bytes: 90 * GIB, ..growing(day) }), None);
    assert_eq!(
        first_warning(|day| Usage {
            floor: DROPPING,
            delivered_bytes: day.min(90) * GIB,
            ..growing(day)
        }),
        None
    );
}

#[test]
fn the_rate_survives_restarts_and_a_clock_that_was_ahead() {
    let dir = tempfile::tempdir().unwrap();
    for (day, used) in [(0, 0), (1, 1), (2, 2), (5000, 2), (3, 3), (4, 4), (5, 5), (6, 6), (7, 7)] {
        let mut growth = Growth::read(dir.path());
        assert!(growth.add_if_due(disk(used, 0).to_sample(day * DAY_SECONDS)));
        assert!(!growth.add_if_due(disk(100, 0).to_sample(day * DAY_SECONDS + 3600)));
        growth.save(dir.path()).unwrap();
    }
    assert_eq!(Growth::read(dir.path()).bytes_per_day(|sample| sample.other_files), GIB);
}

#[test]
fn drops_that_free_nothing_become_rare_until_space_returns() {
    let start = Instant::now();
    let after = |seconds| start + Duration::from_secs(seconds);
    let mut brake = Brake::default();
    let mut drops = 0;
    for now in (0..DAY_SECONDS).map(after) {
        if brake.allows_drop(now) {
            brake.note_drop(1000, 5000, now);
            drops += 1;
        }
        brake.note_free_space(100);
    }
    assert_eq!(drops, 8);
    assert!(!brake.allows_drop(after(DAY_SECONDS)));

    brake.note_free_space(1000);
    // A round that finds nothing to drop proves nothing.
    brake.note_drop(0, 1000, after(DAY_SECONDS));
    assert!(brake.allows_drop(after(DAY_SECONDS)));
}

#[test]
fn a_disk_that_stays_full_is_announced_in_spite_of_delivered_records() {
    let full = Usage { floor: DROPPING, delivered_bytes: 100 * GIB, ..disk(100, 100) };
    assert_eq!(first_warning(|_| full), Some((0, ShortageKind::TrailDisk)));
}

#[test]
fn records_are_dropped_for_the_database_only_if_that_helps() {
    assert_eq!(DROPPING.bytes_to_drop(2 * GIB, GIB), 0);
    assert_eq!(DROPPING.bytes_to_drop(GIB / 2, GIB), GIB);
    assert_eq!(DROPPING.bytes_to_drop(GIB / 2, GIB / 4), 0);
    assert_eq!(DROPPING.bytes_to_drop(GIB / 4, GIB / 2), GIB / 4);
}
