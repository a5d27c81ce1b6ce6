//! Checks that a call whose first response is lost takes effect once, however often it is retried.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use fastrand::Rng;
use http::{HeaderName, HeaderValue};
use serde_json::{Value, json};

use super::{CheckReport, CommonArgs, run_workers, worker_rng};
use crate::client::{Client, Target};
use crate::node::{Mode, Node};
use crate::proxy::ReplyDroppingProxy;

const CONNECTIONS: usize = 8;
const MAX_ATTEMPTS: usize = 5;
const PAGE_SIZE: u32 = 1000;

/// Arguments of `retries`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of CreateKey calls.
    #[arg(long, default_value_t = 1000)]
    calls: usize,
}

/// Creates keys through a proxy that drops each call's first response, and counts the keys.
///
/// # Errors
/// The node failed, or a call had no response in any of its attempts.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let node = Node::start(&options.common.binary, Mode::Server).await?;
    let proxy = ReplyDroppingProxy::start(node.target().address, "CreateKey").await?;
    let target = Target { address: proxy.address(), ..node.target().clone() };
    let left = Arc::new(AtomicUsize::new(options.calls));
    let seed = options.common.seed;
    let worker = |number| create_keys(target.clone(), left.clone(), worker_rng(seed, number));
    let (mut returned, mut attempts) = (BTreeSet::new(), 0);
    for (ids, tried) in run_workers(CONNECTIONS, worker).await? {
        returned.extend(ids);
        attempts += tried;
    }
    let listed = list_keys(&mut Client::new(node.target().clone())).await?;

    let summary = format!(
        "{} calls, {attempts} attempts, {} replies dropped; {} keys told, {} keys there",
        options.calls,
        proxy.dropped_count(),
        returned.len(),
        listed.len(),
    );
    let mut outcome = CheckReport { summary, violations: Vec::new() };
    outcome.require(proxy.dropped_count() == options.calls, || {
        "not every first reply was lost".into()
    });
    outcome.require(returned.len() == options.calls, || "two calls were told of one key".into());
    outcome.require(listed == returned, || "the keys there are not the keys told of".into());
    Ok(outcome)
}

async fn create_keys(
    target: Target,
    left: Arc<AtomicUsize>,
    mut rng: Rng,
) -> Result<(Vec<String>, usize)> {
    let mut client = Client::new(target);
    let (mut ids, mut attempts) = (Vec::new(), 0);
    let take = |left: usize| left.checked_sub(1);
    while left.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
        let (id, tried) = create_key(&mut client, &mut rng).await?;
        ids.push(id);
        attempts += tried;
    }
    Ok((ids, attempts))
}

/// Creates a key, retrying as an SDK does: the same invocation id and body, signed again.
async fn create_key(client: &mut Client, rng: &mut Rng) -> Result<(String, usize)> {
    let invocation = HeaderValue::from_str(&format!("{:032x}", rng.u128(..)))?;
    let body = Bytes::from_static(br#"{"Description":"made once"}"#);
    for attempt in 1..=MAX_ATTEMPTS {
        let count = HeaderValue::from_str(&format!("attempt={attempt}; max={MAX_ATTEMPTS}"))?;
        let headers = [
            (HeaderName::from_static("amz-sdk-invocation-id"), invocation.clone()),
            (HeaderName::from_static("amz-sdk-request"), count),
        ];
        let request = client.target().signed_kms_request("CreateKey", body.clone(), &headers)?;
        let Ok(reply) = client.send(request).await else { continue };
        let output = reply.output()?;
        let id = output["KeyMetadata"]["KeyId"].as_str().context("CreateKey told no id")?;
        return Ok((id.to_owned(), attempt));
    }
    anyhow::bail!("CreateKey had no reply in {MAX_ATTEMPTS} attempts")
}

async fn list_keys(client: &mut Client) -> Result<BTreeSet<String>> {
    let (mut ids, mut marker) = (BTreeSet::new(), Value::Null);
    loop {
        let output =
            client.call_ok("ListKeys", &json!({ "Limit": PAGE_SIZE, "Marker": marker })).await?;
        for key in output["Keys"].as_array().context("ListKeys told no keys")? {
            let id = key["KeyId"].as_str().context("a key without an id")?;
            ensure!(ids.insert(id.to_owned()), "{id} is listed twice");
        }
        marker = output["NextMarker"].clone();
        if marker.is_null() {
            return Ok(ids);
        }
    }
}
