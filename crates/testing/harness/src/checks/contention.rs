//! Compares how fast several concurrent callers change one key with how fast a single caller does.

use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Args;
use serde_json::json;

use super::rounds::Rounds;
use super::{CheckReport, bench, run_workers};
use crate::client::{Client, Target};
use crate::node::{Mode, Node};

/// Arguments of `contention`.
#[derive(Debug, Args)]
#[group(skip)]
pub struct Options {
    #[command(flatten)]
    load: bench::Options,
    /// Number of concurrent callers.
    #[arg(long, default_value_t = 6)]
    callers: usize,
    /// Minimum ratio of the total mutation rate of all callers to that of a single caller.
    #[arg(long, default_value_t = 1.0)]
    least: f64,
}

/// Tags one key repeatedly. Each round measures the rate of one caller, then that of all callers.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let (load, mut nodes) = (&options.load, Vec::new());
    for program in load.programs() {
        let node = Node::start(program, Mode::Server).await?;
        nodes.push((Client::new(node.target().clone()).create_key(&json!({})).await?, node));
    }
    let rounds = Rounds::measure(load.rounds, 2 * nodes.len(), async |at| {
        let ((key, node), callers) = (&nodes[at / 2], [1, options.callers][at % 2]);
        mutation_rate(node.target(), key, callers, Duration::from_secs(load.seconds)).await
    })
    .await?;
    let summary = load.with_release(|program| {
        let (one, all) = (2 * program, 2 * program + 1);
        format!("{:.0}/s, {:.1} times one connection", rounds.median(all), rounds.ratio(all, one))
    });
    let ratio = rounds.ratio(1, 0);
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
