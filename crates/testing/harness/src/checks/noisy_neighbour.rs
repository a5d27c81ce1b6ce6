//! Measures one account's Encrypt latency while a second account, the noisy neighbour, floods the
//! node. The neighbour has the default quotas, and sends five kinds of heavy load in turn.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};

use anyhow::{Context, Result, anyhow};
use clap::Args;
use serde_json::{Value, json};

use super::fairness::FixedRateLoad;
use super::rounds::median;
use super::{CheckReport, CommonArgs};
use crate::client::{Client, Target};
use crate::node::Node;

/// The account that sends the heavy loads.
const NOISY_ACCOUNT: &str = "444455556666";

/// Arguments of `neighbour`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Requests per second of the measured account.
    #[arg(long, default_value_t = 200)]
    rate: u32,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 4)]
    seconds: u32,
    /// Number of rounds for each kind of load.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Maximum ratio of the p99 latency with the neighbour's load to that without it.
    #[arg(long, default_value_t = 5.0)]
    most: f64,
}

struct HeavyLoad {
    name: &'static str,
    connections: usize,
    operation: &'static str,
    input: Value,
}

/// Returns the loads that are most expensive for a node.
fn heavy_loads(key: &str) -> [HeavyLoad; 5] {
    let tags: Vec<Value> = (0..20_000)
        .map(|number| json!({ "TagKey": format!("tag-{number}"), "TagValue": "value" }))
        .collect();
    let pair = json!({ "KeyId": key, "KeyPairSpec": "RSA_4096" });
    let text = "x".repeat(8192);
    [
        ("invalid", 8, "CreateKey", json!({ "Tags": tags })),
        ("slow", 16, "GenerateDataKeyPair", pair),
        ("many", 64, "Encrypt", json!({ "KeyId": key, "Plaintext": "AAAA" })),
        ("changes", 64, "UpdateKeyDescription", json!({ "KeyId": key, "Description": text })),
        (
            "denied",
            64,
            "DescribeKey",
            json!({ "KeyId": key.replace(NOISY_ACCOUNT, "000000000000") }),
        ),
    ]
    .map(|(name, connections, operation, input)| HeavyLoad {
        name,
        connections,
        operation,
        input,
    })
}

/// Measures Encrypt with and without each heavy load, in turn.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let (mut summaries, mut outcome) = (Vec::new(), CheckReport::default());
    for number in 0..5 {
        let (name, alone, beside, answered) =
            measure(&options.common.binary, options, number).await?;
        let ratio = beside / alone;
        summaries.push(format!(
            "{name}: p99 {alone:.1} ms alone, {beside:.1} ms beside {answered:.0}/s (ratio {ratio:.1})"
        ));
        outcome.require(ratio <= options.most, || {
            format!("beside {name} requests the ratio is {ratio:.1}, above {}", options.most)
        });
    }
    outcome.summary = format!("Encrypt at {}/s; {}", options.rate, summaries.join("; "));
    Ok(outcome)
}

/// Measures one heavy load. Returns the load's name, Encrypt's p99 latency without and with the
/// load, and the load's responses per second.
async fn measure(
    binary: &Path,
    options: &Options,
    number: usize,
) -> Result<(&'static str, f64, f64, f64)> {
    let node = Node::start_with_config(binary, "").await?;
    let modest = FixedRateLoad::prepare(node.target(), options.rate, options.seconds).await?;
    let greedy = node.create_account(NOISY_ACCOUNT)?;
    let created = Client::new(greedy.clone()).call_ok("CreateKey", &json!({})).await?;
    let key = created["KeyMetadata"]["Arn"].as_str().context("a key without ARN")?;
    let load = heavy_loads(key).into_iter().nth(number).context("there are five kinds")?;
    modest.run().await?;
    let (mut alone, mut beside, mut answered) = (Vec::new(), Vec::new(), 0);
    for _ in 0..options.rounds {
        alone.push(modest.run().await?.p99_ms);
        let (stop, count) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let pressing = flood(&greedy, &load, &stop, &count);
        let measured = modest.run().await;
        stop.store(true, Ordering::Relaxed);
        let pressed = tokio::task::spawn_blocking(|| pressing.join()).await?;
        pressed.map_err(|_| anyhow!("the greedy account's thread panicked"))??;
        beside.push(measured?.p99_ms);
        answered += count.load(Ordering::Relaxed);
    }
    let middle = |of: &[f64]| median(of.iter().copied());
    #[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
    let rate = answered as f64 / (options.rounds as f64 * f64::from(options.seconds));
    Ok((load.name, middle(&alone), middle(&beside), rate))
}

/// Sends the load on all its connections until `stop` is set. The sending threads run at the lowest
/// priority, so that they take no CPU time from the measured calls, as if on another machine.
fn flood(
    target: &Target,
    load: &HeavyLoad,
    stop: &Arc<AtomicBool>,
    count: &Arc<AtomicU64>,
) -> JoinHandle<Result<()>> {
    let workers: Vec<_> = (0..load.connections)
        .map(|_| {
            let (mut client, input) = (Client::new(target.clone()), load.input.clone());
            let (operation, stop, count) = (load.operation, stop.clone(), count.clone());
            async move {
                while !stop.load(Ordering::Relaxed) {
                    client.call(operation, &input).await?;
                    count.fetch_add(1, Ordering::Relaxed);
                }
                anyhow::Ok(())
            }
        })
        .collect();
    thread::spawn(|| {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        // Ignore a failure: it can only raise the measured ratio, so it cannot cause a false pass.
        runtime.on_thread_start(|| _ = rustix::process::setpriority_process(None, 19));
        let runtime = runtime.enable_all().build()?;
        let workers: Vec<_> = workers.into_iter().map(|worker| runtime.spawn(worker)).collect();
        workers.into_iter().try_for_each(|worker| runtime.block_on(worker)?)
    })
}
