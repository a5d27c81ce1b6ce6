//! Fuzzes a node over AWS JSON and gRPC, with mutated requests (an invalid body) and damaged ones
//! (corrupt HTTP bytes). None may crash the node, cause an internal error or make its memory grow.

mod calls;
mod counts;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result};
use bytes::Bytes;
use clap::Args;
use fastrand::Rng;
use http::HeaderValue;
use http::header::CONTENT_TYPE;
use keystead_api::OperationShape;
use serde_json::json;

use super::{CheckReport, CommonArgs, run_workers};
use crate::client::{Client, Target};
use crate::inputs::{KnownResources, OperationCatalogue};
use crate::mutate::{self, proto};
use crate::node::{Mode, Node};
use crate::{damage, grpc};
use counts::ResponseCounts;

const CONNECTIONS: usize = 16;
const KEY_COUNT: usize = 20;
const CIPHERTEXT_COUNT: usize = 8;
const MEBIBYTE: u64 = 1 << 20;
/// An ephemeral node keeps this many MiB of its latest audit records. A run fills that space.
const KEPT_RECORDS_MIB: u64 = 32;
const MAX_PANICS_SHOWN: usize = 10;
const MAX_ATTEMPTS: usize = 3;

/// Arguments of `mutations`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of requests: half mutated and half damaged, split evenly between AWS JSON and gRPC.
    #[arg(long, default_value_t = 100_000)]
    requests: usize,
    /// Limit on the node's memory growth after the first tenth of the requests, in MiB. The audit
    /// records that the node keeps in memory come on top.
    #[arg(long, default_value_t = 50)]
    growth: u64,
}

/// Sends mutated and damaged requests, then checks the node, its log and its memory.
///
/// # Errors
/// If the node does not start, or no longer works at the end.
pub async fn run(options: &Options) -> Result<CheckReport> {
    // Only a development node accepts an access key as a gRPC bearer token, without TLS.
    let mut node = Node::start(&options.common.binary, Mode::Ephemeral).await?;
    let known = create_resources(node.target()).await?;
    let catalogue = OperationCatalogue::new()?;
    let seed = options.common.seed;
    let job =
        Arc::new(Fuzzer { target: node.target().clone(), known_resources: known, catalogue, seed });
    let flooded = send_all_requests(&node, &job, options.requests).await;

    let mut outcome = CheckReport::default();
    outcome.require(node.is_alive(), || format!("the node ended:\n{}", node.log_tail()));
    for panic in node.panics()?.iter().take(MAX_PANICS_SHOWN) {
        outcome.add_violation(format!("a panic: {panic}"));
    }
    let (counts, before) = match flooded {
        Ok(flooded) => flooded,
        // A panic shows up as a missing response. The code above has already reported the panic.
        Err(error) => {
            outcome.add_violation(format!("a request had no reply: {error:#}"));
            outcome.summary = "cut short".into();
            return Ok(outcome);
        }
    };
    let after = node.resident_bytes()?;
    let grown = after.saturating_sub(before) / MEBIBYTE;
    let limit = options.growth + KEPT_RECORDS_MIB;
    outcome.require(grown < limit, || format!("the node grew by {grown} MiB, of {limit} allowed"));
    counts.report_violations(&job.catalogue.names(), &mut outcome);
    Client::new(node.target().clone())
        .call_ok("ListKeys", &json!({}))
        .await
        .context("the node does not work any more")?;
    outcome.summary = format!(
        "{}; memory {} MiB after a tenth, {} MiB at the end",
        counts.summary(),
        before / MEBIBYTE,
        after / MEBIBYTE
    );
    Ok(outcome)
}

struct Fuzzer {
    target: Target,
    known_resources: KnownResources,
    catalogue: OperationCatalogue,
    seed: u64,
}

