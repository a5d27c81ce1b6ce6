//! Compares Encrypt throughput with a bare hyper server that returns a response of equal size.

use std::convert::Infallible;
use std::io::Write;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use keystead_api::kms;
use serde_json::json;
use tokio::net::TcpListener;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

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
    /// Number of rounds. Each round measures the bare server, AWS JSON and gRPC once.
    #[arg(long, default_value_t = 5)]
    pub(super) rounds: usize,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 3)]
    pub(super) seconds: u64,
    /// Minimum ratio of AWS JSON throughput to the bare server's (median of the rounds).
    #[arg(long, default_value_t = 0.4)]
    least: f64,
}

/// Arguments of `bare-server`, which the benchmark starts as a child process.
#[derive(Debug, Args)]
pub struct BareServerOptions {
    /// Size of the response body, in bytes.
    #[arg(long)]
    body: usize,
    /// Size of a filler header that replaces the headers of a real response, in bytes.
    #[arg(long)]
    header: usize,
}

/// Measures the bare server, AWS JSON and gRPC in turn.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let node = Node::start(&options.common.binary, Mode::Ephemeral).await?;
    let encrypt = EncryptCall::prepare(node.target()).await?;
    let bare = BareServer::start(&encrypt.reply)?;
    let mut rounds = Vec::new();
    for _ in 0..options.rounds {
        let request = encrypt.request()?;
        rounds.push(Round {
            bare_rate: measure_http_rate(bare.address, &request, options)
                .await
                .context("the bare server")?,
            json_rate: measure_http_rate(node.target().address, &request, options)
                .await
                .context("AWS JSON")?,
            grpc_rate: encrypt.measure_grpc_rate(options).await.context("gRPC")?,
        });
    }
    let authorisation = measure_policy_cost(&node, &encrypt, options).await?;
    let json = median(rounds.iter().map(|round| round.json_rate / round.bare_rate));
    let grpc = median(rounds.iter().map(|round| round.grpc_rate / round.bare_rate));
    let rate = |of: fn(&Round) -> f64| median(rounds.iter().map(of)).round();
    let summary = format!(
        "Encrypt per second at {} connections, medians of {} rounds of {} s: bare hyper {}, AWS \
         JSON {} (ratio {json:.2}), gRPC {} (ratio {grpc:.2}); {authorisation}",
        options.connections,
        options.rounds,
        options.seconds,
        rate(|round| round.bare_rate),
        rate(|round| round.json_rate),
        rate(|round| round.grpc_rate),
    );
    let mut outcome = CheckReport { summary, violations: Vec::new() };
    outcome.require(json >= options.least, || format!("AWS JSON is below {}", options.least));
    Ok(outcome)
}

/// Compares the CPU time of Encrypt under ten conditional statements and under the default policy.
async fn measure_policy_cost(
    node: &Node,
    plain: &EncryptCall,
    options: &Options,
) -> Result<String> {
    let guarded = EncryptCall::prepare(node.target()).await?;
    let account = guarded.key.split(':').nth(4).context("a key without an account")?;
    let decision = decision_cost::nanoseconds_per_decision(account)?;
    let policy = decision_cost::ten_statement_policy(account).to_string();
    let input = json!({ "KeyId": guarded.key, "Policy": policy });
    Client::new(node.target().clone()).call_ok("PutKeyPolicy", &input).await?;
    let (mut with, mut without) = (Vec::new(), Vec::new());
    for _ in 0..options.rounds {
        with.push(cpu_time_per_call(node, &guarded, options).await?);
        without.push(cpu_time_per_call(node, plain, options).await?);
    }
    let (with, without) = (median(with.into_iter()), median(without.into_iter()));
    let share = 100.0 * (with - without + decision / 1000.0).max(0.0) / with;
    Ok(format!(
        "a decision by ten statements {decision:.0} ns; Encrypt takes {without:.1} µs of the node's \
         processors with the default policy, {with:.1} µs with ten statements that look at the \
         request, of which deciding is about {share:.0} %"
    ))
}

/// Returns the node's CPU time per Encrypt, in microseconds.
async fn cpu_time_per_call(node: &Node, encrypt: &EncryptCall, options: &Options) -> Result<f64> {
    let before = node.cpu_seconds()?;
    let rate = measure_http_rate(node.target().address, &encrypt.request()?, options).await?;
    let used = node.cpu_seconds()? - before;
    Ok(used * 1e6 / (rate * options.seconds as f64))
}

/// Prints the listening address, then serves a fixed response for ever.
pub async fn serve_bare(options: &BareServerOptions) -> Result<()> {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
    writeln!(std::io::stdout(), "{}", listener.local_addr()?)?;
    let mut response = Response::new(Full::new(Bytes::from(vec![b' '; options.body])));
    let header = HeaderValue::from_str(&"x".repeat(options.header))?;
    response.headers_mut().insert("x", header);
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let response = response.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            let response = response.clone();
            async move {
                // A read error means that the client has gone and needs no response.
                let _ = request.into_body().collect().await;
                Ok::<_, Infallible>(response)
            }
        });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

/// The requests per second that one round measured.
struct Round {
    bare_rate: f64,
    json_rate: f64,
    grpc_rate: f64,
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

    pub(super) async fn measure_grpc_rate(&self, options: &Options) -> Result<f64> {
        let check = |_: kms::EncryptResponse| Ok(());
        measure_grpc_rate(&self.target, GRPC_PATH, &self.grpc_message(), check, options).await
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

/// The bare server. Like the node, it runs in a separate process.
struct BareServer {
    child: Child,
    address: SocketAddr,
}

impl BareServer {
    fn start(like: &Reply) -> Result<Self> {
        let header: usize =
            like.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
        let mut child = Command::new(std::env::current_exe()?)
            .arg("bare-server")
            .args(["--body", &like.body.len().to_string(), "--header", &header.to_string()])
            .stdout(Stdio::piped())
            .spawn()?;
        let mut line = String::new();
        let output = child.stdout.take().context("no output")?;
        std::io::BufRead::read_line(&mut std::io::BufReader::new(output), &mut line)?;
        let address = line.trim().parse().context("the bare server told no address");
        match address {
            Ok(address) => Ok(Self { child, address }),
            Err(error) => {
                child.kill()?;
                Err(error)
            }
        }
    }
}

impl Drop for BareServer {
    fn drop(&mut self) {
        // If the process cannot be killed, nothing more can be done.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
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

/// Returns the median of `values`, or 0 if there are none.
pub(super) fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or_default()
}
