//! Kills a node at random times. Checks that each response is audited and no secret is logged.

use std::collections::{HashMap, HashSet};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use fastrand::Rng;
use serde_json::{Value, json};

use super::{CheckReport, CommonArgs, worker_rng};
use crate::client::{Client, Reply, Target};
use crate::node::{Mode, Node};
use crate::secret_scanner::SecretScanner;

const CONNECTIONS: usize = 16;
const ALIASES_PER_KEY: usize = 50;
/// How long a client waits for a killed node to restart.
const RESTART_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_VIOLATIONS_SHOWN: usize = 10;

/// Arguments of `audit-under-kill`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of responses to collect.
    #[arg(long, default_value_t = 100_000)]
    requests: usize,
    /// The longest time between two kills, in milliseconds.
    #[arg(long, default_value_t = 1000)]
    kill_every: u64,
}

/// Sends mixed requests while the node is killed repeatedly, then checks the audit trail.
///
/// # Errors
/// The node did not restart, or a response was an unexpected error or had a wrong plaintext.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let mut node = Node::start(&options.common.binary, Mode::Server).await?;
    let progress = Arc::new(Progress::default());
    let workers: Vec<_> = (0..CONNECTIONS)
        .map(|number| {
            let rng = worker_rng(options.common.seed, number);
            let worker = Worker::new(node.target().clone(), rng, number, progress.clone());
            tokio::spawn(worker.run(options.requests))
        })
        .collect();
    let kills = kill_at_random(&mut node, options, &progress).await?;
    let mut seen = Observations::default();
    for worker in workers {
        seen.merge(worker.await??);
    }
    let mut outcome = CheckReport::default();
    check_durability(&node, &seen, &mut outcome).await?;
    node.kill()?;

    let scanner = build_secret_scanner(&node, &seen)?;
    let trail = AuditSummary::read(&node.audit_path(), &scanner)?;
    outcome.summary = format!(
        "{} replies, {kills} kills, {} requests cut off; {} audit lines, {} cut short; {} secrets \
         searched for; {} data keys; {} aliases and {} ciphertexts kept",
        seen.request_ids.len(),
        seen.interrupted_requests,
        trail.line_count,
        trail.truncated_lines,
        scanner.secret_count(),
        seen.data_key_count,
        seen.aliases.len(),
        seen.ciphertexts.len(),
    );
    trail.report_violations(&seen, &mut outcome);
    outcome.require(kills > 0, || "the node was never killed; ask for more requests".into());
    Ok(outcome)
}

/// Counters that the workers share.
#[derive(Default)]
struct Progress {
    replies: AtomicUsize,
    kills: AtomicU64,
    workers_done: AtomicUsize,
}

async fn kill_at_random(node: &mut Node, options: &Options, progress: &Progress) -> Result<u64> {
    let mut rng = Rng::with_seed(options.common.seed ^ 0x6b69_6c6c);
    while progress.workers_done.load(Ordering::Relaxed) < CONNECTIONS {
        let pause = Duration::from_millis(rng.u64(options.kill_every / 20..=options.kill_every));
        let until = Instant::now() + pause;
        while Instant::now() < until && progress.workers_done.load(Ordering::Relaxed) < CONNECTIONS
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        if progress.replies.load(Ordering::Relaxed) >= options.requests {
            continue;
        }
        if !node.is_alive() {
            bail!("the node ended by itself:\n{}", node.log_tail());
        }
        progress.kills.fetch_add(1, Ordering::Relaxed);
        node.restart().await?;
    }
    Ok(progress.kills.load(Ordering::Relaxed))
}

/// The responses and secrets that one or more workers collected.
#[derive(Default)]
struct Observations {
    request_ids: Vec<String>,
    interrupted_requests: usize,
    secrets: Vec<Vec<u8>>,
    data_key_count: usize,
    aliases: Vec<String>,
    /// Pairs of a ciphertext and its expected plaintext, both in base64.
    ciphertexts: Vec<(String, String)>,
}

impl Observations {
    fn merge(&mut self, other: Self) {
        self.request_ids.extend(other.request_ids);
        self.interrupted_requests += other.interrupted_requests;
        self.secrets.extend(other.secrets);
        self.data_key_count += other.data_key_count;
        self.aliases.extend(other.aliases);
        self.ciphertexts.extend(other.ciphertexts);
    }
}

struct Worker {
    client: Client,
    rng: Rng,
    number: usize,
    progress: Arc<Progress>,
    key_id: String,
    alias_count: usize,
    observations: Observations,
}

