//! Checks that memory use levels off on each node under a long load that does not grow the state.

use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use keystead_api::Wire;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, Interval, interval};

use super::{CheckReport, CommonArgs};
use crate::client::{Client, Target};
use crate::cluster::{Cluster, NODES};
use crate::node::ACCOUNT;

const CALLER_COUNT: u32 = 12;
/// The run is split into this many periods. Memory use varies with flushes and snapshots, so the
/// check compares the peaks of the periods.
const PERIOD_COUNT: usize = 6;
/// A caller opens a new connection after this many calls of `run_round`.
const ROUNDS_PER_CONNECTION: usize = 10;

/// Arguments of `soak`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Duration in minutes. Must be well above ten, the time for which retry results are kept.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    minutes: u64,
    /// Calls per second, of which a quarter are mutations.
    #[arg(long, default_value_t = 330, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Maximum ratio of a node's peak memory in the last third of the run to its earlier peak.
    #[arg(long, default_value_t = 1.1)]
    most: f64,
}

/// Runs the load, and samples the resident memory of each node every second.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let folder = tempfile::Builder::new().prefix("keystead-soak-").tempdir()?;
    let cluster = Cluster::form(&options.common.binary, folder.path()).await?;
    let seconds = options.minutes * 60;
    let end = Instant::now() + Duration::from_secs(seconds);
    let mut callers = JoinSet::new();
    for node in (0..NODES).cycle().take(CALLER_COUNT as usize) {
        let ticker = interval(Duration::from_secs(CALLER_COUNT.into()) / options.rate);
        callers.spawn(call_until(end, cluster.target(node, Wire::AwsJson), ticker));
    }
    let (mut peaks, mut calls) = ([[0; PERIOD_COUNT]; NODES], 0);
    let mut each_second = interval(Duration::from_secs(1));
    for second in 0..seconds {
        each_second.tick().await;
        if let Some(ended) = callers.try_join_next() {
            calls += ended??;
        }
        let period = usize::try_from(second * PERIOD_COUNT as u64 / seconds)?;
        for (node, peaks) in peaks.iter_mut().enumerate() {
            peaks[period] = peaks[period].max(cluster.resident_bytes(node)? >> 20);
        }
    }
    calls += callers.join_all().await.into_iter().sum::<Result<u64>>()?;

    let ratio = peaks.iter().map(growth_ratio).fold(0.0, f64::max);
    let shown = peaks.map(|peaks| peaks.map(|peak| peak.to_string()).join(", ")).join("; ");
    let summary = format!(
        "{calls} calls in {} minutes; peak MiB of each node in {PERIOD_COUNT} periods: {shown} (greatest \
         ratio of the last third to the time before {ratio:.2})",
        options.minutes
    );
    let mut outcome = CheckReport { summary, violations: Vec::new() };
    outcome.require(ratio <= options.most, || format!("the ratio is above {}", options.most));
    Ok(outcome)
}

fn growth_ratio(peaks: &[u64; PERIOD_COUNT]) -> f64 {
    let (before, last) = peaks.split_at(PERIOD_COUNT * 2 / 3);
    let peak = |peaks: &[u64]| peaks.iter().copied().max().unwrap_or_default() as f64;
    peak(last) / peak(before)
}

/// Creates a key, then uses and changes it until `end`. Returns the number of calls.
async fn call_until(end: Instant, target: Target, ticker: Interval) -> Result<u64> {
    let mut caller = PacedClient { client: Client::new(target.clone()), ticker, calls: 0 };
    let created = caller.call("CreateKey", json!({})).await?;
    let key = created["KeyMetadata"]["KeyId"].as_str().context("a key without id")?;
    while Instant::now() < end {
        caller.client = Client::new(target.clone());
        for _ in 0..ROUNDS_PER_CONNECTION {
            caller.run_round(key).await?;
        }
    }
    Ok(caller.calls)
}

struct PacedClient {
    client: Client,
    ticker: Interval,
    calls: u64,
}

impl PacedClient {
    /// Aliases and encryption contexts are new in each round, to expose any unbounded cache.
    async fn run_round(&mut self, key: &str) -> Result<()> {
        let name = format!("{key}-{}", self.calls);
        let (alias, context) = (format!("alias/{name}"), json!({ "round": name }));
        self.call("CreateAlias", json!({ "AliasName": alias, "TargetKeyId": key })).await?;
        let grantee = format!("arn:aws:iam::{ACCOUNT}:root");
        let grant = json!({ "KeyId": key, "GranteePrincipal": grantee, "Operations": ["Decrypt"] });
        let grant = self.call("CreateGrant", grant).await?;
        let tags = json!([{ "TagKey": "round", "TagValue": name }]);
        self.call("TagResource", json!({ "KeyId": key, "Tags": tags })).await?;
        for _ in 0..3 {
            let input =
                json!({ "KeyId": alias, "Plaintext": "AAAA", "EncryptionContext": context });
            let blob = self.call("Encrypt", input).await?["CiphertextBlob"].take();
            let input = json!({ "CiphertextBlob": blob, "EncryptionContext": context });
            self.call("Decrypt", input).await?;
            self.call("GenerateDataKey", json!({ "KeyId": key, "KeySpec": "AES_256" })).await?;
            self.call("DescribeKey", json!({ "KeyId": alias })).await?;
            self.call("ListGrants", json!({ "KeyId": key })).await?;
        }
        self.call("RevokeGrant", json!({ "KeyId": key, "GrantId": grant["GrantId"] })).await?;
        self.call("DeleteAlias", json!({ "AliasName": alias })).await.map(drop)
    }

    async fn call(&mut self, operation: &str, input: Value) -> Result<Value> {
        self.ticker.tick().await;
        self.calls += 1;
        self.client.call_ok(operation, &input).await
    }
}
