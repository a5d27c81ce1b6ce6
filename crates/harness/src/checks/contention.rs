//! Compares how fast several concurrent callers change one key with how fast a single caller does.

use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Args;
use serde_json::json;

use super::bench::median;
use super::{CheckReport, CommonArgs, run_workers};
use crate::client::{Client, Target};
use crate::node::{Mode, Node};

/// Arguments of `contention`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of concurrent callers.
    #[arg(long, default_value_t = 6)]
    callers: usize,
    /// Number of rounds. Each round measures one caller, then all callers.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 2)]
    seconds: u64,
    /// Minimum ratio of the total mutation rate of all callers to that of a single caller.
    #[arg(long, default_value_t = 1.0)]
    least: f64,
}

/// Tags one key repeatedly. Each round measures the rate of one caller, then that of all callers.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let node = Node::start(&options.common.binary, Mode::Server).await?;
    let key = Client::new(node.target().clone()).create_key(&json!({})).await?;
    let lasts = Duration::from_secs(options.seconds);
    let mut rounds = Vec::new();
    for _ in 0..options.rounds {
        let alone = mutation_rate(node.target(), &key, 1, lasts).await?;
        rounds.push((alone, mutation_rate(node.target(), &key, options.callers, lasts).await?));
    }
    let ratio = median(rounds.iter().map(|(alone, together)| together / alone));
    let summary = format!(
        "changes of one key per second, medians of {} rounds: {:.0} by one caller, {:.0} by {} \
         together (ratio {ratio:.2})",
        options.rounds,
        median(rounds.iter().map(|(alone, _)| *alone)),
        median(rounds.iter().map(|(_, together)| *together)),
        options.callers,
    );
    let mut outcome = CheckReport { summary, violations: Vec::new() };
    outcome.require(ratio >= options.least, || format!("the ratio is below {}", options.least));
    Ok(outcome)
}

/// Returns the total mutations per second of `callers` concurrent clients, one call at a time each.
async fn mutation_rate(target: &Target, key: &str, callers: usize, lasts: Duration) -> Result<f64> {
    let until = Instant::now() + lasts;
    let caller = |caller: usize| {
        let (mut client, key) = (Client::new(target.clone()), key.to_owned());
        async move {
            let mut made = 0_u32;
            while Instant::now() < until {
                let tags = json!([{ "TagKey": caller.to_string(), "TagValue": made.to_string() }]);
                client.call_ok("TagResource", &json!({ "KeyId": key, "Tags": tags })).await?;
                made += 1;
            }
            Ok(made)
        }
    };
    let made: u32 = run_workers(callers, caller).await?.into_iter().sum();
    Ok(f64::from(made) / lasts.as_secs_f64())
}
