//! Compares the Encrypt throughput of two programs, each a production node that writes its trail.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;

use super::CheckReport;
use super::bench::{self, EncryptCall, measure_http_rate, median};
use crate::node::{Mode, Node};

/// Arguments of `audit-cost`. `--least` is not used.
#[derive(Debug, Args)]
#[group(skip)]
pub struct Options {
    #[command(flatten)]
    load: bench::Options,
    /// The released program to compare with.
    #[arg(long, value_name = "FILE")]
    released: PathBuf,
}

pub async fn run(Options { load, released }: &Options) -> Result<CheckReport> {
    let mut nodes = Vec::new();
    for binary in [&load.common.binary, released] {
        let node = Node::start(binary, Mode::Server).await?;
        nodes.push((EncryptCall::prepare(node.target()).await?, node));
    }
    let mut rounds = Vec::new();
    for _ in 0..load.rounds {
        let mut rates = Vec::new();
        for (encrypt, node) in &nodes {
            rates.push(measure_http_rate(node.target().address, &encrypt.request()?, load).await?);
        }
        rounds.push(rates);
    }
    let [own, other] = [0, 1].map(|at| median(rounds.iter().map(|rates| rates[at])).round());
    let ratio = median(rounds.iter().map(|rates| rates[0] / rates[1]));
    let summary = format!(
        "Encrypt per second at {} connections, medians of {} rounds of {} s: {own}, the release {other} \
         (ratio {ratio:.2})",
        load.connections, load.rounds, load.seconds
    );
    let mut report = CheckReport { summary, violations: Vec::new() };
    report.require(ratio >= 1.0, || "the program is slower than the release".to_owned());
    Ok(report)
}
