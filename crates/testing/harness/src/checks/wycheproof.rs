//! Runs Project Wycheproof's vectors through the public API: each key is wrapped and imported as
//! any client would, and each vector is tested with the ordinary KMS operations.

mod der;
mod vectors;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use keystead_crypto::import::{self, WrappingAlgorithm};
use keystead_crypto::public_key::PublicKey;
use keystead_types::KeySpec;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use wycheproof::TestResult;

use self::vectors::{Assertion, Call, Expected, KeyVectors, Plan, Vector};
use super::{CheckReport, CommonArgs};
use crate::client::{Client, Reply, Target};
use crate::node::{Mode, Node};

/// The number of concurrent clients. Two keep the node busy while two wait for RSA wrapping keys.
const CONCURRENT_CLIENTS: usize = 4;
/// Keys with at least this many vectors are always tested. `--keys` samples only the others.
const ALWAYS_TEST_MIN_VECTORS: usize = 5;
const WRAPPING_KEY_SPEC: KeySpec = KeySpec::Rsa2048;

/// The error codes with which an operation may reject a vector.
const REJECTION_CODES: [&str; 3] =
    ["ValidationException", "InvalidCiphertextException", "KMSInvalidMacException"];

/// Arguments of `wycheproof`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Test only a random sample of this many of the keys that have few vectors. Default: all keys.
    #[arg(long)]
    keys: Option<usize>,
}

/// Imports the keys and runs their vectors.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let started = Instant::now();
    let mut plan = Plan::new()?;
    if let Some(keys) = options.keys {
        plan.sample_keys(
            keys,
            ALWAYS_TEST_MIN_VECTORS,
            &mut fastrand::Rng::with_seed(options.common.seed),
        );
    }
    let keys = plan.keys.len();
    let expected = plan.keys.iter().map(|job| job.vectors.len()).sum();
    let node = Node::start(&options.common.binary, Mode::Ephemeral).await?;
    let jobs = Arc::new(Mutex::new(plan.keys.into_iter()));
    let mut callers = JoinSet::new();
    for _ in 0..CONCURRENT_CLIENTS {
        callers.spawn(run_jobs(node.target().clone(), Arc::clone(&jobs)));
    }
    let mut tally = Tally::default();
    while let Some(done) = callers.join_next().await {
        tally.merge(done??);
    }
    let mut outcome = CheckReport::default();
    tally.report_violations(expected, &mut outcome);
    let skipped: Vec<String> = plan
        .skipped
        .iter()
        .map(|((suite, reason), count)| format!("{suite} {count} ({reason})"))
        .collect();
    outcome.summary = format!(
        "{expected} vectors of {keys} imported keys in {} s: {}; left out: {}",
        started.elapsed().as_secs(),
        tally.summary(),
        skipped.join(", ")
    );
    Ok(outcome)
}

/// Takes keys from the shared queue until it is empty. Imports each key and runs its vectors.
async fn run_jobs(
    target: Target,
    jobs: Arc<Mutex<std::vec::IntoIter<KeyVectors>>>,
) -> Result<Tally> {
    let (mut client, mut tally) = (Client::new(target), Tally::default());
    loop {
        let job = jobs.lock().next();
        let Some(job) = job else { return Ok(tally) };
        let key = create_key(&mut client, &job).await?;
        let imported = import(&mut client, &key, &job.material).await?;
        if job.importable {
            imported.output().with_context(|| format!("{} {}", job.suite, job.vectors[0].name))?;
        } else {
            let refused = imported.code() == "IncorrectKeyMaterialException";
            tally.add_count(job.suite, "key refused", job.vectors.len());
            tally.require(refused, || format!("a bad key is taken: {}", job.vectors[0].name));
            continue;
        }
        for vector in &job.vectors {
            let accepted = run_vector(&mut client, &key, vector, &mut tally).await?;
            tally.record(job.suite, vector, accepted);
        }
    }
}

async fn create_key(client: &mut Client, job: &KeyVectors) -> Result<String> {
    let input = json!({
        "Origin": "EXTERNAL",
        "KeySpec": job.spec.as_str(),
        "KeyUsage": job.usage.as_str(),
    });
    client.create_key(&input).await
}

async fn import(client: &mut Client, key: &str, material: &[u8]) -> Result<Reply> {
    let algorithm = WrappingAlgorithm::AesKeyWrapSha256;
    let input = json!({
        "KeyId": key,
        "WrappingAlgorithm": algorithm.as_str(),
        "WrappingKeySpec": WRAPPING_KEY_SPEC.as_str(),
    });
    let given = client.call_ok("GetParametersForImport", &input).await?;
    let public = STANDARD.decode(given["PublicKey"].as_str().context("no public key")?)?;
    let wrapped =
        import::wrap(&PublicKey::parse(WRAPPING_KEY_SPEC, &public)?, algorithm, material)?;
    let input = json!({
        "KeyId": key,
        "ImportToken": given["ImportToken"],
        "EncryptedKeyMaterial": STANDARD.encode(wrapped),
        "ExpirationModel": "KEY_MATERIAL_DOES_NOT_EXPIRE",
    });
    client.call("ImportKeyMaterial", &input).await
}

