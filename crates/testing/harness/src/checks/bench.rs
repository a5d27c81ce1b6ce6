//! Compares Encrypt throughput with a bare hyper server that returns a response of equal size.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use http::Request;
use http_body_util::{BodyExt, Full};
use keystead_api::kms;
use serde_json::json;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

use super::bare_server::BareServer;
use super::rounds::Rounds;
use super::{CheckReport, CommonArgs, decision_cost, run_workers};
use crate::client::{self, Client, Reply, Target};
use crate::node::{Mode, Node};

const PLAINTEXT_LEN: usize = 32;
const GRPC_PATH: &str = "/keystead.kms.v1.KeyManagementService/Encrypt";

/// Arguments of `bench`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    pub(super) common: CommonArgs,
    /// Number of concurrent connections.
    #[arg(long, default_value_t = 32)]
    pub(super) connections: usize,
    /// Number of rounds. Each round runs every measurement once.
    #[arg(long, default_value_t = 5)]
    pub(super) rounds: usize,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 3)]
    pub(super) seconds: u64,
    /// A released program to measure, too.
    #[arg(long, value_name = "FILE")]
    pub(super) released: Option<PathBuf>,
}

impl Options {
    /// Returns the program under test, and then the released one, if there is one.
    pub(super) fn programs(&self) -> impl Iterator<Item = &PathBuf> {
        std::iter::once(&self.common.binary).chain(&self.released)
    }

    /// Joins the figures of the programs. `figure` gets the place of a program among them.
    pub(super) fn with_release(&self, figure: impl Fn(usize) -> String) -> String {
        with_release(figure(0), self.released.as_ref().map(|_| figure(1)))
    }
}

pub(super) fn with_release(own: String, released: Option<String>) -> String {
    match released {
        Some(released) => format!("{own}. The release: {released}"),
        None => own,
    }
}

/// Measures the bare server and each program in turn, over both protocols.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let mut nodes = Vec::new();
    for program in options.programs() {
        let node = Node::start(program, Mode::Ephemeral).await?;
        nodes.push((EncryptCall::prepare(node.target()).await?, node));
    }
    let (encrypt, node) = &nodes[0];
    let bare =
        [BareServer::start(&encrypt.reply, false)?, BareServer::start(&encrypt.reply, true)?];
    let mut servers = vec![(encrypt, bare[0].address, false), (encrypt, bare[1].address, true)];
    for (encrypt, node) in &nodes {
        servers.extend([false, true].map(|grpc| (encrypt, node.target().address, grpc)));
    }
    let rounds = Rounds::measure(options.rounds, servers.len(), async |at| match servers[at] {
        (encrypt, address, true) => encrypt.measure_grpc_rate(address, options).await,
        (encrypt, address, false) => measure_http_rate(address, &encrypt.request()?, options).await,
    })
    .await?;
    let share =
        |at| format!("{:.0}/s, {:.2} of bare hyper", rounds.median(at), rounds.ratio(at, 0));
    let figures = [
        options.with_release(|program| share(2 + 2 * program)),
        options.with_release(|program| share(3 + 2 * program)),
        format!("HTTP/1.1 {:.0}/s, gRPC {}", rounds.median(0), share(1)),
        measure_policy_cost(node, encrypt, options).await?,
    ];
    Ok(CheckReport { summary: figures.join("; "), violations: Vec::new() })
}

/// Compares the CPU time of Encrypt under ten conditional statements and under the default policy.
async fn measure_policy_cost(
    node: &Node,
    plain: &EncryptCall,
    options: &Options,
) -> Result<String> {
    let guarded = EncryptCall::prepare(node.target()).await?;
    let account = guarded.key.split(':').nth(4).context("a key without an account")?;
    let decision = decision_cost::nanoseconds_per_decision(account)? / 1000.0;
    let policy = decision_cost::ten_statement_policy(account).to_string();
    let input = json!({ "KeyId": guarded.key, "Policy": policy });
    Client::new(node.target().clone()).call_ok("PutKeyPolicy", &input).await?;
    let calls = [plain, &guarded];
    let measure = async |at: usize| cpu_time_per_call(node, calls[at], options).await;
    let rounds = Rounds::measure(options.rounds, calls.len(), measure).await?;
    Ok(format!(
        "{:.0} µs. With ten statements {:.0} µs, of which their evaluation takes {decision:.1} µs",
        rounds.median(0),
        rounds.median(1)
    ))
}

