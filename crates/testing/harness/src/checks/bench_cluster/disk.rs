//! Measures the sync latency of the disk.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::checks::rounds::median;

const BLOCK: [u8; 4096] = [7; 4096];

const MAX_SAMPLES: usize = 1000;
const MAX_DURATION: Duration = Duration::from_secs(5);

/// Returns the median time, in milliseconds, to append 4 KiB to a file in `folder` and call
/// `fdatasync`.
pub(super) fn median_sync_ms(folder: &Path) -> Result<f64> {
    let path = folder.join("fdatasync");
    let mut file = OpenOptions::new().create(true).append(true).open(&path)?;
    let start = Instant::now();
    let mut took = Vec::new();
    while took.len() < MAX_SAMPLES && start.elapsed() < MAX_DURATION {
        let start = Instant::now();
        file.write_all(&BLOCK)?;
        file.sync_data()?;
        took.push(start.elapsed().as_secs_f64() * 1000.0);
    }
    fs::remove_file(path)?;
    Ok(median(took.into_iter()))
}
