//! Finds the conditions that show in a node's own metrics, so that a site needs no Prometheus for them.

mod reading;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use keystead_types::UnixMillis;

use self::reading::Reading;
use crate::finding::Finding;
use crate::list::Condition;

const MINUTE: Duration = Duration::from_secs(60);
const KEPT_MINUTES: usize = 15;
/// A process that has stalled makes a clock look wrong for a shorter time than this.
const LASTING_OFFSET: Duration = Duration::from_secs(10);
/// A volume with so much room is not low, however large it is.
const AMPLE_BYTES: f64 = 5e9;
const INTERNAL_ERRORS: [&str; 3] = ["KMSInternalException", "InternalFailure", "ServiceFailure"];
/// Counters of incidents, with their labels. Their conditions last for a day.
const INCIDENTS: &[(&str, &str, Condition)] = &[
    ("audit_dropped_total", "size", Condition::AuditRecordsDropped),
    ("audit_dropped_total", "space", Condition::AuditRecordsDropped),
    ("audit_delivery_gaps_total", "", Condition::AuditDeliveryGap),
    ("audit_trees_restarted_total", "", Condition::AuditTreeRestarted),
];

/// The metrics of the last quarter of an hour.
#[derive(Default)]
pub struct Trends {
    latest: Reading,
    /// One reading for each minute, the newest first.
    minutes: VecDeque<(Instant, Reading)>,
    incidents: BTreeMap<Condition, UnixMillis>,
    /// The first and the last of the current readings in a row that show a wrong clock.
    clock_offset: Option<(Instant, Instant)>,
}

impl Trends {
    /// Takes the current metrics, in Prometheus's text format.
    pub fn add(&mut self, metrics: &str, at: Instant, now: UnixMillis) {
        let reading = Reading::parse(metrics);
        self.incidents.retain(|_, last| now.0.abs_diff(last.0) < UnixMillis::DAY_MS);
        for &(counter, label, condition) in INCIDENTS {
            if reading.value(counter, label) > self.latest.value(counter, label) {
                self.incidents.insert(condition, now);
            }
        }
        if self.minutes.front().is_none_or(|(last, _)| at >= *last + MINUTE) {
            self.minutes.truncate(KEPT_MINUTES);
            self.minutes.push_front((at, reading.clone()));
        }
        let first = self.clock_offset.map_or(at, |(first, _)| first);
        let is_off = reading.total("raft_clock_offset_seconds") > 2.0;
        self.clock_offset = is_off.then_some((first, at));
        self.latest = reading;
    }

    /// Whether the node has counted its automatic seals, and can use none.
    pub fn lacks_automatic_seal(&self) -> bool {
        self.latest.find("automatic_seals").is_some_and(|usable| usable < 1.0)
    }

    pub fn findings(&self) -> Vec<Finding> {
        let latest = &self.latest;
        let room = latest.value("disk_available_bytes", "data");
        let wanted_room = AMPLE_BYTES.min(0.15 * latest.value("disk_size_bytes", "data"));
        let elections = self.count(15, |old, new| new.total("raft_term") > old.total("raft_term"));
        let is_clock_off =
            self.clock_offset.is_some_and(|(first, last)| last >= first + LASTING_OFFSET);
        let all = [
            (Condition::FrequentElections, elections > 5),
            (Condition::InternalErrors, self.count(5, has_internal_errors) == 5),
            (Condition::SlowDisk, self.count(10, has_slow_syncs) == 10),
            (Condition::DiskLow, room < wanted_room),
            (Condition::ClockOffset, is_clock_off),
            (Condition::AuditDamaged, latest.total("audit_damaged") > 0.0),
            (Condition::AuditChangesWait, self.lasts(10, has_waiting_changes)),
            (Condition::BackupOld, self.lasts(15, lacks_recent_backup)),
            (Condition::ErasureLate, self.lasts(5, is_erasure_late)),
        ];
        let holding = all.into_iter().filter(|(_, holds)| *holds);
        let mut found = Vec::from_iter(holding.map(|(condition, _)| Finding::of(condition)));
        for (condition, last) in &self.incidents {
            found.push(Finding::of(*condition).with_detail(format!("The node saw it at {last}.")));
        }
        found.extend(self.findings_with_subjects());
        found
    }

    fn findings_with_subjects(&self) -> Vec<Finding> {
        let mut found = Vec::new();
        for reason in self.latest.labels("throttled_total") {
            let throttled = |reading: &Reading| reading.value("throttled_total", reason);
            if self.count(15, |old, new| throttled(new) - throttled(old) > 60.0) == 15 {
                found.push(Finding::of(Condition::Throttling).with_subject(reason));
            }
        }
        for place in self.latest.labels("backup_copied_age_seconds") {
            if self.lasts(15, |it| is_old(it, it.value("backup_copied_age_seconds", place))) {
                found.push(Finding::of(Condition::BackupCopyOld).with_subject(place));
            }
        }
        for peer in self.latest.labels("region_unreachable_seconds") {
            if self.latest.value("region_unreachable_seconds", peer) > 60.0 {
                found.push(Finding::of(Condition::RegionUnreachable).with_subject(peer));
            } else if self.lasts(5, |it| it.value("region_lag_seconds", peer) > 300.0) {
                found.push(Finding::of(Condition::RegionLags).with_subject(peer));
            }
        }
        found
    }

    /// Counts those of the last minutes for whose first and last reading something holds.
    fn count(&self, minutes: usize, holds: impl Fn(&Reading, &Reading) -> bool) -> usize {
        let spans = self.minutes.iter().skip(1).zip(&self.minutes).take(minutes);
        spans.filter(|(old, new)| holds(&old.1, &new.1)).count()
    }

    /// Whether something holds now, and has held for so many minutes.
    fn lasts(&self, minutes: usize, holds: impl Fn(&Reading) -> bool) -> bool {
        holds(&self.latest) && self.count(minutes, |old, new| holds(old) && holds(new)) == minutes
    }
}

fn has_internal_errors(old: &Reading, new: &Reading) -> bool {
    let name = "requests_total";
    let failed = INTERNAL_ERRORS.iter().map(|code| new.value(name, code) - old.value(name, code));
    failed.sum::<f64>() > 0.01 * (new.total(name) - old.total(name))
}

fn has_slow_syncs(old: &Reading, new: &Reading) -> bool {
    let name = "raft_sync_duration_seconds_bucket";
    let within = |bound: &str| new.value(name, bound) - old.value(name, bound);
    within("0.1") < 0.99 * within("+Inf")
}

fn has_waiting_changes(reading: &Reading) -> bool {
    reading.total("audit_waiting_changes") > 10_000.0
}

fn is_erasure_late(reading: &Reading) -> bool {
    reading.total("erasure_pending_seconds") > reading.total("erasure_limit_seconds")
}

fn lacks_recent_backup(reading: &Reading) -> bool {
    is_old(reading, reading.find("backup_restored_age_seconds").unwrap_or(f64::INFINITY))
}

/// A drill, and a node without backups, have no interval.
fn is_old(reading: &Reading, backup_age: f64) -> bool {
    reading.find("backup_interval_seconds").is_some_and(|interval| backup_age > 2.0 * interval)
}