/// Returns the node's CPU time per Encrypt, in microseconds.
async fn cpu_time_per_call(node: &Node, encrypt: &EncryptCall, options: &Options) -> Result<f64> {
    let before = node.cpu_seconds()?;
    let rate = measure_http_rate(node.target().address, &encrypt.request()?, options).await?;
    let used = node.cpu_seconds()? - before;
    Ok(used * 1e6 / (rate * options.seconds as f64))
}

/// The Encrypt call that is measured.
pub(super) struct EncryptCall {
    target: Target,
    key: String,
    reply: Reply,
}

impl EncryptCall {
    pub(super) async fn prepare(target: &Target) -> Result<Self> {
        let mut client = Client::new(target.clone());
        let output = client.call_ok("CreateKey", &json!({})).await?;
        let key = output["KeyMetadata"]["Arn"].as_str().context("a key without ARN")?.to_owned();
        let target = target.clone();
        let input = json!({ "KeyId": key, "Plaintext": base64_plaintext() });
        let reply = client.call("Encrypt", &input).await?;
        reply.output()?;
        Ok(Self { target, key, reply })
    }

    pub(super) fn grpc_message(&self) -> kms::EncryptRequest {
        kms::EncryptRequest {
            key_id: Some(self.key.clone()),
            plaintext: Some(vec![7; PLAINTEXT_LEN].into()),
            ..Default::default()
        }
    }

    pub(super) async fn measure_grpc_rate(
        &self,
        address: SocketAddr,
        options: &Options,
    ) -> Result<f64> {
        let check = |_: kms::EncryptResponse| Ok(());
        let mut target = self.target.clone();
        target.address = address;
        measure_grpc_rate(&target, GRPC_PATH, &self.grpc_message(), check, options).await
    }

    /// Signs a request. The node and the bare server get the same request, for a fair comparison.
    pub(super) fn request(&self) -> Result<Request<Full<Bytes>>> {
        let input = json!({ "KeyId": self.key, "Plaintext": base64_plaintext() });
        self.target.signed_kms_request("Encrypt", Bytes::from(serde_json::to_vec(&input)?), &[])
    }
}

pub(super) fn base64_plaintext() -> String {
    use base64::Engine;
    base64::engine::general_purpose::STANDARD.encode([7; PLAINTEXT_LEN])
}

pub(super) async fn measure_http_rate(
    address: SocketAddr,
    request: &Request<Full<Bytes>>,
    options: &Options,
) -> Result<f64> {
    let deadline = Instant::now() + Duration::from_secs(options.seconds);
    let start = Instant::now();
    let worker = |_| {
        let request = request.clone();
        async move {
            let mut sender = client::connect(address).await?;
            let mut count = 0_u32;
            while Instant::now() < deadline {
                sender.ready().await?;
                let response = sender.send_request(request.clone()).await?;
                ensure!(response.status() == 200, "status {}", response.status());
                response.into_body().collect().await?;
                count += 1;
            }
            Ok(count)
        }
    };
    Ok(total_rate(&run_workers(options.connections, worker).await?, start))
}

/// Repeats one call, and returns the calls per second. `check` looks at each response.
pub(super) async fn measure_grpc_rate<I, O>(
    target: &Target,
    path: &'static str,
    message: &I,
    check: fn(O) -> Result<()>,
    options: &Options,
) -> Result<f64>
where
    I: prost::Message + Clone + 'static,
    O: prost::Message + Default + 'static,
{
    let endpoint = Endpoint::from_shared(format!("http://{}", target.address))?;
    let token = format!("Bearer {}:{}", target.access_key_id, target.secret_access_key);
    let deadline = Instant::now() + Duration::from_secs(options.seconds);
    let start = Instant::now();
    let worker = |_| {
        let (endpoint, token, message) = (endpoint.clone(), token.clone(), message.clone());
        async move {
            let mut client = Grpc::new(endpoint.connect().await?);
            let mut count = 0_u32;
            while Instant::now() < deadline {
                client.ready().await?;
                let mut request = tonic::Request::new(message.clone());
                request.metadata_mut().insert("authorization", token.parse()?);
                let (path, codec) =
                    (PathAndQuery::from_static(path), ProstCodec::<I, O>::default());
                check(client.unary(request, path, codec).await?.into_inner())?;
                count += 1;
            }
            Ok(count)
        }
    };
    Ok(total_rate(&run_workers(options.connections, worker).await?, start))
}

fn total_rate(counts: &[u32], start: Instant) -> f64 {
    f64::from(counts.iter().sum::<u32>()) / start.elapsed().as_secs_f64()
}
