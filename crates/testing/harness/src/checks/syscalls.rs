//! Uses `strace` to check that each mutation is written to the log and synced before its response.

use std::ffi::OsString;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::Args;
use serde_json::{Value, json};

use super::{CheckReport, CommonArgs};
use crate::client::{Client, Reply};
use crate::node::{Mode, Node};
use crate::strace::{self, Syscall};

const TRACE_FILE: &str = "trace";
const TRACED_SYSCALLS: &str = "trace=write,writev,pwrite64,fsync,fdatasync,sendto,sendmsg";
/// How much data `strace` prints per call: enough for a whole log record or a response's headers.
const MAX_TRACED_BYTES: &str = "8192";

/// Arguments of `syscalls`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of sequential mutations. Each is followed by one read.
    #[arg(long, default_value_t = 200)]
    count: usize,
    /// Succeed only if a mutation is acknowledged without a sync. For builds without fsync.
    #[arg(long)]
    expect_unsynced: bool,
}

struct AckedMutation {
    request_id: String,
    log_index: u64,
}

/// Runs mutations under `strace` and checks the order of each one's write, sync and response.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let mut node =
        Node::start_with_wrapper(&options.common.binary, Mode::Server, strace_argv).await?;
    let mut client = Client::new(node.target().clone());
    let acknowledged = run_workload(&mut client, options).await?;
    node.kill()?;
    let calls = strace::parse(&wait_for_trace(&node.path(TRACE_FILE)).await?);
    let audit = node.audit_path().display().to_string();

    let mut outcome = CheckReport::default();
    let (mut synced, mut unsynced) = (0, 0);
    for mutation in &acknowledged {
        match check_order(&calls, mutation, &audit) {
            Ok(()) => synced += 1,
            Err(OrderViolation::Unsynced) => unsynced += 1,
            Err(OrderViolation::Other(what)) => {
                outcome.add_violation(format!("request {}: {what}", mutation.request_id));
            }
        }
    }
    let syncs = calls.iter().filter(|call| is_log_sync(call)).count();
    outcome.summary = format!(
        "{} mutations: {synced} with log write, then sync, then reply; {unsynced} replied before \
         a sync; {} reads; {} calls traced, {syncs} syncs",
        acknowledged.len(),
        options.count,
        calls.len(),
    );
    if options.expect_unsynced {
        outcome.require(unsynced > 0, || "a build without fsync was not caught".into());
    } else {
        outcome.require(unsynced == 0, || format!("{unsynced} mutations replied without a sync"));
    }
    Ok(outcome)
}

/// Returns the `strace` command. `-D` detaches the tracer, so that the node is the direct child.
fn strace_argv(folder: &Path) -> Vec<OsString> {
    let argv =
        ["strace", "-D", "-f", "-y", "-x", "-s", MAX_TRACED_BYTES, "-e", TRACED_SYSCALLS, "-o"];
    let mut argv: Vec<OsString> = argv.map(OsString::from).into();
    argv.push(folder.join(TRACE_FILE).into());
    argv
}

/// Alternates mutations and reads on one connection.
async fn run_workload(client: &mut Client, options: &Options) -> Result<Vec<AckedMutation>> {
    let mut rng = fastrand::Rng::with_seed(options.common.seed);
    let mut acknowledged = Vec::new();
    let created = client.call_ok("CreateKey", &json!({})).await?;
    let key = created["KeyMetadata"]["KeyId"].clone();
    for number in 0..options.count {
        let (operation, input) = nth_mutation(number, &key);
        let reply = client.call(operation, &input).await?;
        reply.output().context(operation)?;
        acknowledged.push(parse_acked_mutation(&reply)?);
        let (operation, input) = match rng.u8(..3) {
            0 => ("DescribeKey", json!({ "KeyId": key })),
            1 => ("Encrypt", json!({ "KeyId": key, "Plaintext": "AAAA" })),
            _ => ("ListAliases", json!({})),
        };
        client.call_ok(operation, &input).await?;
    }
    Ok(acknowledged)
}

