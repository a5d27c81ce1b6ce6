//! Daily measurements of a node's disks, and the rates of growth that follow from them.

use std::path::Path;
use std::{fs, io};

use keystead_audit_store::DAY_SECONDS;
use serde::{Deserialize, Serialize};

const FILE_NAME: &str = "growth.json";
/// The short period shows a new trend soon, and the long one shows what grows only once a week.
const SHORT_DAYS: usize = 7;
const LONG_DAYS: usize = 28;
/// A rate leaves out this many of the fastest days, and of the slowest. One burst can touch two days.
const OUTLIERS: usize = 2;

/// Sizes in bytes, at a time in seconds.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Sample {
    pub time: u64,
    /// Everything on the trail's disk except records of requests.
    pub other_files: u64,
    pub undelivered_requests: u64,
    pub changes: u64,
    /// Everything on the disks of the data, the plain file and the backups, if those are other ones.
    pub other_disks: [u64; 3],
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Growth {
    /// Oldest first, and at least a day apart.
    samples: Vec<Sample>,
}

/// What happened between two samples.
struct Step {
    bytes: f64,
    days: f64,
}

impl Growth {
    /// If the file is missing or damaged, the measurements begin again. No drop depends on them.
    pub fn read(dir: &Path) -> Self {
        serde_json::from_slice(&fs::read(dir.join(FILE_NAME)).unwrap_or_default())
            .unwrap_or_default()
    }

    pub fn save(&self, dir: &Path) -> io::Result<()> {
        keystead_files::atomic::replace(&dir.join(FILE_NAME), &serde_json::to_vec(self)?)
    }

    /// Adds the sample if the last one is a day old. Returns whether it did.
    pub fn add_if_due(&mut self, sample: Sample) -> bool {
        // Samples from a clock that was ahead would hold up all later ones.
        self.samples.retain(|earlier| earlier.time <= sample.time);
        let is_due = self.samples.last().is_none_or(|last| sample.time - last.time >= DAY_SECONDS);
        if is_due {
            self.samples.drain(..self.samples.len().saturating_sub(LONG_DAYS));
            self.samples.push(sample);
        }
        is_due
    }

    /// Returns the lasting growth of one size. It is 0 for a size that shrinks.
    pub fn bytes_per_day(&self, size: impl Fn(&Sample) -> u64 + Copy) -> u64 {
        self.rate_over(SHORT_DAYS, size).max(self.rate_over(LONG_DAYS, size))
    }

    fn rate_over(&self, days: usize, size: impl Fn(&Sample) -> u64 + Copy) -> u64 {
        // Only whole weeks count, because load and the removal of files often follow the week.
        let days = days.min(self.samples.len().saturating_sub(1) / SHORT_DAYS * SHORT_DAYS);
        let mut steps = Vec::from_iter(self.samples.windows(2).rev().take(days).map(|pair| Step {
            bytes: size(&pair[1]) as f64 - size(&pair[0]) as f64,
            days: pair[1].time.saturating_sub(pair[0].time).max(1) as f64 / DAY_SECONDS as f64,
        }));
        if steps.is_empty() {
            return 0;
        }
        steps.sort_by(|one, other| (one.bytes / one.days).total_cmp(&(other.bytes / other.days)));
        let usual = mean_rate(&steps[OUTLIERS..steps.len() - OUTLIERS]);
        // Files that grow each day and are removed each week do not fill a disk.
        usual.min(mean_rate(&steps)) as u64
    }
}

fn mean_rate(steps: &[Step]) -> f64 {
    let bytes: f64 = steps.iter().map(|step| step.bytes).sum();
    let days: f64 = steps.iter().map(|step| step.days).sum();
    bytes / days
}
