//! Compares Encrypt by a grantee with many grants of the key with Encrypt by a grantee with one.

use anyhow::{Context, Result};
use clap::Args;
use serde_json::json;

use super::bench::{self, measure_http_rate, median};
use super::{CheckReport, run_workers};
use crate::client::{Client, Target};
use crate::node::{Mode, Node};

const GRANTEE_ACCOUNT: &str = "444455556666";
const CREATORS: usize = 16;

/// Arguments of `bench-grants`. `--least` is not used.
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
    let node = Node::start(&load.common.binary, Mode::Server).await?;
    let grantee = node.create_account(GRANTEE_ACCOUNT)?;
    let mut requests = Vec::new();
    for count in [1, *grants] {
        let key = key_with_grants(node.target(), count).await?;
        let context = json!({ "application": "disks", "volume": (count / 2).to_string() });
        let input = json!({ "KeyId": key, "Plaintext": "AAAA", "EncryptionContext": context });
        requests.push(grantee.signed_kms_request("Encrypt", input.to_string().into(), &[])?);
    }
    let mut rounds = Vec::new();
    for _ in 0..load.rounds {
        let with_one = measure_http_rate(grantee.address, &requests[0], load).await?;
        rounds.push((with_one, measure_http_rate(grantee.address, &requests[1], load).await?));
    }
    let summary = format!(
        "{:.0}/s with one grant, {:.0}/s with {grants} (ratio {:.2})",
        median(rounds.iter().map(|(one, _)| *one)),
        median(rounds.iter().map(|(_, many)| *many)),
        median(rounds.iter().map(|(one, many)| many / one)),
    );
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
