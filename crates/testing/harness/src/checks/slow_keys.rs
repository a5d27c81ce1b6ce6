//! Measures how much continuous creation of slow keys, such as RSA 4096, delays Encrypt.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use clap::Args;
use serde_json::json;
use tokio::task::JoinSet;

use super::paced_load::{Latencies, PacedLoad};
use super::rounds::median;
use super::{CheckReport, CommonArgs};
use crate::client::{Client, Target};
use crate::node::{Mode, Node};

/// The number of callers that create keys: enough that one request is always waiting.
const CREATORS: usize = 2;

/// Arguments of `slow-keys`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Encrypt calls per second, started whether or not earlier calls have finished.
    #[arg(long, default_value_t = 500)]
    rate: u32,
    /// Number of rounds. Each round measures Encrypt without and with key creation.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 3)]
    seconds: u64,
    /// Key spec of the keys that are created during the measurement.
    #[arg(long, default_value = "RSA_4096")]
    spec: String,
    /// Maximum ratio of the p99 latency with key creation to that without it.
    #[arg(long, default_value_t = 2.0)]
    most: f64,
}

/// Measures Encrypt with and without concurrent key creation, in turn.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let node = Node::start(&options.common.binary, Mode::Ephemeral).await?;
    let load = PacedLoad::prepare(&[node.target().clone()], options.rate).await?;
    load.measure(options.seconds).await?;
    let (mut rounds, mut created) = (Vec::new(), 0);
    for _ in 0..options.rounds {
        let alone = load.measure(options.seconds).await?;
        let creators = KeyCreators::start(node.target(), &options.spec);
        rounds.push((alone, load.measure(options.seconds).await?));
        created += creators.finish().await?;
    }
    let middle = |of: fn(&(Latencies, Latencies)) -> f64| median(rounds.iter().map(of));
    let ratio = middle(|(alone, beside)| beside.p99_ms / alone.p99_ms);
    let summary = format!(
        "Encrypt at {}/s, medians of {} rounds of {} calls each: p50/p99 {:.2}/{:.2} ms alone, \
         {:.2}/{:.2} ms while {created} {} keys were created without a pause (ratio of the p99 \
         {ratio:.2})",
        options.rate,
        options.rounds,
        u64::from(options.rate) * options.seconds,
        middle(|(alone, _)| alone.p50_ms),
        middle(|(alone, _)| alone.p99_ms),
        middle(|(_, beside)| beside.p50_ms),
        middle(|(_, beside)| beside.p99_ms),
        options.spec,
    );
    let mut outcome = CheckReport { summary, violations: Vec::new() };
    outcome.require(created > 0, || "no key was created".into());
    outcome.require(ratio <= options.most, || format!("the ratio is above {}", options.most));
    Ok(outcome)
}

/// Callers that create keys back to back.
struct KeyCreators {
    tasks: JoinSet<Result<u64>>,
    stop: Arc<AtomicBool>,
}

impl KeyCreators {
    fn start(target: &Target, spec: &str) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let mut tasks = JoinSet::new();
        for _ in 0..CREATORS {
            let (mut client, stop) = (Client::new(target.clone()), Arc::clone(&stop));
            let input = json!({ "KeySpec": spec, "KeyUsage": "SIGN_VERIFY" });
            tasks.spawn(async move {
                let mut created = 0;
                while !stop.load(Ordering::Relaxed) {
                    client.call_ok("CreateKey", &input).await?;
                    created += 1;
                }
                Ok(created)
            });
        }
        Self { tasks, stop }
    }

    /// Stops the callers and returns the number of keys created.
    async fn finish(self) -> Result<u64> {
        self.stop.store(true, Ordering::Relaxed);
        let created: Result<Vec<u64>> = self.tasks.join_all().await.into_iter().collect();
        Ok(created?.into_iter().sum())
    }
}