impl Worker {
    fn new(target: Target, rng: Rng, number: usize, progress: Arc<Progress>) -> Self {
        let (client, key_id, seen) = (Client::new(target), String::new(), Observations::default());
        Self { client, rng, number, progress, key_id, alias_count: 0, observations: seen }
    }

    async fn run(mut self, requests: usize) -> Result<Observations> {
        let outcome = self.work(requests).await;
        // A failed worker also counts as finished, so that the kill loop does not wait for it.
        self.progress.workers_done.fetch_add(1, Ordering::Relaxed);
        outcome.map(|()| self.observations)
    }

    async fn work(&mut self, requests: usize) -> Result<()> {
        self.create_key().await?;
        while self.progress.replies.load(Ordering::Relaxed) < requests {
            match self.rng.u8(..20) {
                0..6 => self.encrypt().await?,
                6..11 => self.decrypt().await?,
                11..15 => self.generate_data_key().await?,
                15..17 => self.create_alias().await?,
                17 => {
                    self.call("DescribeKey", json!({ "KeyId": self.key_id })).await?;
                }
                18 => {
                    self.call("ListAliases", json!({ "KeyId": self.key_id, "Limit": 10 })).await?;
                }
                _ => {
                    let input = json!({ "KeyId": self.key_id, "Plaintext": "not base64" });
                    self.call("Encrypt", input).await?;
                }
            }
        }
        Ok(())
    }

    async fn create_key(&mut self) -> Result<()> {
        loop {
            let input = json!({ "Description": format!("worker {}", self.number) });
            if let Some(reply) = self.call("CreateKey", input).await? {
                let output = reply.output()?;
                let id = output["KeyMetadata"]["KeyId"].as_str().context("a key without id")?;
                self.key_id = id.to_owned();
                return Ok(());
            }
        }
    }

    /// Encrypts a random plaintext. Half of them are ASCII, which would leak into JSON verbatim.
    async fn encrypt(&mut self) -> Result<()> {
        let mut plaintext: Vec<u8> = (0..32).map(|_| self.rng.u8(..)).collect();
        if self.rng.bool() {
            plaintext = hex::encode(plaintext).into_bytes();
        }
        let text = STANDARD.encode(&plaintext);
        self.observations.secrets.push(plaintext);
        let input = json!({ "KeyId": self.key_id, "Plaintext": text, "EncryptionContext": encryption_context() });
        let Some(reply) = self.call("Encrypt", input).await? else { return Ok(()) };
        let blob = reply.output()?["CiphertextBlob"].as_str().context("no ciphertext")?.to_owned();
        self.observations.ciphertexts.push((blob, text));
        Ok(())
    }

    async fn decrypt(&mut self) -> Result<()> {
        let Some((blob, text)) = self.rng.choice(&self.observations.ciphertexts).cloned() else {
            return Ok(());
        };
        let input = json!({ "CiphertextBlob": blob, "EncryptionContext": encryption_context() });
        if let Some(reply) = self.call("Decrypt", input).await?
            && reply.output()?["Plaintext"] != text.as_str()
        {
            bail!("a ciphertext opened to something else");
        }
        Ok(())
    }

    async fn generate_data_key(&mut self) -> Result<()> {
        let input = json!({ "KeyId": self.key_id, "KeySpec": "AES_256", "EncryptionContext": encryption_context() });
        let Some(reply) = self.call("GenerateDataKey", input).await? else { return Ok(()) };
        let output = reply.output()?;
        let text = |name: &str| output[name].as_str().map(str::to_owned).context("no data key");
        let (blob, plaintext) = (text("CiphertextBlob")?, text("Plaintext")?);
        self.observations.secrets.push(STANDARD.decode(&plaintext)?);
        self.observations.data_key_count += 1;
        self.observations.ciphertexts.push((blob, plaintext));
        Ok(())
    }

    async fn create_alias(&mut self) -> Result<()> {
        if self.alias_count % ALIASES_PER_KEY == ALIASES_PER_KEY - 1 {
            self.create_key().await?;
        }
        self.alias_count += 1;
        let name = format!("alias/worker-{}/{}", self.number, self.alias_count);
        let input = json!({ "AliasName": name, "TargetKeyId": self.key_id });
        if let Some(reply) = self.call("CreateAlias", input).await? {
            reply.output()?;
            self.observations.aliases.push(name);
        }
        Ok(())
    }

