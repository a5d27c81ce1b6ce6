//! Compares the items per second in batches of Encrypt with single gRPC calls.

use anyhow::{Result, ensure};
use bytes::Bytes;
use prost::Message;

use super::CheckReport;
use super::bench::{EncryptCall, Options, measure_grpc_rate};
use super::rounds::Rounds;
use crate::node::{Mode, Node};

const BATCH_PATH: &str = "/keystead.kms.v1.BatchService/BatchEncrypt";
const ITEMS: u8 = 100;

/// `BatchEncryptRequest`, with the items already encoded.
#[derive(Clone, Message)]
struct BatchRequest {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    items: Vec<Bytes>,
}

#[derive(Message)]
struct BatchResponse {
    #[prost(message, repeated, tag = "1")]
    results: Vec<ItemResult>,
}

#[derive(Message)]
struct ItemResult {
    #[prost(message, optional, tag = "1")]
    response: Option<keystead_api::kms::EncryptResponse>,
}

pub async fn run(options: &Options) -> Result<CheckReport> {
    let node = Node::start(&options.common.binary, Mode::Ephemeral).await?;
    let encrypt = EncryptCall::prepare(node.target()).await?;
    let (target, single) = (node.target(), encrypt.grpc_message());
    let batch = BatchRequest { items: vec![single.encode_to_vec().into(); ITEMS.into()] };
    let check = |reply: BatchResponse| {
        let succeeded = reply.results.iter().filter(|result| result.response.is_some()).count();
        ensure!(succeeded == usize::from(ITEMS), "only {succeeded} items succeeded");
        Ok(())
    };
    let rounds =
        Rounds::measure(options.rounds, 2, async |at| match at {
            0 => encrypt.measure_grpc_rate(target.address, options).await,
            _ => Ok(measure_grpc_rate(target, BATCH_PATH, &batch, check, options).await?
                * f64::from(ITEMS)),
        })
        .await?;
    let summary =
        format!("{:.0} items/s, {:.1} times single calls", rounds.median(1), rounds.ratio(1, 0));
    Ok(CheckReport { summary, violations: Vec::new() })
}