async fn create_resources(target: &Target) -> Result<KnownResources> {
    let mut client = Client::new(target.clone());
    let mut known = KnownResources::default();
    for number in 0..2 * KEY_COUNT {
        let key = client.create_key(&json!({})).await?;
        if number < KEY_COUNT {
            let alias = format!("alias/known-{number}");
            client
                .call_ok("CreateAlias", &json!({ "AliasName": alias, "TargetKeyId": key }))
                .await?;
            known.aliases.push(alias);
            known.keys.push(key);
        } else {
            known.disposable_keys.push(key);
        }
    }
    for (spec, usage) in NON_SYMMETRIC_KEY_SPECS {
        let input = json!({ "KeySpec": spec, "KeyUsage": usage });
        known.keys.push(client.create_key(&input).await?);
    }
    for key in known.keys.iter().take(CIPHERTEXT_COUNT) {
        let output =
            client.call_ok("Encrypt", &json!({ "KeyId": key, "Plaintext": "AAAA" })).await?;
        let blob = output["CiphertextBlob"].as_str().context("no ciphertext")?;
        known.ciphertexts.push(blob.to_owned());
    }
    Ok(known)
}

/// The specs and usages of the keys to create besides the symmetric ones. They cover every usage.
const NON_SYMMETRIC_KEY_SPECS: [(&str, &str); 8] = [
    ("RSA_2048", "ENCRYPT_DECRYPT"),
    ("RSA_2048", "SIGN_VERIFY"),
    ("ECC_NIST_P256", "SIGN_VERIFY"),
    ("ECC_NIST_P256", "KEY_AGREEMENT"),
    ("ECC_NIST_EDWARDS25519", "SIGN_VERIFY"),
    ("HMAC_256", "GENERATE_VERIFY_MAC"),
    ("ML_DSA_44", "SIGN_VERIFY"),
    ("ML_KEM_512", "ENCAPSULATE_DECAPSULATE"),
];

/// Sends all requests. Returns the counts, and the node's memory after the first tenth.
async fn send_all_requests(
    node: &Node,
    job: &Arc<Fuzzer>,
    requests: usize,
) -> Result<(ResponseCounts, u64)> {
    let tenth = requests / 10;
    let mut counts = send_requests(job, 0..tenth).await?;
    let before = node.resident_bytes()?;
    counts.merge(send_requests(job, tenth..requests).await?);
    Ok((counts, before))
}

async fn send_requests(
    job: &Arc<Fuzzer>,
    requests: std::ops::Range<usize>,
) -> Result<ResponseCounts> {
    let next = Arc::new(AtomicUsize::new(requests.start));
    let worker = |_| {
        let (job, next, end) = (job.clone(), next.clone(), requests.end);
        async move { job.run_worker(&next, end).await }
    };
    let mut counts = ResponseCounts::default();
    run_workers(CONNECTIONS, worker).await?.into_iter().for_each(|one| counts.merge(one));
    Ok(counts)
}

