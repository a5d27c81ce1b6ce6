//! `keystead cluster bench`: measures a cluster through the AWS API, as an application would use it.

mod load;
mod report;
mod workload;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Args, value_parser};
use keystead_api::kms::{CreateKeyRequest, ScheduleKeyDeletionRequest};
use keystead_aws_client::Client;
use keystead_cluster_client::{Kms, key_name};
use keystead_terminal::output::OutputFormat;
use keystead_terminal::prompt::eprint_line;
use keystead_terminal::{ProfileArguments, profile_conflict, signals};
use tokio::time::timeout;

use load::Load;
use workload::Operation;

/// The shortest waiting period that KMS allows.
const DELETION_DAYS: i32 = 7;
const MAX_DATA_KEY_BYTES: u16 = 1024;
/// How long an endpoint may take to schedule the deletion, if there is another one to try.
const ENDPOINT_PATIENCE: Duration = Duration::from_secs(3);

/// Arguments of `keystead cluster bench`.
#[derive(Args)]
pub struct BenchArguments {
    /// Operation to measure.
    #[arg(value_enum, default_value_t = Operation::Encrypt)]
    operation: Operation,
    /// Endpoint of the service; repeat it to spread the connections over several nodes. Default:
    /// AWS_ENDPOINT_URL_KMS, else the profile's, else http://127.0.0.1:9470.
    #[arg(long, value_name = "URL")]
    endpoint_url: Vec<String>,
    #[command(flatten)]
    profile: ProfileArguments,
    /// Number of connections; each has one call in progress.
    #[arg(long, default_value_t = 16, value_parser = value_parser!(u32).range(1..=1000))]
    connections: u32,
    /// How long to measure.
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Calls per second of all connections; default: as many as possible.
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Size of the plaintext, message or data key.
    #[arg(long, default_value_t = 32, value_parser = value_parser!(u16).range(1..=4096))]
    bytes: u16,
    /// Id, ARN or alias of an existing key; default: create one, and schedule its deletion.
    #[arg(long, value_parser = key_name::parse)]
    key: Option<String>,
    /// Spec of the key to create; default: SYMMETRIC_DEFAULT, ECC_NIST_P256 or HMAC_256.
    #[arg(long, conflicts_with = "key")]
    spec: Option<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

pub async fn run(arguments: BenchArguments) -> Result<()> {
    arguments.profile.select();
    profile_conflict::confirm(arguments.endpoint_url.first().map(String::as_str)).await?;
    if arguments.operation == Operation::GenerateDataKey && arguments.bytes > MAX_DATA_KEY_BYTES {
        bail!("--bytes: a data key has at most {MAX_DATA_KEY_BYTES} bytes");
    }
    let mut clients = Vec::new();
    for at in 0..arguments.endpoint_url.len().max(1) {
        let endpoint = arguments.endpoint_url.get(at).map(String::as_str);
        let client = Client::from_environment(endpoint).await?;
        clients.push(Arc::new(client.at_serving_machine().await));
    }
    // Listen before a key exists, so that no signal leaves it behind.
    let interrupted = signals::listen()?;
    if let Some(key) = &arguments.key {
        let algorithm = arguments.operation.algorithm_of(&clients[0], key).await;
        return measure(&arguments, &clients, key, algorithm, interrupted).await;
    }
    let client = &clients[0];
    let input = arguments.operation.create_key_input(arguments.spec.as_deref());
    let created = client.send_json::<CreateKeyRequest>(&input).await;
    let created =
        created.context("create a key to measure with")?.message.key_metadata.unwrap_or_default();
    let key = created.key_id();
    eprint_line(&format!("Created the key {key}."));
    let algorithm = arguments.operation.first_algorithm(&created);
    let measured = measure(&arguments, &clients, key, algorithm, interrupted).await;
    let deleted = schedule_deletion(&clients, key).await;
    if deleted.is_ok() {
        eprint_line(&format!("The key will be deleted in {DELETION_DAYS} days."));
    } else if let Err(error) = &measured {
        eprint_line(&format!("keystead: {error:#}"));
    }
    deleted.with_context(|| {
        format!(
            "the key is left; run `keystead key schedule-deletion {key} \
            --pending-window-in-days {DELETION_DAYS}`"
        )
    })?;
    measured
}

async fn measure(
    arguments: &BenchArguments,
    clients: &[Arc<Client>],
    key: &str,
    algorithm: Result<i32>,
    interrupted: impl Future<Output = ()>,
) -> Result<()> {
    let operation = arguments.operation;
    let input = operation.input(&clients[0], key, algorithm?, arguments.bytes).await?;
    // A mistake in the arguments or the permissions is an error, not a result.
    for client in clients {
        let tried = client.call(operation.name(), &input).await;
        tried.with_context(|| format!("call {} at {}", operation.name(), client.endpoint()))?;
    }
    let load = Load {
        operation: operation.name(),
        input,
        connections: arguments.connections,
        duration: Duration::from_secs(arguments.seconds),
        rate: arguments.rate,
    };
    let results = load.run(clients, interrupted).await?;
    report::print(arguments.output, operation.name(), arguments, &results)?;
    if results.was_interrupted {
        bail!("interrupted; the figures are of the time until then");
    }
    if results.latencies.is_empty() {
        bail!("no call succeeded");
    }
    Ok(())
}

/// Tries the endpoints in turn, because one may have failed during the measurement.
async fn schedule_deletion(clients: &[Arc<Client>], key: &str) -> Result<()> {
    let request = ScheduleKeyDeletionRequest {
        key_id: Some(key.to_owned()),
        pending_window_in_days: Some(DELETION_DAYS),
    };
    let (last, others) = clients.split_last().context("there is no endpoint")?;
    for client in others {
        if let Ok(Ok(_)) = timeout(ENDPOINT_PATIENCE, client.send(&request)).await {
            return Ok(());
        }
    }
    last.send(&request).await.map(drop)
}
