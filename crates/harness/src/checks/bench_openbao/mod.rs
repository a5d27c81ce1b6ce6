//! Compares the cryptographic operations of a production node with OpenBao's transit engine.

mod openbao;

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use http::Request;
use http_body_util::Full;
use serde_json::json;

use super::CheckReport;
use super::bench::{self, base64_plaintext, measure_http_rate, median};
use crate::client::Client;
use crate::node::Node;
use openbao::OpenBao;

const NO_QUOTAS: &str = "[[request_quota]]\nsymmetric = 1000000\necc = 1000000\nrsa = 1000000\n";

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

/// Arguments of `bench-openbao`. `--least` is not used.
#[derive(Debug, Args)]
#[group(skip)]
pub struct Options {
    #[command(flatten)]
    load: bench::Options,
    /// The program `bao`.
    #[arg(long, value_name = "FILE")]
    openbao: PathBuf,
    /// A released program to measure, too.
    #[arg(long, value_name = "FILE")]
    released: Option<PathBuf>,
}

pub async fn run(Options { load, openbao, released }: &Options) -> Result<CheckReport> {
    let bao = OpenBao::start(openbao).await?;
    let mut nodes = Vec::new();
    for binary in std::iter::once(&load.common.binary).chain(released) {
        nodes.push(Node::start_with_config(binary, NO_QUOTAS).await?);
    }
    let mut summary = format!("per second, beside OpenBao {}", bao.version);
    for (name, work) in WORK {
        let mut calls = vec![openbao_call(&bao, work).await?];
        for node in &nodes {
            calls.push(keystead_call(node, work).await?);
        }
        let (mut rounds, recorded_before) = (Vec::new(), bao.audit_bytes()?);
        for _ in 0..load.rounds {
            let mut rates = Vec::new();
            for (address, request) in &calls {
                rates.push(measure_http_rate(*address, request, load).await.context(name)?);
            }
            rounds.push(rates);
        }
        ensure!(bao.audit_bytes()? > recorded_before, "OpenBao writes no audit records");
        let rate = |at: usize| median(rounds.iter().map(|rates| rates[at]));
        let ratio = |at: usize| median(rounds.iter().map(|rates| rates[at] / rates[0]));
        summary += &format!("; {name}: {:.0} and {:.0} (ratio {:.1}", rate(1), rate(0), ratio(1));
        if released.is_some() {
            summary += &format!(", the release {:.1}", ratio(2));
        }
        summary.push(')');
    }
    Ok(CheckReport { summary, violations: Vec::new() })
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

async fn openbao_call(bao: &OpenBao, work: Work) -> Result<Call> {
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
