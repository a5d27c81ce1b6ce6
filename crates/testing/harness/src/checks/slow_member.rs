//! Measures Encrypt latency through two nodes of a cluster while the third is paused.

use anyhow::Result;
use clap::Args;
use keystead_api::Wire;

use super::paced_load::PacedLoad;
use super::{CheckReport, CommonArgs};
use crate::cluster::{Cluster, NODES};

/// Arguments of `slow-member`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Encrypt calls per second, started whether or not earlier calls have finished.
    #[arg(long, default_value_t = 200)]
    rate: u32,
    /// How long the third member is paused, in seconds.
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// How long to measure with all three members, before and after the pause, in seconds.
    #[arg(long, default_value_t = 60)]
    healthy: u64,
    /// Maximum ratio of the p99 latency during the pause to that with all three members.
    #[arg(long, default_value_t = 1.2)]
    most: f64,
}

/// Measures Encrypt with three members, with two, and with three again.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let folder = tempfile::Builder::new().prefix("keystead-member-").tempdir()?;
    let mut cluster = Cluster::form(&options.common.binary, folder.path()).await?;
    let leader = cluster.wait_for_leader(std::time::Duration::from_secs(60)).await?.leader;
    let stopped = (0..NODES).find(|number| *number != leader).unwrap_or_default();
    let others = (0..NODES).filter(|number| *number != stopped);
    let targets: Vec<_> = others.map(|number| cluster.target(number, Wire::AwsJson)).collect();
    let load = PacedLoad::prepare(&targets, options.rate).await?;
    // Warm up: open the connections and fill the caches.
    load.measure(5).await?;
    let before = load.measure(options.healthy).await?;
    cluster.pause(stopped)?;
    let without = load.measure(options.seconds).await?;
    cluster.heal()?;
    let after = load.measure(options.healthy).await?;
    let healthy = f64::midpoint(before.p99_ms, after.p99_ms);
    let ratio = without.p99_ms / healthy;
    let summary = format!(
        "Encrypt at {}/s through two nodes, p50/p99: {:.2}/{:.2} ms with three members, {:.2}/{:.2} \
         ms while the third was stopped for {} s, {:.2}/{:.2} ms afterwards (ratio of the p99 \
         {ratio:.2})",
        options.rate,
        before.p50_ms,
        before.p99_ms,
        without.p50_ms,
        without.p99_ms,
        options.seconds,
        after.p50_ms,
        after.p99_ms,
    );
    let mut outcome = CheckReport { summary, violations: Vec::new() };
    outcome.require(ratio <= options.most, || format!("the ratio is above {}", options.most));
    Ok(outcome)
}
