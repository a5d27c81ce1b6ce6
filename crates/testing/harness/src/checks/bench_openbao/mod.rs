//! Compares the cryptographic operations of a production node with OpenBao's transit engine.

mod openbao;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::available_parallelism;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use futures::future::try_join_all;
use http::Request;
use http_body_util::Full;
use keystead_crypto::bearer_token;
use serde_json::json;

use super::CheckReport;
use super::bench::{self, base64_plaintext, measure_http_rate};
use super::rounds::Rounds;
use crate::client::{Client, Target};
use crate::node::{ACCOUNT, NO_QUOTAS, Node};
use openbao::{OpenBao, VaultApi};

#[derive(Clone, Copy)]
enum Work {
    Encrypt,
    Decrypt,
    DataKey,
    /// The key spec and the algorithm of KMS, and the key type of OpenBao.
    Sign([&'static str; 3]),
}

const WORK: [(&str, Work); 5] = [
    ("Encrypt", Work::Encrypt),
    ("Decrypt", Work::Decrypt),
    ("data key", Work::DataKey),
    ("P-256 Sign", Work::Sign(["ECC_NIST_P256", "ECDSA_SHA_256", "ecdsa-p256"])),
    ("RSA-2048 Sign", Work::Sign(["RSA_2048", "RSASSA_PSS_SHA_256", "rsa-2048"])),
];

type Call = (SocketAddr, Request<Full<Bytes>>);

/// Arguments of `bench-openbao`.
#[derive(Debug, Args)]
#[group(skip)]
pub struct Options {
    #[command(flatten)]
    load: bench::Options,
    /// The program `bao`.
    #[arg(long, value_name = "FILE")]
    openbao: PathBuf,
    /// Send the node the same requests as OpenBao, for the first three kinds of work.
    #[arg(long)]
    transit: bool,
    /// With --transit: the node first creates so many tokens, and the calls use one of them.
    #[arg(long, value_name = "COUNT", default_value_t = 0, requires = "transit")]
    tokens: usize,
}

/// Returns one figure for each kind of work, and one for RSA beside OpenSSL.
pub async fn run(Options { load, openbao, transit, tokens }: &Options) -> Result<CheckReport> {
    if *transit {
        return run_transit(load, openbao, *tokens).await;
    }
    let baos = [OpenBao::start(openbao, false).await?, OpenBao::start(openbao, true).await?];
    let mut nodes = Vec::new();
    for program in load.programs() {
        nodes.push(Node::start_with_config(program, NO_QUOTAS).await?);
    }
    let mut figures = Vec::new();
    for (name, work) in WORK {
        let mut calls = Vec::new();
        for bao in &baos {
            calls.push(transit_call(&bao.api, work).await?);
        }
        for node in &nodes {
            calls.push(keystead_call(node, work).await?);
        }
        let (is_rsa, recorded_before) = (name.starts_with("RSA"), baos[1].audit_bytes()?);
        let things = calls.len() + usize::from(is_rsa);
        let rounds = Rounds::measure(load.rounds, things, async |at| match calls.get(at) {
            Some((address, request)) => {
                measure_http_rate(*address, request, load).await.context(name)
            }
            None => openssl_signatures_per_second(load.seconds),
        })
        .await?;
        ensure!(baos[1].audit_bytes()? > recorded_before, "OpenBao writes no audit records");
        figures.push(load.with_release(|program| {
            let at = baos.len() + program;
            let (rate, plain, audited) =
                (rounds.median(at), rounds.ratio(at, 0), rounds.ratio(at, 1));
            format!("{rate:.0}/s, {plain:.1} and {audited:.1} times")
        }));
        if is_rsa {
            let share = |program| rounds.ratio(baos.len() + program, calls.len());
            figures.push(load.with_release(|program| format!("{:.2} of its rate", share(program))));
        }
    }
    Ok(CheckReport { summary: figures.join("; "), violations: Vec::new() })
}

/// Compares the node's transit API with OpenBao's, which is called with its root token.
async fn run_transit(load: &bench::Options, openbao: &Path, tokens: usize) -> Result<CheckReport> {
    let bao = OpenBao::start(openbao, false).await?;
    let program = load.programs().next().context("no program")?;
    let settings = format!("{NO_QUOTAS}[transit]\naccount = \"{ACCOUNT}\"\n");
    let node = Node::start_with_config(program, &settings).await?;
    let target = node.target();
    let token = bearer_token::of_access_key(&target.access_key_id, &target.secret_access_key);
    let mut api = VaultApi { address: target.address, token };
    if let Some(token) = create_tokens(&api, tokens).await? {
        api.token = token;
    }
    let mut figures = Vec::new();
    for (name, work) in WORK.into_iter().filter(|(_, work)| !matches!(work, Work::Sign(_))) {
        let calls = [transit_call(&bao.api, work).await?, transit_call(&api, work).await?];
        let rounds = Rounds::measure(load.rounds, calls.len(), async |at| {
            measure_http_rate(calls[at].0, &calls[at].1, load).await.context(name)
        })
        .await?;
        figures.push(format!("{:.0}/s, {:.1} times", rounds.median(1), rounds.ratio(1, 0)));
    }
    Ok(CheckReport { summary: figures.join("; "), violations: Vec::new() })
}

/// Returns one of the new tokens.
async fn create_tokens(api: &VaultApi, count: usize) -> Result<Option<String>> {
    const CONNECTIONS: usize = 50;
    let request = api.request("auth/token/create", &json!({}))?;
    let creators = (0..CONNECTIONS).map(async |first| {
        let (mut client, mut token) = (Client::new(Target::new(api.address, "", None)), None);
        for _ in (first..count).step_by(CONNECTIONS) {
            let created = client.send(request.clone()).await?.output().context("create a token")?;
            token = created["auth"]["client_token"].as_str().map(str::to_owned);
        }
        anyhow::Ok(token)
    });
    Ok(try_join_all(creators).await?.into_iter().flatten().next())
}

/// Runs `openssl speed` for RSA-2048 on all processors.
fn openssl_signatures_per_second(seconds: u64) -> Result<f64> {
    let arguments = format!(
        "speed -elapsed -mr -multi {} -seconds {seconds} rsa2048",
        available_parallelism()?
    );
    let output = Command::new("openssl").args(arguments.split(' ')).output().context("openssl")?;
    let printed = String::from_utf8_lossy(&output.stdout);
    let rate = printed.lines().find_map(|line| line.strip_prefix("+F2:")?.split(':').nth(2));
    Ok(rate.context("openssl speed printed no result")?.parse()?)
}

async fn keystead_call(node: &Node, work: Work) -> Result<Call> {
    let (target, data) = (node.target(), base64_plaintext());
    let mut client = Client::new(target.clone());
    let key = match work {
        Work::Sign([spec, ..]) => json!({ "KeySpec": spec, "KeyUsage": "SIGN_VERIFY" }),
        _ => json!({}),
    };
    let key = client.create_key(&key).await?;
    let encrypt = json!({ "KeyId": key, "Plaintext": data });
    let (operation, input) = match work {
        Work::Encrypt => ("Encrypt", encrypt),
        Work::Decrypt => {
            let encrypted = client.call_ok("Encrypt", &encrypt).await?;
            ("Decrypt", json!({ "CiphertextBlob": encrypted["CiphertextBlob"] }))
        }
        Work::DataKey => ("GenerateDataKey", json!({ "KeyId": key, "KeySpec": "AES_256" })),
        Work::Sign([_, algorithm, _]) => {
            ("Sign", json!({ "KeyId": key, "Message": data, "SigningAlgorithm": algorithm }))
        }
    };
    Ok((target.address, target.signed_kms_request(operation, input.to_string().into(), &[])?))
}

async fn transit_call(bao: &VaultApi, work: Work) -> Result<Call> {
    // Each key has the name of its type.
    let key = if let Work::Sign([.., kind]) = work { kind } else { "aes256-gcm96" };
    bao.call(&format!("transit/keys/{key}"), &json!({ "type": key })).await?;
    let encrypt = json!({ "plaintext": base64_plaintext() });
    let (operation, input) = match work {
        Work::Encrypt => ("encrypt", encrypt),
        Work::Decrypt => {
            let encrypted = bao.call(&format!("transit/encrypt/{key}"), &encrypt).await?;
            ("decrypt", json!({ "ciphertext": encrypted["data"]["ciphertext"] }))
        }
        Work::DataKey => ("datakey/plaintext", json!({ "bits": 256 })),
        Work::Sign(_) => ("sign", json!({ "input": base64_plaintext() })),
    };
    Ok((bao.address, bao.request(&format!("transit/{operation}/{key}"), &input)?))
}
