//! Compares the Encrypt throughput of two programs, each a production node that writes its trail.

use anyhow::{Result, ensure};

use super::CheckReport;
use super::bench::{EncryptCall, Options, measure_http_rate};
use super::rounds::Rounds;
use crate::node::{Mode, Node};

pub async fn run(load: &Options) -> Result<CheckReport> {
    ensure!(load.released.is_some(), "--released is missing");
    let mut nodes = Vec::new();
    for program in load.programs() {
        let node = Node::start(program, Mode::Server).await?;
        nodes.push((EncryptCall::prepare(node.target()).await?, node));
    }
    let rounds = Rounds::measure(load.rounds, nodes.len(), async |at| {
        let (encrypt, node) = &nodes[at];
        measure_http_rate(node.target().address, &encrypt.request()?, load).await
    })
    .await?;
    let ratio = rounds.ratio(0, 1);
    let summary = format!("{:.0}/s, {ratio:.2} times the release", rounds.median(0));
    let mut report = CheckReport { summary, violations: Vec::new() };
    report.require(ratio >= 1.0, || "the program is slower than the release".to_owned());
    Ok(report)
}