/// Runs a vector's calls and returns whether all accept it. Records a violation if they disagree.
async fn run_vector(
    client: &mut Client,
    key: &str,
    vector: &Vector,
    tally: &mut Tally,
) -> Result<bool> {
    let mut accepted = Vec::new();
    for call in &vector.calls {
        let mut input = call.input.clone();
        input["KeyId"] = key.into();
        let reply = client.call(call.operation, &input).await?;
        accepted.push(is_accepted(call, &reply).unwrap_or_else(|wrong| {
            tally.violations.push(format!("{} {}: {wrong}", call.operation, vector.name));
            false
        }));
    }
    ensure!(!accepted.is_empty(), "nothing is asked about {}", vector.name);
    let all = accepted.iter().all(|one| *one);
    let agree = all || !accepted.contains(&true);
    tally.require(agree, || format!("the operations differ about {}", vector.name));
    Ok(all)
}

/// Returns whether a response accepts the vector. Fails on an unexpected error or wrong output.
fn is_accepted(call: &Call, reply: &Reply) -> Result<bool, String> {
    let code = reply.code();
    if code != "OK" {
        let fine = reply.status == 400 && REJECTION_CODES.contains(&code.as_str());
        let refusable = matches!(call.assertion, Assertion::Success(_));
        return if fine && refusable { Ok(false) } else { Err(code) };
    }
    let answer = reply.output().map_err(|error| error.to_string())?;
    match &call.assertion {
        Assertion::Success(None) => Ok(true),
        Assertion::Success(Some((member, bytes))) if has_bytes(&answer, member, bytes) => Ok(true),
        Assertion::Success(Some((member, _))) => Err(format!("another {member}")),
        Assertion::Equality(member, bytes) => Ok(has_bytes(&answer, member, bytes)),
    }
}

fn has_bytes(answer: &Value, member: &str, bytes: &[u8]) -> bool {
    answer[member].as_str() == Some(STANDARD.encode(bytes).as_str())
}

/// The numbers of vectors by suite and result, and the violations.
#[derive(Default)]
struct Tally {
    counts: BTreeMap<(&'static str, String), usize>,
    violations: Vec<String>,
}

impl Tally {
    fn add_count(&mut self, suite: &'static str, what: &str, vectors: usize) {
        *self.counts.entry((suite, what.to_owned())).or_default() += vectors;
    }

    fn require(&mut self, holds: bool, text: impl FnOnce() -> String) {
        if !holds {
            self.violations.push(text());
        }
    }

    fn record(&mut self, suite: &'static str, vector: &Vector, accepted: bool) {
        let what = if accepted { "accepted" } else { "refused" };
        let (kind, right) = match vector.expected {
            Expected::Result(TestResult::Valid) => ("valid", accepted),
            Expected::Result(TestResult::Invalid) => ("invalid", !accepted),
            Expected::Result(TestResult::Acceptable) => ("acceptable", true),
            Expected::Unsupported(kind) => (kind, !accepted),
        };
        self.add_count(suite, &format!("{kind} {what}"), 1);
        self.require(right, || format!("{suite} {}: {kind}, but {what}", vector.name));
    }

    fn merge(&mut self, other: Self) {
        for ((suite, what), vectors) in other.counts {
            self.add_count(suite, &what, vectors);
        }
        self.violations.extend(other.violations);
    }

    /// Checks that all vectors ran, and that each suite had accepted and rejected ones.
    fn report_violations(&self, expected: usize, outcome: &mut CheckReport) {
        outcome.violations.clone_from(&self.violations);
        let counted = self.counts.values().sum::<usize>();
        outcome
            .require(counted == expected, || format!("{counted} vectors of {expected} were run"));
        for suite in vectors::SUITES {
            for what in ["valid accepted", "invalid refused"] {
                let count = self.counts.get(&(suite, what.to_owned())).copied();
                outcome.require(count.is_some_and(|count| count > 0), || {
                    format!("no vector of {suite} is {what}")
                });
            }
        }
    }

    fn summary(&self) -> String {
        let counts = self.counts.iter();
        let summary = counts.map(|((suite, what), vectors)| format!("{suite} {vectors} {what}"));
        summary.collect::<Vec<_>>().join(", ")
    }
}
