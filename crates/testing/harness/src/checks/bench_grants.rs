//! Compares Encrypt by a grantee with many grants of the key with Encrypt by a grantee with one.

use anyhow::{Context, Result};
use clap::Args;
use serde_json::json;

use super::bench::{self, measure_http_rate};
use super::rounds::Rounds;
use super::{CheckReport, run_workers};
use crate::client::{Client, Target};
use crate::node::{Mode, Node};

const GRANTEE_ACCOUNT: &str = "444455556666";
const CREATORS: usize = 16;

/// Arguments of `bench-grants`.
#[derive(Debug, Args)]
#[group(skip)]
pub struct Options {
    #[command(flatten)]
    load: bench::Options,
    /// Number of grants. Each is for the encryption context of another volume.
    #[arg(long, default_value_t = 10_000)]
    grants: usize,
}

pub async fn run(Options { load, grants }: &Options) -> Result<CheckReport> {
    let (mut nodes, mut calls) = (Vec::new(), Vec::new());
    for program in load.programs() {
        let node = Node::start(program, Mode::Server).await?;
        let grantee = node.create_account(GRANTEE_ACCOUNT)?;
        for count in [1, *grants] {
            let key = key_with_grants(node.target(), count).await?;
            let context = json!({ "application": "disks", "volume": (count / 2).to_string() });
            let input = json!({ "KeyId": key, "Plaintext": "AAAA", "EncryptionContext": context });
            let request = grantee.signed_kms_request("Encrypt", input.to_string().into(), &[])?;
            calls.push((grantee.address, request));
        }
        nodes.push(node);
    }
    let measure = async |at: usize| measure_http_rate(calls[at].0, &calls[at].1, load).await;
    let rounds = Rounds::measure(load.rounds, calls.len(), measure).await?;
    let summary = load.with_release(|program| {
        let (one, many) = (2 * program, 2 * program + 1);
        format!("{:.0}/s, {:.2} times that with one", rounds.median(many), rounds.ratio(many, one))
    });
    Ok(CheckReport { summary, violations: Vec::new() })
}

/// Returns the ARN of a new key.
async fn key_with_grants(owner: &Target, count: usize) -> Result<String> {
    let created = Client::new(owner.clone()).call_ok("CreateKey", &json!({})).await?;
    let key = created["KeyMetadata"]["Arn"].as_str().context("a key without ARN")?.to_owned();
    let creator = |first: usize| {
        let (mut client, key) = (Client::new(owner.clone()), key.clone());
        async move {
            for volume in (first..count).step_by(CREATORS) {
                let context = json!({ "application": "disks", "volume": volume.to_string() });
                let grant = json!({
                    "KeyId": key,
                    "GranteePrincipal": format!("arn:aws:iam::{GRANTEE_ACCOUNT}:root"),
                    "Operations": ["Encrypt", "Decrypt"],
                    "Constraints": { "EncryptionContextSubset": context },
                });
                client.call_ok("CreateGrant", &grant).await?;
            }
            Ok(())
        }
    };
    run_workers(CREATORS, creator).await?;
    Ok(key)
}
