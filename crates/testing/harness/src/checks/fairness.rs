//! Measures one account's Encrypt latency while another account far exceeds its request quota.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::rounds::median;
use super::{CheckReport, CommonArgs};
use crate::client::{Client, Target};
use crate::node::Node;

/// The number of connections per account. The account's requests are spread evenly over them.
const CONNECTIONS: u32 = 16;
const ROUNDS: usize = 3;
/// The account that exceeds its quota.
const GREEDY_ACCOUNT: &str = "444455556666";

/// Arguments of `fairness`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// The greedy account's quota, in requests per second.
    #[arg(long, default_value_t = 50)]
    quota: u32,
    /// The greedy account's request rate, as a multiple of its quota.
    #[arg(long, default_value_t = 20)]
    times: u32,
    /// Requests per second of the measured account.
    #[arg(long, default_value_t = 200)]
    rate: u32,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 5)]
    seconds: u32,
    /// Maximum ratio of the p99 latency with the greedy account's load to that without it.
    #[arg(long, default_value_t = 1.5)]
    most: f64,
}

/// Measures Encrypt with and without the greedy account's load, in turn.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let (quota, asked) = (options.quota, options.quota * options.times);
    let extra_config =
        format!("[[request_quota]]\naccount = {GREEDY_ACCOUNT:?}\nsymmetric = {quota}\n");
    let node = Node::start_with_config(&options.common.binary, &extra_config).await?;
    let modest = FixedRateLoad::prepare(node.target(), options.rate, options.seconds).await?;
    let greedy =
        FixedRateLoad::prepare(&node.create_account(GREEDY_ACCOUNT)?, asked, options.seconds)
            .await?;
    modest.run().await?;
    let (mut alone, mut beside) = (Vec::new(), Vec::new());
    let (mut succeeded, mut throttled) = (0, 0);
    for _ in 0..ROUNDS {
        alone.push(modest.run().await?.p99_ms);
        let (measured, greedy_stats) = tokio::try_join!(modest.run(), greedy.run())?;
        beside.push(measured.p99_ms);
        (succeeded, throttled) =
            (succeeded + greedy_stats.succeeded, throttled + greedy_stats.throttled);
        if measured.throttled > 0 {
            bail!("{} requests of the modest account were refused", measured.throttled);
        }
    }
    let middle = |of: &[f64]| median(of.iter().copied());
    let ratio = middle(&beside) / middle(&alone);
    let summary = format!(
        "Encrypt at {}/s, medians of {ROUNDS} rounds: p99 {:.2} ms alone, {:.2} ms while another \
         account asked {asked}/s with a quota of {quota}/s (ratio {ratio:.2}); of its requests \
         {succeeded} done, {throttled} refused",
        options.rate,
        middle(&alone),
        middle(&beside),
    );
    let mut outcome = CheckReport { summary, violations: Vec::new() };
    let rounds = u64::try_from(ROUNDS)?;
    // Per round, allow the quota for each second, plus 1 s of burst and 2 s for a busy machine.
    let allowed = rounds * u64::from(quota) * u64::from(options.seconds + 3);
    outcome.require(succeeded <= allowed && throttled > 0, || "the quota did not hold".into());
    outcome.require(ratio <= options.most, || format!("the ratio is above {}", options.most));
    Ok(outcome)
}

/// A load of `Encrypt` calls at a fixed rate, spread evenly over several connections.
pub(super) struct FixedRateLoad {
    target: Target,
    input: Value,
    rate: u32,
    seconds: u32,
}

pub(super) struct LoadStats {
    pub(super) p99_ms: f64,
    succeeded: u64,
    throttled: u64,
}

impl FixedRateLoad {
    pub(super) async fn prepare(target: &Target, rate: u32, seconds: u32) -> Result<Self> {
        let key = Client::new(target.clone()).create_key(&json!({})).await?;
        let input = json!({ "KeyId": key, "Plaintext": "AAAA" });
        Ok(Self { target: target.clone(), input, rate, seconds })
    }

    pub(super) async fn run(&self) -> Result<LoadStats> {
        let throttled = Arc::new(AtomicU64::new(0));
        let period = Duration::from_secs(1) * CONNECTIONS / self.rate;
        let mut workers = JoinSet::new();
        for number in 0..CONNECTIONS {
            let (mut client, input) = (Client::new(self.target.clone()), self.input.clone());
            let (throttled, calls) = (throttled.clone(), self.rate * self.seconds / CONNECTIONS);
            let offset = period * number / CONNECTIONS;
            workers.spawn(async move {
                // The first call opens the connection.
                client.call("Encrypt", &input).await?;
                tokio::time::sleep(offset).await;
                let mut due = interval(period);
                due.set_missed_tick_behavior(MissedTickBehavior::Burst);
                let mut times = Vec::new();
                for _ in 0..calls {
                    // Measure from the scheduled time, to include delays from the previous call.
                    let due = due.tick().await;
                    match client.call("Encrypt", &input).await?.code().as_str() {
                        "OK" => times.push(due.elapsed().as_secs_f64() * 1000.0),
                        "ThrottlingException" => _ = throttled.fetch_add(1, Ordering::Relaxed),
                        code => bail!("Encrypt: {code}"),
                    }
                }
                Ok(times)
            });
        }
        let times: Result<Vec<_>> = workers.join_all().await.into_iter().collect();
        let mut times = times?.concat();
        times.sort_by(f64::total_cmp);
        let p99_ms = times.get(times.len() * 99 / 100).copied().unwrap_or(f64::NAN);
        Ok(LoadStats {
            p99_ms,
            succeeded: times.len() as u64,
            throttled: throttled.load(Ordering::Relaxed),
        })
    }
}
