//! Keeps the last hour of this process's main metrics, for the console.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;

use crate::buckets::BOUNDS;

const INTERVAL_MS: u64 = 14_000;
const KEPT_MS: u64 = 60 * 60 * 1000;

static HISTORY: Mutex<VecDeque<Sample>> = Mutex::new(VecDeque::new());

/// The metrics at one time. Counts are totals since the start.
#[derive(Debug, Clone, Default)]
pub struct Sample {
    pub time_ms: u64,
    pub requests: f64,
    pub errors: f64,
    /// For each of [`BOUNDS`], the requests that took no longer; then all of them.
    durations: [f64; BOUNDS.len() + 1],
    /// The available bytes and the size of each volume.
    pub disks: BTreeMap<String, (f64, f64)>,
    /// When the certificate of each file expires, in seconds since the epoch.
    pub certificates: BTreeMap<String, f64>,
}

/// Returns the samples, oldest first.
pub fn samples() -> Vec<Sample> {
    HISTORY.lock().iter().cloned().collect()
}

/// Takes a sample of metrics in Prometheus's text format, if the next one is due.
pub fn sample_if_due(time_ms: u64, render: impl FnOnce() -> String) {
    let mut history = HISTORY.lock();
    history.retain(|old| time_ms.checked_sub(old.time_ms).is_some_and(|age| age <= KEPT_MS));
    if history.back().is_none_or(|last| time_ms - last.time_ms >= INTERVAL_MS) {
        history.push_back(Sample::parse(time_ms, &render()));
    }
}

impl Sample {
    fn parse(time_ms: u64, text: &str) -> Self {
        let mut sample = Self { time_ms, ..Self::default() };
        for line in text.lines() {
            let Some((name, rest)) = line.split_once('{') else { continue };
            let Some((labels, value)) = rest.rsplit_once("} ") else { continue };
            let Ok(value) = value.parse::<f64>() else { continue };
            let label = |name| {
                let (_, rest) = labels.split_once(&format!("{name}=\"")).unwrap_or_default();
                rest.split('"').next().unwrap_or_default().to_owned()
            };
            match name {
                "keystead_requests_total" => {
                    sample.requests += value;
                    sample.errors += if label("code") == "none" { 0.0 } else { value };
                }
                "keystead_request_duration_seconds_bucket" => {
                    let bound = label("le").parse().unwrap_or(f64::INFINITY);
                    sample.durations[BOUNDS.partition_point(|known| *known < bound)] += value;
                }
                "keystead_disk_available_bytes" => {
                    sample.disks.entry(label("volume")).or_default().0 = value;
                }
                "keystead_disk_size_bytes" => {
                    sample.disks.entry(label("volume")).or_default().1 = value;
                }
                "keystead_certificate_expiry_timestamp_seconds" => {
                    sample.certificates.insert(label("file"), value);
                }
                _ => {}
            }
        }
        sample
    }

    /// Returns the bound below which 99 % of the requests since `earlier` were answered.
    pub fn p99_since(&self, earlier: &Self) -> Option<f64> {
        let count = |bucket: usize| self.durations[bucket] - earlier.durations[bucket];
        let all = count(BOUNDS.len());
        let bucket = (0..BOUNDS.len()).find(|bucket| count(*bucket) >= 0.99 * all);
        (all > 0.0).then(|| BOUNDS[bucket.unwrap_or(BOUNDS.len() - 1)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_sums_the_operations() {
        let mut text = r#"keystead_requests_total{operation="Encrypt",code="none"} 90
keystead_requests_total{operation="Decrypt",code="DisabledException"} 10
keystead_disk_size_bytes{volume="data"} 7
"#
        .to_owned();
        for bound in BOUNDS.into_iter().chain([f64::INFINITY]) {
            let count = if bound < 0.05 { 98 } else { 100 };
            let name = "keystead_request_duration_seconds_bucket";
            text += &format!("{name}{{operation=\"Encrypt\",le=\"{bound}\"}} {count}\n");
        }
        let sample = Sample::parse(0, &text);
        assert_eq!((sample.requests, sample.errors, sample.disks["data"].1), (100.0, 10.0, 7.0));
        assert_eq!(sample.p99_since(&Sample::default()), Some(0.05));
        assert_eq!(sample.p99_since(&sample), None);
    }
}
