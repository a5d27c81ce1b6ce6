use super::{ALL_STOP_AT_FORK, APPLIED_ENTRIES_STAY, NO_FALSE_ALARM, ONE_ROLLBACK_SURVIVED};
use super::{Bounds, Mistake, ONLY_OLD_DISKS_REFUSED, Rollback};
use crate::checking::{refute, verify};

const NO_ROLLBACK: Bounds = Bounds {
    elections: 1,
    commands: 1,
    candidates: &[0, 1, 2],
    broadcasts: 1,
    restarts: 1,
    snapshots: &[],
    at_any_time: false,
};
const ONE_DISK: Bounds = Bounds { restarts: 0, snapshots: &[1], ..NO_ROLLBACK };
const TWO_DISKS: Bounds = Bounds { broadcasts: 0, snapshots: &[0, 1], ..ONE_DISK };
/// Node 1 leads the same term before and after the rollback.
const REPEATED_TERM: Bounds = Bounds { elections: 2, commands: 2, candidates: &[1], ..TWO_DISKS };

fn verify_all(all_bounds: &[Bounds]) {
    for bounds in all_bounds {
        verify("rollbacks", bounds, Rollback::new(*bounds, None));
    }
}

#[test]
fn rollbacks_are_survived_or_detected() {
    verify_all(&[NO_ROLLBACK, ONE_DISK, TWO_DISKS, REPEATED_TERM]);
}

#[test]
#[ignore = "scripts/long models"]
fn rollbacks_are_survived_or_detected_within_larger_bounds() {
    verify_all(&[
        Bounds { elections: 2, commands: 2, ..NO_ROLLBACK },
        Bounds { elections: 2, at_any_time: true, ..ONE_DISK },
        Bounds { elections: 2, at_any_time: true, snapshots: &[0], ..ONE_DISK },
        Bounds { at_any_time: true, broadcasts: 1, ..TWO_DISKS },
        Bounds { candidates: &[0, 1, 2], ..REPEATED_TERM },
        Bounds { at_any_time: true, ..REPEATED_TERM },
    ]);
}

#[test]
fn a_node_that_starts_without_a_majority_is_found() {
    refute(Rollback::new(ONE_DISK, Some(Mistake::StartWithoutMajority)), ONE_ROLLBACK_SURVIVED);
}

#[test]
fn a_leader_that_counts_uncommitted_entries_is_found() {
    let bounds = Bounds { commands: 2, ..NO_ROLLBACK };
    refute(Rollback::new(bounds, Some(Mistake::CountUncommitted)), ONLY_OLD_DISKS_REFUSED);
}

#[test]
fn members_that_compare_log_ids_alone_are_found() {
    refute(Rollback::new(REPEATED_TERM, Some(Mistake::CompareLogIdsAlone)), ALL_STOP_AT_FORK);
}

#[test]
fn a_follower_that_admits_all_entries_is_found() {
    refute(Rollback::new(TWO_DISKS, Some(Mistake::AdmitAllEntries)), APPLIED_ENTRIES_STAY);
}

#[test]
fn a_node_that_blames_a_deposed_leader_is_found() {
    refute(Rollback::new(NO_ROLLBACK, Some(Mistake::BlameDeposedLeader)), NO_FALSE_ALARM);
}
