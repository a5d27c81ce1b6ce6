//! These conditions need many minutes to begin, so the tests supply the metrics and the time.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use keystead_types::UnixMillis;

use super::Trends;
use crate::list::Condition;

const ERRORS: &str = r#"requests_total{operation="Encrypt",code="KMSInternalException"}"#;
const THROTTLED: &str = r#"throttled_total{reason="quota",class="none"}"#;
const QUICK_SYNCS: &str = r#"raft_sync_duration_seconds_bucket{le="0.1"}"#;
const COPY_AGE: &str = r#"backup_copied_age_seconds{place="/mnt/a b"}"#;
const DROPPED: &str = r#"audit_dropped_total{reason="size"}"#;
const DROPPED_FOR_SPACE: &str = r#"audit_dropped_total{reason="space"}"#;
const TERM: &str = r#"raft_term{region="eu-west-1"}"#;

/// How much the counters of a busy, healthy node rise in a minute.
const COUNTERS: &[(&str, u64)] = &[
    (r#"requests_total{operation="Encrypt",code="none"}"#, 1000),
    (r#"requests_total{operation="Decrypt",code="AccessDeniedException"}"#, 500),
    (r#"raft_sync_duration_seconds_bucket{le="+Inf"}"#, 1000),
    (ERRORS, 1),
    (THROTTLED, 5),
    (QUICK_SYNCS, 999),
    (TERM, 0),
    (DROPPED, 0),
    (DROPPED_FOR_SPACE, 0),
    (r#"audit_dropped_total{reason="age"}"#, 100),
    ("audit_delivery_gaps_total", 0),
    ("audit_trees_restarted_total", 0),
];
const GAUGES: &[(&str, u64)] = &[
    ("audit_waiting_changes", 100),
    ("backup_interval_seconds", 3600),
    ("backup_restored_age_seconds", 7000),
    (COPY_AGE, 7000),
    ("erasure_limit_seconds", 3600),
    ("erasure_pending_seconds", 3000),
    (r#"region_lag_seconds{peer="b"}"#, 1),
    (r#"region_unreachable_seconds{peer="b"}"#, 0),
];

/// Gives one series another value for 20 minutes. Only this condition must begin, after so many
/// minutes, and it must be over a day later.
fn provoke(condition: Condition, series: &str, value: u64, delay: u64) {
    let (mut trends, start) = (Trends::default(), Instant::now());
    let mut values = BTreeMap::<&str, u64>::new();
    for minute in (0..60).chain([1500]) {
        let is_faulty = (20..40).contains(&minute);
        let choose = |name: &str, usual| if is_faulty && name == series { value } else { usual };
        for &(name, rise) in COUNTERS {
            *values.entry(name).or_default() += choose(name, rise);
        }
        values.extend(GAUGES.iter().map(|&(name, usual)| (name, choose(name, usual))));
        let lines = Vec::from_iter(values.iter().map(|(name, it)| format!("keystead_{name} {it}")));
        let at = start + Duration::from_secs(minute * 60);
        trends.add(&lines.join("\n"), at, UnixMillis(minute * 60_000));
        let found = Vec::from_iter(trends.findings().into_iter().map(|one| one.condition));
        if minute < 20 + delay || minute == 1500 {
            assert!(found.is_empty(), "{found:?} in minute {minute}");
        } else if is_faulty {
            assert_eq!(found, [condition.name()], "minute {minute}");
        }
    }
}

#[test]
fn rates_count_when_they_persist() {
    provoke(Condition::FrequentElections, TERM, 1, 5);
    provoke(Condition::InternalErrors, ERRORS, 30, 4);
    provoke(Condition::SlowDisk, QUICK_SYNCS, 900, 9);
    provoke(Condition::Throttling, THROTTLED, 100, 14);
}

#[test]
fn late_work_counts_when_it_does_not_catch_up() {
    provoke(Condition::AuditChangesWait, "audit_waiting_changes", 20_000, 10);
    provoke(Condition::BackupOld, "backup_restored_age_seconds", 7300, 15);
    provoke(Condition::BackupCopyOld, COPY_AGE, 7300, 15);
    provoke(Condition::ErasureLate, "erasure_pending_seconds", 3700, 5);
    provoke(Condition::RegionLags, r#"region_lag_seconds{peer="b"}"#, 400, 5);
    provoke(Condition::RegionUnreachable, r#"region_unreachable_seconds{peer="b"}"#, 61, 0);
}

#[test]
fn an_incident_counts_at_once() {
    provoke(Condition::AuditRecordsDropped, DROPPED, 1, 0);
    provoke(Condition::AuditRecordsDropped, DROPPED_FOR_SPACE, 1, 0);
    provoke(Condition::AuditDeliveryGap, "audit_delivery_gaps_total", 1, 0);
    provoke(Condition::AuditTreeRestarted, "audit_trees_restarted_total", 1, 0);
}

#[test]
fn a_clock_offset_counts_when_later_readings_confirm_it() {
    let (mut trends, start) = (Trends::default(), Instant::now());
    for (second, offset, expected) in [
        (0, 3, false),
        (1, 3, false),
        (15, 0, false),
        (30, 3, false),
        (45, 3, true),
        (46, 0, false),
    ] {
        let metrics = format!("keystead_raft_clock_offset_seconds {offset}");
        trends.add(&metrics, start + Duration::from_secs(second), UnixMillis(0));
        let is_found = trends.findings().iter().any(|one| one.is(Condition::ClockOffset));
        assert_eq!(is_found, expected, "second {second}");
    }
}