impl Fuzzer {
    async fn run_worker(&self, next: &AtomicUsize, end: usize) -> Result<ResponseCounts> {
        let mut json = Client::new(self.target.clone());
        let mut grpc = grpc::Client::new(self.target.clone());
        let mut counts = ResponseCounts::default();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= end {
                return Ok(counts);
            }
            // Round-robin, so that all four kinds of request and all operations get equal shares.
            let operations = keystead_api::kms_operations();
            let operation = &operations[number / 4 % operations.len()];
            // A request depends only on the seed and its number, not on the worker that sends it.
            let mut rng = Rng::with_seed(self.seed ^ (number as u64).rotate_left(32));
            match number % 4 {
                0 => self.send_mutated_json(&mut json, &mut rng, operation, &mut counts).await?,
                1 => self.send_damaged_json(&mut rng, operation, &mut counts).await?,
                2 => self.send_mutated_grpc(&mut grpc, &mut rng, operation, &mut counts).await?,
                _ => self.send_damaged_grpc(&mut rng, operation, &mut counts).await?,
            }
        }
    }

    async fn send_mutated_json(
        &self,
        client: &mut Client,
        rng: &mut Rng,
        operation: &OperationShape,
        counts: &mut ResponseCounts,
    ) -> Result<()> {
        let input = self.catalogue.random_input(rng, operation.name, &self.known_resources);
        let body = Bytes::from(mutate::mutate(rng, input));
        let mut headers = Vec::new();
        if rng.u8(..50) == 0 {
            let other = rng.choice(["application/json", "text/plain; charset=utf-16", "*"]);
            headers.push((CONTENT_TYPE, HeaderValue::from_static(other.unwrap_or("*"))));
        }
        let describe = || describe_request(operation.name, &body);
        let signed = || self.target.signed_kms_request(operation.name, body.clone(), &headers);
        let mut reply = client.send(signed()?).await;
        for _ in 1..MAX_ATTEMPTS {
            if reply.is_err() {
                // The server may close a long-idle connection just as the request is sent.
                reply = client.send(signed()?).await;
            }
        }
        counts.record_json(operation.name, &reply.with_context(describe)?, describe);
        Ok(())
    }

    async fn send_damaged_json(
        &self,
        rng: &mut Rng,
        operation: &OperationShape,
        counts: &mut ResponseCounts,
    ) -> Result<()> {
        let input = self.catalogue.random_input(rng, operation.name, &self.known_resources);
        let body = Bytes::from(input.to_string());
        let request = self.target.signed_kms_request(operation.name, body.clone(), &[])?;
        let mut bytes = damage::encode_request(&request, &body);
        damage::damage(rng, &mut bytes);
        let describe = || describe_request(operation.name, &bytes);
        let answer = damage::send(self.target.address, &bytes).await.with_context(describe)?;
        counts.record_damaged(&answer, describe);
        Ok(())
    }

    async fn send_mutated_grpc(
        &self,
        client: &mut grpc::Client,
        rng: &mut Rng,
        operation: &OperationShape,
        counts: &mut ResponseCounts,
    ) -> Result<()> {
        let input = self.catalogue.random_input(rng, operation.name, &self.known_resources);
        let other = rng.choice(keystead_api::kms_operations()).unwrap_or(operation);
        let other_input = self.catalogue.random_input(rng, other.name, &self.known_resources);
        let other = proto::encode((other.input)(), &other_input);
        let body = proto::mutated_body(rng, (operation.input)(), input, &other);
        let describe = || format!("{} {}", operation.name, hex::encode(truncated(&body)));
        let call = calls::build_call(rng, &self.target, operation.name, body.clone())?;
        let mut answer = client.send(call.request.clone()).await;
        for _ in 1..MAX_ATTEMPTS {
            if answer.is_err() {
                answer = client.send(call.request.clone()).await;
            }
        }
        counts.record_grpc(operation.name, &call, &answer.with_context(describe)?, describe);
        Ok(())
    }

    async fn send_damaged_grpc(
        &self,
        rng: &mut Rng,
        operation: &OperationShape,
        counts: &mut ResponseCounts,
    ) -> Result<()> {
        let input = self.catalogue.random_input(rng, operation.name, &self.known_resources);
        let body = proto::frame(&proto::encode((operation.input)(), &input));
        let call = calls::build_call(rng, &self.target, operation.name, body.clone())?;
        let bytes = damage::frames::damaged_call(rng, &call.request, &body);
        let describe = || describe_request(operation.name, &bytes);
        let answer =
            damage::frames::send(self.target.address, &bytes).await.with_context(describe)?;
        counts.record_damaged(&answer, describe);
        Ok(())
    }
}

fn describe_request(operation: &str, bytes: &[u8]) -> String {
    format!("{operation}: {}", String::from_utf8_lossy(truncated(bytes)).escape_debug())
}

fn truncated(bytes: &[u8]) -> &[u8] {
    &bytes[..bytes.len().min(500)]
}
