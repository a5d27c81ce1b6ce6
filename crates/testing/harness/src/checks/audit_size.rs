//! Measures the size of a large audit trail, the memory that it costs, and the time of a search.
//!
//! The records are real ones of a node, with the ids, users, keys and times exchanged. They go into
//! its plain file, and the node stores, packs and indexes them as it does all records.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use fastrand::Rng;
use keystead_audit::event_id;
use keystead_types::{RequestId, UnixMillis, lower_hex};
use serde_json::{Value, json};

use super::rounds::median;
use super::{CheckReport, CommonArgs};
use crate::client::Client;
use crate::node::{ACCOUNT, Mode, Node};

const USERS: usize = 1000;
const RECORDS_PER_SECOND: u64 = 5000;
const SEARCHES: usize = 21;
const MAX_BYTES_PER_RECORD: f64 = 150.0;
const MAX_PAGE_MS: f64 = 200.0;
const MAX_MORE_MEMORY: u64 = 64_000_000;
const USER_AGENT: &str = "Boto3/1.45.8 md/Botocore#1.45.8 ua/2.1 os/linux#6.1 lang/python#3.11.7";

/// Arguments of `audit-size`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    #[arg(long, default_value_t = 10_000_000)]
    records: u64,
    /// Number of keys, which all are used equally often.
    #[arg(long, default_value_t = 100_000)]
    keys: usize,
}

