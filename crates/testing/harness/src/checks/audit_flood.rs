//! Sends unauthenticated requests at full speed. Checks that they stop no other caller, and that
//! they displace no record of a change.

use std::collections::HashSet;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use clap::Args;
use http::Request;
use http_body_util::Full;
use serde_json::json;

use super::{CheckReport, CommonArgs, run_workers};
use crate::client::{Client, Target};
use crate::node::Node;

const CONNECTIONS: usize = 16;
const CALL_INTERVAL: Duration = Duration::from_millis(100);
/// So small that the records of the flood alone exceed it.
const SETTINGS: &str = "max_size = \"2MiB\"\n";

/// Arguments of `audit-flood`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Duration of the flood, in seconds.
    #[arg(long, default_value_t = 600)]
    seconds: u64,
}

pub async fn run(options: &Options) -> Result<CheckReport> {
    let node = Node::start_with_config(&options.common.binary, SETTINGS).await?;
    let (target, mut client) = (node.target().clone(), Client::new(node.target().clone()));
    let mut keys = HashSet::from([client.create_key(&json!({})).await?]);
    let encrypt = json!({ "KeyId": keys.iter().next(), "Plaintext": "AA==" });
    let until = Instant::now() + Duration::from_secs(options.seconds);
    let flood =
        tokio::spawn(run_workers(CONNECTIONS, move |number| flood(target.clone(), number, until)));
    let (mut calls, mut slowest) = (0, Duration::ZERO);
    while Instant::now() < until {
        let started = Instant::now();
        client.call_ok("Encrypt", &encrypt).await.context("during the flood")?;
        (calls, slowest) = (calls + 1, slowest.max(started.elapsed()));
        if calls % 10 == 0 {
            keys.insert(client.create_key(&json!({})).await.context("during the flood")?);
        }
        tokio::time::sleep(CALL_INTERVAL).await;
    }
    let sent: u64 = flood.await??.iter().sum();
    let found = node.run_command(&["audit", "export", "--operation", "CreateKey"])?;
    let lost = keys
        .iter()
        .filter(|key| found.lines().filter(|line| line.contains(*key)).count() != 1)
        .count();
    let summary = format!(
        "{sent} unauthenticated requests in {} s; {calls} Encrypt calls beside them, the slowest {} ms; \
         {} changes, {lost} without their record; the plain file has {} MB",
        options.seconds,
        slowest.as_millis(),
        keys.len(),
        fs::metadata(node.audit_path())?.len() / 1_000_000,
    );
    let mut report = CheckReport { summary, violations: Vec::new() };
    report.require(lost == 0, || "records of changes are gone".to_owned());
    let is_counted =
        fs::read_to_string(node.audit_path())?.contains("CountUnauthenticatedRequests");
    report.require(is_counted || options.seconds < 90, || "no record counts the flood".to_owned());
    node.run_command(&["audit", "verify"])?;
    Ok(report)
}

/// Returns how many requests were answered.
async fn flood(target: Target, number: usize, until: Instant) -> Result<u64> {
    let policies = (1..=63)
        .map(|at| format!("&PolicyArns.member.{at}.arn={}", format!("{at:08}").repeat(250)));
    let large = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleSessionName=ab&WebIdentityToken=abcd\
                 &RoleArn=arn:aws:iam::111122223333:role/r"
        .to_owned();
    let (content_type, body) = match number % 4 {
        0 => (
            "application/x-www-form-urlencoded",
            Bytes::from(large + &policies.collect::<String>()),
        ),
        _ => ("application/x-amz-json-1.1", Bytes::new()),
    };
    let mut request = Request::post("/").header("host", "kms").header("content-type", content_type);
    if number % 4 == 1 {
        request = request.header("x-amz-target", "TrentService.Decrypt");
    }
    let (request, mut client, mut count) = (request.body(Full::new(body))?, Client::new(target), 0);
    while Instant::now() < until {
        count += u64::from(client.send(request.clone()).await.is_ok());
    }
    Ok(count)
}
