//! Fetches a key for the module, through the same client as the module, and checks that it signs.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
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

/// Makes dry runs of Sign until one succeeds, because a policy may allow only some algorithms. Digests
/// come first, because most tools hash the data themselves.
async fn check_signing(nodes: &NodePool, key: &Key) -> Result<()> {
    let usage = spec::lookup(key.public_key().spec()).usage(KeyUsage::SignVerify);
    let Some(UsageAlgorithms::SignVerify(entries)) = usage else {
        return Err(anyhow!("it has no signing algorithm"));
    };
    let mut forms = Vec::new();
    for entry in *entries {
        let is_ed25519 = entry.algorithm == SigningAlgorithm::Ed25519PhSha512;
        let digest_len = entry.digest_len().filter(|_| !is_ed25519);
        forms.extend(digest_len.map(|len| (entry.algorithm, MessageType::Digest, len)));
    }
    let digest_count = forms.len();
    let takes_messages =
        |entry: &&spec::SigningEntry| entry.message_rule(MessageType::Raw).is_some();
    let whole = entries.iter().filter(takes_messages);
    forms.extend(whole.map(|entry| (entry.algorithm, MessageType::Raw, 1)));
    let mut first_refusal = None;
    for (position, (algorithm, message_type, len)) in forms.into_iter().enumerate() {
        let input = json!({
            "KeyId": key.arn(),
            "SigningAlgorithm": algorithm.as_str(),
            "MessageType": message_type.as_str(),
            "Message": STANDARD.encode(vec![0; len]),
            "DryRun": true,
        });
        match call(nodes, Some(key.region()), "Sign", input).await {
            Err(error) if !error.is::<ServiceError>() => return Err(error),
            Err(error) if error_code(&error) != Some("DryRunOperationException") => {
                first_refusal.get_or_insert(error);
            }
            _ => {
                let label = key.label();
                let refused = if digest_count > 0 && position >= digest_count {
                    "digests, which most tools need"
                } else {
                    "some algorithms"
                };
                warn(
                    first_refusal.map(|error| {
                        format!("key {label} signs, but not with {refused}: {error:#}")
                    }),
                );
                return Ok(());
            }
        }
    }
    let refusal = first_refusal.context("it has no signing algorithm")?;
    Err(refusal.context("a dry run of Sign with the key's ARN has failed"))
}

async fn call(
    nodes: &NodePool,
    region: Option<&str>,
    operation: &str,
    input: Value,
) -> Result<Value> {
    nodes.call(region, operation, &input, Instant::now() + TIME_LIMIT).await
}