pub async fn run(options: &Options) -> Result<CheckReport> {
    let mut node = Node::start(&options.common.binary, Mode::Server).await?;
    let templates = templates(&node).await?;
    first_page(&node, "none").await?;
    let (memory_before, dir) = (node.resident_bytes()?, node.path("audit.json.d"));
    node.kill()?;
    fs::remove_dir_all(&dir)?;
    let mut rng = Rng::with_seed(options.common.seed);
    let keys = write_records(&node.audit_path(), &templates, options, &mut rng)?;
    let plain_bytes = fs::metadata(node.audit_path())?.len();
    node.restart().await?;
    let mut memory = 0;
    while !is_packed(&node, &dir)? {
        memory = memory.max(node.resident_bytes()?);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let files: Vec<_> = fs::read_dir(dir.join("earlier"))?.collect::<Result<_, _>>()?;
    let bytes: u64 = files.iter().flat_map(|file| file.metadata()).map(|file| file.len()).sum();
    let mut times = [Vec::new(), Vec::new()];
    for (at, key) in keys.iter().take(SEARCHES).flat_map(|key| [(0, key), (1, key)]) {
        if at == 0 {
            for file in &files {
                rustix::fs::fadvise(
                    File::open(file.path())?,
                    0,
                    None,
                    rustix::fs::Advice::DontNeed,
                )?;
            }
        }
        let started = Instant::now();
        ensure!(first_page(&node, key).await? > 0, "no record of key {key}");
        times[at].push(started.elapsed().as_secs_f64() * 1000.0);
        memory = memory.max(node.resident_bytes()?);
    }
    let [(cold, slowest_cold), (warm, slowest)] =
        times.map(|times| (median(times.iter().copied()), times.into_iter().fold(0.0, f64::max)));
    let (per_record, more) =
        (bytes as f64 / options.records as f64, memory.saturating_sub(memory_before));
    let summary = format!(
        "{} records of {} keys: {per_record:.0} bytes each with index and journal, {} before packing; first \
         page for one key in {warm:.0} ms, at most {slowest:.0}, and with an empty page cache in {cold:.0} ms, \
         at most {slowest_cold:.0}; at most {} MB more memory",
        options.records,
        options.keys,
        plain_bytes / options.records,
        more / 1_000_000,
    );
    let mut report = CheckReport { summary, violations: Vec::new() };
    report.require(per_record <= MAX_BYTES_PER_RECORD, || "the records are too large".to_owned());
    report.require(cold <= MAX_PAGE_MS && slowest <= MAX_PAGE_MS, || {
        "the search is too slow".to_owned()
    });
    report.require(more <= MAX_MORE_MEMORY, || "the node needs too much memory".to_owned());
    Ok(report)
}

/// Returns records of Encrypt, Decrypt and GenerateDataKey, split at `@`. Every other part is the
/// name of what is to be put there.
async fn templates(node: &Node) -> Result<Vec<Vec<String>>> {
    let mut client = Client::new(node.target().clone());
    let key = client.create_key(&json!({})).await?;
    client.call_ok("Encrypt", &json!({ "KeyId": key, "Plaintext": "AA==" })).await?;
    let made =
        client.call_ok("GenerateDataKey", &json!({ "KeyId": key, "KeySpec": "AES_256" })).await?;
    client.call_ok("Decrypt", &json!({ "CiphertextBlob": made["CiphertextBlob"] })).await?;
    let template = |line: &str| {
        let record: Value = serde_json::from_str(line)?;
        let text = |value: &Value| value.as_str().map(str::to_owned).context("a field is missing");
        let identity =
            line.split_once("\"userIdentity\":").and_then(|(_, rest)| rest.split_once('}'));
        let replacements = [
            (format!("{}}}", identity.context("no identity")?.0), "@identity@"),
            (text(&record["eventTime"])?, "@time@"),
            (text(&record["eventID"])?, "@event@"),
            (text(&record["requestID"])?, "@request@"),
            (text(&record["sourceIPAddress"])?, "@address@"),
            (text(&made["KeyMaterialId"])?, "@material@"),
            (key.rsplit('/').next().unwrap_or_default().to_owned(), "@key@"),
            ("\"userAgent\":\"".to_owned(), "\"userAgent\":\"@agent@"),
        ];
        let line = replacements
            .iter()
            .fold(format!("{line}\n"), |line, (old, new)| line.replace(old, new));
        Ok(line.split('@').map(str::to_owned).collect())
    };
    fs::read_to_string(node.audit_path())?.lines().rev().take(3).map(template).collect()
}

/// Returns the key ids.
fn write_records(
    path: &Path,
    templates: &[Vec<String>],
    options: &Options,
    rng: &mut Rng,
) -> Result<Vec<String>> {
    let uuid = |rng: &mut Rng| RequestId::from_random(rng.u128(..).to_be_bytes()).to_string();
    let material =
        |rng: &mut Rng| lower_hex(&[rng.u128(..), rng.u128(..)].map(u128::to_be_bytes).concat());
    let keys: Vec<_> = (0..options.keys).map(|_| (uuid(rng), material(rng))).collect();
    let user = |number: usize| {
        let mut id =
            |length| String::from_iter((0..length).map(|_| rng.digit(32).to_ascii_uppercase()));
        let identity = format!(
            r#"{{"type":"IAMUser","principalId":"AIDA{}","arn":"arn:aws:iam::{ACCOUNT}:user/service-{number}","accountId":"{ACCOUNT}","accessKeyId":"AKIA{}","userName":"service-{number}"}}"#,
            id(17),
            id(16),
        );
        (identity, format!("10.0.{}.{}", number / 250, number % 250))
    };
    let users: Vec<_> = (0..USERS).map(user).collect();
    let start = keystead_aws_client::now().0 - options.records * 1000 / RECORDS_PER_SECOND;
    let (mut file, mut time) =
        (BufWriter::with_capacity(1 << 20, File::create(path)?), String::new());
    for number in 0..options.records {
        let now = UnixMillis(start + number * 1000 / RECORDS_PER_SECOND);
        if number % RECORDS_PER_SECOND == 0 {
            time = now.to_string();
        }
        let (event, request) = (event_id(now, rng.u64(..).to_be_bytes()).to_string(), uuid(rng));
        let ((key, material), (identity, address)) =
            (&keys[rng.usize(..keys.len())], &users[rng.usize(..USERS)]);
        for part in &templates[rng.usize(..templates.len())] {
            let text: &str = match part.as_str() {
                "identity" => identity,
                "time" => &time,
                "event" => &event,
                "request" => &request,
                "address" => address,
                "material" => material,
                "key" => key,
                "agent" => USER_AGENT,
                text => text,
            };
            file.write_all(text.as_bytes())?;
        }
    }
    file.flush()?;
    Ok(keys.into_iter().map(|(key, _)| key).collect())
}

/// Returns whether the node has read and packed the whole plain file.
fn is_packed(node: &Node, dir: &Path) -> Result<bool> {
    let Ok(entries) = fs::read_dir(dir.join("earlier")) else { return Ok(false) };
    let is_plain =
        |entry: fs::DirEntry| entry.path().extension().is_some_and(|ending| ending == "jsonl");
    // The command fails as long as the file is being read.
    let search = ["audit", "search", "--until", "1971-01-01"];
    let reading = || {
        node.try_command(&search)
            .map(|output| String::from_utf8_lossy(&output.stderr).contains("being read"))
    };
    Ok(!entries.flatten().any(is_plain)
        && !reading()?
        && !fs::read_dir(dir.join("earlier"))?.flatten().any(is_plain))
}

/// Returns the number of records on the first page of LookupEvents for a key.
async fn first_page(node: &Node, key: &str) -> Result<usize> {
    let input =
        json!({ "LookupAttributes": [{ "AttributeKey": "ResourceName", "AttributeValue": key }] });
    let request =
        node.target().signed_cloudtrail_request("LookupEvents", input.to_string().into())?;
    let output = Client::new(node.target().clone()).send(request).await?.output()?;
    let events = output["Events"].as_array().context("no events")?;
    Ok(events.iter().filter(|event| event["EventName"] != "AuditRecordsMissing").count())
}
