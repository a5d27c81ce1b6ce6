//! Measures memory per key: compares a node's resident memory with few keys and with many keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use serde_json::json;

use super::{CheckReport, CommonArgs, run_workers};
use crate::client::{Client, Target};
use crate::node::{Mode, Node};

const CONNECTIONS: usize = 32;
/// The number of requests before a measurement, to bring caches and buffers to a steady state.
const WARM_UP_REQUESTS: usize = 2000;
/// A node stores command results to answer retries. Each command removes this many expired results.
const RESULTS_EXPIRED_PER_COMMAND: usize = 64;

/// Arguments of `memory`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of keys at the first measurement.
    #[arg(long, default_value_t = 10_000)]
    from: usize,
    /// Number of keys at the second measurement.
    #[arg(long, default_value_t = 100_000)]
    to: usize,
    /// Maximum memory per key, in bytes, after a restart of the node.
    #[arg(long, default_value_t = 2048)]
    most: u64,
    /// Seconds to wait before each measurement. Results kept for retries expire after 600.
    #[arg(long, default_value_t = 0)]
    settle: u64,
}

/// Creates keys and measures memory before and after a restart of the node.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let mut node = Node::start(&options.common.binary, Mode::Server).await?;
    create_keys(node.target(), options.from).await?;
    let few = MemoryUsage::measure(&mut node, options, options.from).await?;
    create_keys(node.target(), options.to - options.from).await?;
    let many = MemoryUsage::measure(&mut node, options, options.to).await?;

    let keys = (options.to - options.from) as u64;
    let slope = |few: u64, many: u64| many.saturating_sub(few) / keys;
    let (after_restart, before_restart) = (
        slope(few.after_restart, many.after_restart),
        slope(few.after_restart, many.before_restart),
    );
    let summary = format!(
        "{after_restart} bytes per key in a node started with its keys, {before_restart} in the node that made \
         them; results for retries {}; {} keys: {} MiB, {} keys: {} MiB, after making them {} MiB",
        if options.settle > 600 { "forgotten" } else { "included" },
        options.from,
        few.after_restart >> 20,
        options.to,
        many.after_restart >> 20,
        many.before_restart >> 20,
    );
    let mut outcome = CheckReport { summary, violations: Vec::new() };
    outcome.require(after_restart <= options.most, || format!("more than {} bytes", options.most));
    Ok(outcome)
}

/// Resident memory in bytes.
struct MemoryUsage {
    before_restart: u64,
    after_restart: u64,
}

impl MemoryUsage {
    async fn measure(node: &mut Node, options: &Options, keys: usize) -> Result<Self> {
        if options.settle > 0 {
            tokio::time::sleep(Duration::from_secs(options.settle)).await;
            expire_results(node.target(), keys).await?;
        }
        let before_restart = node.resident_bytes()?;
        node.restart().await?;
        warm_up(node.target()).await?;
        Ok(Self { before_restart, after_restart: node.resident_bytes()? })
    }
}

async fn create_keys(target: &Target, count: usize) -> Result<()> {
    let left = Arc::new(AtomicUsize::new(count));
    let worker = |_| {
        let (mut client, left) = (Client::new(target.clone()), left.clone());
        async move {
            let take = |left: usize| left.checked_sub(1);
            while left.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
                client.call_ok("CreateKey", &json!({})).await?;
            }
            Ok(())
        }
    };
    run_workers(CONNECTIONS, worker).await.map(drop)
}

/// Sends enough mutations to make the node remove the expired results of all CreateKey calls.
async fn expire_results(target: &Target, keys: usize) -> Result<()> {
    let mut client = Client::new(target.clone());
    let key = any_key(&mut client).await?;
    for _ in 0..keys.div_ceil(RESULTS_EXPIRED_PER_COMMAND) {
        client.call_ok("UpdateKeyDescription", &json!({ "KeyId": key, "Description": "" })).await?;
    }
    Ok(())
}

async fn warm_up(target: &Target) -> Result<()> {
    let mut client = Client::new(target.clone());
    let key = any_key(&mut client).await?;
    for _ in 0..WARM_UP_REQUESTS {
        client.call_ok("Encrypt", &json!({ "KeyId": key, "Plaintext": "AAAA" })).await?;
    }
    Ok(())
}

async fn any_key(client: &mut Client) -> Result<String> {
    let output = client.call_ok("ListKeys", &json!({ "Limit": 1 })).await?;
    let key = output["Keys"][0]["KeyId"].as_str().context("there is no key")?;
    Ok(key.to_owned())
}
