//! GetNodeHealth: the traffic, the disks and the certificates of this node.

use keystead_auth::json_service::Fault;
use keystead_review_api::{Disk, GetNodeHealth, NodeHealth, Traffic};
use keystead_telemetry::history;

use super::reviewer::Reviewer;

#[allow(clippy::unnecessary_wraps, reason = "all operations have this signature")]
pub(super) fn health(_: &mut Reviewer<'_>, _: &GetNodeHealth) -> Result<NodeHealth, Fault> {
    let samples = history::samples();
    let traffic = samples.iter().zip(samples.iter().skip(1)).map(|(earlier, sample)| {
        let seconds = (sample.time_ms - earlier.time_ms) as f64 / 1000.0;
        Traffic {
            end: sample.time_ms,
            requests_per_second: (sample.requests - earlier.requests) / seconds,
            errors_per_second: (sample.errors - earlier.errors) / seconds,
            p99_seconds: sample.p99_since(earlier),
        }
    });
    let latest = samples.last().cloned().unwrap_or_default();
    let disks = latest.disks.into_iter().map(|(volume, (available, size))| Disk {
        volume,
        available_bytes: available as u64,
        size_bytes: size as u64,
    });
    let certificates =
        latest.certificates.into_iter().map(|(file, seconds)| (file, seconds as u64 * 1000));
    Ok(NodeHealth {
        traffic: traffic.collect(),
        disks: disks.collect(),
        certificates: certificates.collect(),
    })
}
