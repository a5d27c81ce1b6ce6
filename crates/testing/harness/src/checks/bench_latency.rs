//! Measures the latency of Encrypt on a production node at several loads, with `keystead bench`.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::CheckReport;
use super::bench::Options;
use super::rounds::median;
use crate::node::{NO_QUOTAS, Node, REGION};

/// The loads, as shares of the greatest rate.
const LOADS: [f64; 5] = [0.1, 0.3, 0.5, 0.7, 0.85];

pub async fn run(options: &Options) -> Result<CheckReport> {
    let node = Node::start_with_config(&options.common.binary, NO_QUOTAS).await?;
    let at_most = measure(&node, None, options)?;
    let mut points = Vec::new();
    for share in LOADS {
        points.push(measure(&node, Some((at_most[0] * share / 100.0).ceil() * 100.0), options)?);
    }
    let point = |[rate, p50, p99]: &[f64; 3]| format!("{rate:.0}/s: {p50:.1} and {p99:.1} ms");
    let summary = Vec::from_iter(points.iter().chain([&at_most]).map(point)).join(", ");
    Ok(CheckReport { summary, violations: Vec::new() })
}

/// Returns the medians of the calls per second, of the p50 and of the p99.
fn measure(node: &Node, rate: Option<f64>, options: &Options) -> Result<[f64; 3]> {
    let (target, mut rounds) = (node.target(), Vec::new());
    for _ in 0..options.rounds {
        let output = Command::new(&options.common.binary)
            .args([
                "bench",
                "--output",
                "json",
                &format!("--endpoint-url=http://{}", target.address),
            ])
            .arg(format!("--connections={}", options.connections))
            .arg(format!("--seconds={}", options.seconds))
            .args(rate.map(|rate| format!("--rate={rate}")))
            .env_clear()
            .env("AWS_ACCESS_KEY_ID", &target.access_key_id)
            .env("AWS_SECRET_ACCESS_KEY", &target.secret_access_key)
            .env("AWS_REGION", REGION)
            .output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let report: Value = serde_json::from_slice(&output.stdout)?;
        let figure = |path| report.pointer(path).and_then(Value::as_f64).context(path);
        let latencies = [figure("/LatencyMilliseconds/p50")?, figure("/LatencyMilliseconds/p99")?];
        rounds.push([figure("/PerSecond")?, latencies[0], latencies[1]]);
    }
    Ok([0, 1, 2].map(|at| median(rounds.iter().map(|round| round[at]))))
}