fn nth_mutation(number: usize, key: &Value) -> (&'static str, Value) {
    let alias = format!("alias/a{}", number / 6);
    match number % 6 {
        0 => ("CreateAlias", json!({ "AliasName": alias, "TargetKeyId": key })),
        1 => ("CreateKey", json!({ "Description": alias })),
        2 => ("UpdateKeyDescription", json!({ "KeyId": key, "Description": alias })),
        3 => {
            let tags = json!([{ "TagKey": "number", "TagValue": number.to_string() }]);
            ("TagResource", json!({ "KeyId": key, "Tags": tags }))
        }
        4 => ("UntagResource", json!({ "KeyId": key, "TagKeys": ["number"] })),
        _ => ("DeleteAlias", json!({ "AliasName": alias })),
    }
}

fn parse_acked_mutation(reply: &Reply) -> Result<AckedMutation> {
    Ok(AckedMutation {
        request_id: reply.request_id().context("a reply without its id")?.to_owned(),
        log_index: reply.log_index().context("a reply without its index")?,
    })
}

/// Waits for the tracer to write its last line, and returns the trace.
async fn wait_for_trace(path: &Path) -> Result<String> {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let trace = String::from_utf8_lossy(&std::fs::read(path)?).into_owned();
        let first = trace.split(' ').next().unwrap_or_default();
        let last = format!("{first} ");
        let end_line = |line: &&str| line.starts_with(&last) && line.contains("+++ killed by");
        if trace.lines().rev().take(200).any(|line| end_line(&line)) {
            return Ok(trace);
        }
        if Instant::now() > deadline {
            bail!("the trace {} has no end", path.display());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// The problem found in the system calls of one mutation.
enum OrderViolation {
    Unsynced,
    Other(&'static str),
}

fn check_order(
    calls: &[Syscall],
    mutation: &AckedMutation,
    audit: &str,
) -> Result<(), OrderViolation> {
    let id = mutation.request_id.as_bytes();
    let reply = calls
        .iter()
        .find(|call| call.file.starts_with("socket:") && contains(&call.data, id))
        .ok_or(OrderViolation::Other("its reply is not in the trace"))?;
    let recorded = |call: &&Syscall| call.file == audit && contains(&call.data, id);
    let recorded = calls.iter().find(recorded);
    if recorded.is_none_or(|call| call.end_line >= reply.start_line) {
        return Err(OrderViolation::Other("its audit line was not written before its reply"));
    }
    // Find the log entry by its row key: a length byte (8), then the index in eight bytes.
    let row = [&[8][..], &mutation.log_index.to_be_bytes()].concat();
    let written = calls
        .iter()
        .find(|call| is_log_write(call) && contains(&call.data, &row))
        .or_else(|| {
            calls.iter().find(|call| is_log_write(call) && contains_divided(&call.data, &row))
        })
        .ok_or(OrderViolation::Other("its entry's write to the log is not in the trace"))?;
    let synced = calls.iter().any(|call| {
        is_log_sync(call)
            && call.file == written.file
            && call.result == Some(0)
            && call.start_line > written.end_line
            && call.end_line < reply.start_line
    });
    if synced { Ok(()) } else { Err(OrderViolation::Unsynced) }
}

fn is_log_write(call: &Syscall) -> bool {
    call.file.ends_with(".log") && call.name.contains("write")
}

fn is_log_sync(call: &Syscall) -> bool {
    matches!(call.name.as_str(), "fsync" | "fdatasync") && call.file.ends_with(".log")
}

/// RocksDB divides a record at each 32 KiB of its log. The next fragment has a header of seven bytes,
/// which ends with its type: 3 for a middle one, 4 for the last.
fn contains_divided(data: &[u8], part: &[u8]) -> bool {
    const HEADER: usize = 7;
    let is_divided = |window: &[u8]| {
        (1..part.len()).take_while(|at| window[..*at] == part[..*at]).any(|at| {
            matches!(window[at + HEADER - 1], 3 | 4) && window[at + HEADER..] == part[at..]
        })
    };
    data.windows(part.len() + HEADER).any(is_divided)
}

fn contains(data: &[u8], part: &[u8]) -> bool {
    data.windows(part.len()).any(|window| window == part)
}