    /// Sends one request. If there is no response, waits until the node listens and returns `None`.
    async fn call(&mut self, operation: &str, input: Value) -> Result<Option<Reply>> {
        let deadline = Instant::now() + RESTART_TIMEOUT;
        match self.client.call(operation, &input).await {
            Ok(reply) => {
                let id = reply.request_id().context("a reply without its id")?.to_owned();
                self.observations.request_ids.push(id);
                self.progress.replies.fetch_add(1, Ordering::Relaxed);
                Ok(Some(reply))
            }
            Err(_) => {
                self.observations.interrupted_requests += 1;
                let address = self.client.target().address;
                while tokio::net::TcpStream::connect(address).await.is_err() {
                    if Instant::now() > deadline {
                        bail!("the node did not come back within {RESTART_TIMEOUT:?}");
                    }
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                Ok(None)
            }
        }
    }
}

fn encryption_context() -> Value {
    json!({ "purpose": "audit" })
}

/// Checks that all acknowledged aliases exist and that a sample of the ciphertexts decrypts.
async fn check_durability(
    node: &Node,
    seen: &Observations,
    outcome: &mut CheckReport,
) -> Result<()> {
    let mut client = Client::new(node.target().clone());
    let (mut there, mut marker) = (HashSet::new(), Value::Null);
    loop {
        let output =
            client.call_ok("ListAliases", &json!({ "Limit": 1000, "Marker": marker })).await?;
        let page = output["Aliases"].as_array().context("no aliases told")?;
        there
            .extend(page.iter().filter_map(|alias| alias["AliasName"].as_str()).map(str::to_owned));
        marker = output["NextMarker"].clone();
        if marker.is_null() {
            break;
        }
    }
    let lost = seen.aliases.iter().filter(|alias| !there.contains(*alias)).count();
    outcome.require(lost == 0, || format!("{lost} acknowledged aliases are gone"));
    let step = seen.ciphertexts.len() / 1000 + 1;
    for (blob, text) in seen.ciphertexts.iter().step_by(step) {
        let input = json!({ "CiphertextBlob": blob, "EncryptionContext": encryption_context() });
        let opened = client.call_ok("Decrypt", &input).await?;
        outcome.require(opened["Plaintext"] == text.as_str(), || "a ciphertext is lost".into());
    }
    Ok(())
}

/// Returns a scanner for all the secrets that no audit line may contain.
fn build_secret_scanner(node: &Node, seen: &Observations) -> Result<SecretScanner> {
    let mut scanner = SecretScanner::default();
    for secret in &seen.secrets {
        scanner.add(secret);
    }
    scanner.add(node.target().secret_access_key.as_bytes());
    scanner.add(&std::fs::read(node.path("seal.key")).context("read the seal file")?);
    Ok(scanner)
}

struct AuditSummary {
    line_count: usize,
    truncated_lines: usize,
    lines_per_request: HashMap<String, usize>,
    leaks: Vec<String>,
}

impl AuditSummary {
    fn read(path: &Path, scanner: &SecretScanner) -> Result<Self> {
        let mut trail = Self {
            line_count: 0,
            truncated_lines: 0,
            lines_per_request: HashMap::new(),
            leaks: Vec::new(),
        };
        let file = std::fs::File::open(path).context("open the audit trail")?;
        for line in BufReader::new(file).split(b'\n') {
            let line = line?;
            trail.line_count += 1;
            if scanner.find(&line).is_some() {
                trail.leaks.push(String::from_utf8_lossy(&line).into_owned());
            }
            match serde_json::from_slice::<Value>(&line) {
                Ok(record) => {
                    let id = record["requestID"].as_str().unwrap_or_default().to_owned();
                    *trail.lines_per_request.entry(id).or_default() += 1;
                }
                Err(_) => trail.truncated_lines += 1,
            }
        }
        Ok(trail)
    }

    fn report_violations(&self, seen: &Observations, outcome: &mut CheckReport) {
        let count = |id: &String| self.lines_per_request.get(id).copied().unwrap_or_default();
        let wrong: Vec<_> = seen.request_ids.iter().filter(|id| count(id) != 1).collect();
        for id in wrong.iter().take(MAX_VIOLATIONS_SHOWN) {
            outcome.add_violation(format!("the reply {id} has {} audit lines", count(id)));
        }
        outcome.require(wrong.len() <= MAX_VIOLATIONS_SHOWN, || {
            format!("{} such replies in all", wrong.len())
        });
        for line in self.leaks.iter().take(MAX_VIOLATIONS_SHOWN) {
            outcome.add_violation(format!("an audit line holds a secret: {line}"));
        }
        let distinct: HashSet<_> = seen.request_ids.iter().collect();
        outcome
            .require(distinct.len() == seen.request_ids.len(), || "two replies share an id".into());
    }
}
