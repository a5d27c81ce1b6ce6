//! The values of a node's metrics at one time.

use std::collections::BTreeMap;

/// The metrics that a reading keeps, without `keystead_`, each with the label that tells its series
/// apart. Series that differ only in other labels are added up.
const KEPT: &[(&str, &str)] = &[
    ("audit_damaged", ""),
    ("audit_delivery_gaps_total", ""),
    ("audit_dropped_total", "reason"),
    ("audit_trees_restarted_total", ""),
    ("audit_waiting_changes", ""),
    ("automatic_seals", ""),
    ("backup_copied_age_seconds", "place"),
    ("backup_interval_seconds", ""),
    ("backup_restored_age_seconds", ""),
    ("disk_available_bytes", "volume"),
    ("disk_size_bytes", "volume"),
    ("erasure_limit_seconds", ""),
    ("erasure_pending_seconds", ""),
    ("raft_clock_offset_seconds", ""),
    ("raft_sync_duration_seconds_bucket", "le"),
    ("raft_term", ""),
    ("region_lag_seconds", "peer"),
    ("region_unreachable_seconds", "peer"),
    ("requests_total", "code"),
    ("throttled_total", "reason"),
];

#[derive(Clone, Default)]
pub(super) struct Reading(BTreeMap<&'static str, BTreeMap<String, f64>>);

impl Reading {
    /// Reads Prometheus's text format.
    pub(super) fn parse(text: &str) -> Self {
        let mut reading = Self::default();
        for (name, label, value) in text.lines().filter_map(parse_line) {
            *reading.0.entry(name).or_default().entry(label.to_owned()).or_default() += value;
        }
        reading
    }

    /// Returns the sum of a metric's series, if it has any.
    pub(super) fn find(&self, name: &str) -> Option<f64> {
        Some(self.0.get(name)?.values().sum())
    }

    pub(super) fn total(&self, name: &str) -> f64 {
        self.find(name).unwrap_or_default()
    }

    pub(super) fn value(&self, name: &str, label: &str) -> f64 {
        self.0.get(name).and_then(|series| series.get(label)).copied().unwrap_or_default()
    }

    pub(super) fn labels(&self, name: &str) -> Vec<&str> {
        self.0.get(name).into_iter().flat_map(BTreeMap::keys).map(String::as_str).collect()
    }
}

fn parse_line(line: &str) -> Option<(&'static str, &str, f64)> {
    let (name, rest) = line.strip_prefix("keystead_")?.split_once(['{', ' '])?;
    let &(name, key) = KEPT.iter().find(|(kept, _)| *kept == name)?;
    let label = match key {
        "" => "",
        _ => rest.split_once(&format!("{key}=\""))?.1.split('"').next()?,
    };
    Some((name, label, rest.rsplit(' ').next()?.parse().ok()?))
}
