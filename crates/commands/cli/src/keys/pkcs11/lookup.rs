//! Fetches a key for the module, through the same client as the module, and checks that it signs.

use std::time::Duration;

use anyhow::{Error, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::future::join_all;
use keystead_api::kms::{GetPublicKeyResponse, KeyUsageType};
use keystead_aws_client::node_pool::NodePool;
use keystead_aws_client::{ServiceError, error_code};
use keystead_cluster_client::Reply;
use keystead_crypto::spec::{self, UsageAlgorithms};
use keystead_pkcs11_file::Key;
use keystead_terminal::prompt::warn;
use keystead_types::{Arn, KeyUsage, MessageType, SigningAlgorithm};
use serde_json::{Value, json};
use tokio::time::Instant;

/// The module waits as long for one signature.
const TIME_LIMIT: Duration = Duration::from_secs(10);
const TIME_FOR_ENDPOINT: Duration = Duration::from_secs(3);

/// `name` is a key id, an ARN or an alias.
pub(super) async fn signing_key(nodes: &NodePool, name: &str) -> Result<Key> {
    let arn = Arn::parse(name);
    let region = arn.map(|arn| arn.region).filter(|region| !region.is_empty());
    let answer = match call(nodes, region, "GetPublicKey", json!({ "KeyId": name })).await {
        Err(error) if error_code(&error) == Some("UnsupportedOperationException") => {
            return Err(
                error.context("it is a symmetric key; the module needs one for SIGN_VERIFY")
            );
        }
        answer => Reply::<GetPublicKeyResponse>::read(answer?)?,
    };
    ensure!(
        answer.key_usage() == KeyUsageType::SignVerify,
        "it is a key for {}; the module needs one for SIGN_VERIFY",
        answer.key_usage().as_text()
    );
    let resource = arn.map_or(name, |arn| arn.resource);
    let label = resource.strip_prefix("alias/").or(resource.strip_prefix("key/"));
    let key_spec = answer.key_spec().as_text().parse()?;
    let key = Key::new(label.unwrap_or(resource), answer.key_id(), key_spec, answer.public_key())?;
    check_signing(nodes, &key).await?;
    Ok(key)
}

/// Warns of each endpoint that the module could not use. It may only be down, so that is no error.
pub(super) async fn check_endpoints(urls: &[String], key: &Key) {
    let check = async |url: &String| {
        let node = NodePool::new(vec![url.clone()]);
        let input = json!({ "KeyId": key.arn() });
        let deadline = Instant::now() + TIME_FOR_ENDPOINT;
        let error = node.call(Some(key.region()), "GetPublicKey", &input, deadline).await.err()?;
        Some(format!("the module cannot use {url} now: {error:#}"))
    };
    // The only endpoint has served the other calls.
    if urls.len() > 1 {
        warn(join_all(urls.iter().map(check)).await.into_iter().flatten());
    }
}

/// Makes a dry run of Sign with each algorithm, because a policy may allow only some. With RSA and ECDSA,
/// most tools send a digest.
async fn check_signing(nodes: &NodePool, key: &Key) -> Result<()> {
    let usage = spec::lookup(key.public_key().spec()).usage(KeyUsage::SignVerify);
    let Some(UsageAlgorithms::SignVerify(entries)) = usage else {
        bail!("it has no signing algorithm");
    };
    let mut can_sign = false;
    let mut refused_uses = Vec::new();
    let mut first_refusal = None;
    // Few tools know Ed25519ph.
    for entry in entries.iter().filter(|entry| entry.algorithm != SigningAlgorithm::Ed25519PhSha512)
    {
        let algorithm = entry.algorithm;
        if let Some(len) = entry.digest_len() {
            let refusal = dry_run(nodes, key, algorithm, MessageType::Digest, len).await?;
            let Some(refusal) = refusal else {
                can_sign = true;
                continue;
            };
            first_refusal.get_or_insert(refusal);
        }
        match dry_run(nodes, key, algorithm, MessageType::Raw, 1).await? {
            Some(refusal) => {
                first_refusal.get_or_insert(refusal);
                refused_uses.push(algorithm.to_string());
            }
            None => {
                can_sign = true;
                refused_uses.extend(entry.digest_len().map(|_| format!("digests for {algorithm}")));
            }
        }
    }
    let Some(refusal) = first_refusal else { return Ok(()) };
    if !can_sign {
        return Err(refusal.context("a dry run of Sign with the key's ARN has failed"));
    }
    let refused_uses = refused_uses.join(", ");
    warn([format!(
        "some tools cannot use key {}, because the cluster refuses {refused_uses}: {refusal:#}",
        key.label()
    )]);
    Ok(())
}

/// Returns the cluster's refusal, or `None` if it would sign.
async fn dry_run(
    nodes: &NodePool,
    key: &Key,
    algorithm: SigningAlgorithm,
    message_type: MessageType,
    message_len: usize,
) -> Result<Option<Error>> {
    let input = json!({
        "KeyId": key.arn(),
        "SigningAlgorithm": algorithm.as_str(),
        "MessageType": message_type.as_str(),
        "Message": STANDARD.encode(vec![0; message_len]),
        "DryRun": true,
    });
    match call(nodes, Some(key.region()), "Sign", input).await {
        Err(error) if error_code(&error) == Some("DryRunOperationException") => Ok(None),
        Err(error) if error.is::<ServiceError>() => Ok(Some(error)),
        answer => answer.map(|_| None),
    }
}

async fn call(
    nodes: &NodePool,
    region: Option<&str>,
    operation: &str,
    input: Value,
) -> Result<Value> {
    nodes.call(region, operation, &input, Instant::now() + TIME_LIMIT).await
}
