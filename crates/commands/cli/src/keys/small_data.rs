//! `keystead key encrypt` and `decrypt`: data that is small enough for KMS to encrypt it itself.

use std::collections::BTreeMap;
use std::io::{IsTerminal, Read, Write, stdin, stdout};

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_api::kms::{DecryptRequest, EncryptRequest};
use keystead_aws_client::{Client, ServiceError};
use keystead_cluster_client::Kms;
use keystead_crypto::blob::ParsedBlob;
use keystead_crypto::spec::MAX_PLAINTEXT_LEN;
use keystead_terminal::output;
use serde_json::json;

use super::print_reply;
use crate::arguments::to_context;

/// Several times the longest ciphertext, in base64 and UTF-16.
const MAX_CIPHERTEXT_BYTES: usize = 64 * 1024;
const REPEATED_NAMES_VARIABLE: &str = "KEYSTEAD_DECRYPT_REPEATED_NAMES";

pub(super) async fn encrypt(
    client: &Client,
    json: bool,
    key: &str,
    context: Vec<(String, String)>,
) -> Result<()> {
    let context = to_context(context)?;
    let plaintext = read_stdin(MAX_PLAINTEXT_LEN + 1)?;
    if plaintext.len() > MAX_PLAINTEXT_LEN {
        let message = format!(
            "KMS encrypts at most 4,096 bytes; for a file of any size, use `keystead encrypt --key {key} FILE`"
        );
        // Scripts get the exit status that they would get if KMS had refused.
        return Err(ServiceError::refusal("ValidationException".into(), message).into());
    }
    let request = EncryptRequest {
        key_id: Some(key.to_owned()),
        plaintext: Some(plaintext.into()),
        encryption_context: context,
        ..Default::default()
    };
    let answer = client.send(&request).await?;
    print_reply(json, &answer, &STANDARD.encode(answer.ciphertext_blob()))
}

pub(super) async fn decrypt(
    client: &Client,
    json: bool,
    key: Option<String>,
    context: Vec<(String, String)>,
) -> Result<()> {
    let context = context_for_decryption(context)?;
    let given = read_stdin(MAX_CIPHERTEXT_BYTES)?;
    ensure!(
        !keystead_esdk::is_message(&given),
        "this is a file of `keystead encrypt`; use `keystead decrypt`"
    );
    let ciphertext = match keystead_files::text::read_from(given.as_slice()) {
        Ok(text) => String::from_iter(text.split_whitespace()),
        // The raw bytes, which `aws kms decrypt` takes from a file.
        Err(_) if ParsedBlob::parse(&given).is_ok() => STANDARD.encode(&given),
        Err(error) => return Err(error).context("read base64, as this is no raw ciphertext"),
    };
    let mut input =
        json!(DecryptRequest { key_id: key, encryption_context: context, ..Default::default() });
    // The server judges the user's base64, so that scripts get the exit status of a refusal.
    input["CiphertextBlob"] = ciphertext.into();
    let answer = client.send_json::<DecryptRequest>(&input).await?;
    if json {
        return output::print_object(true, &answer.json);
    }
    let plaintext = answer.plaintext();
    stdout().write_all(plaintext)?;
    if stdout().is_terminal() && !plaintext.ends_with(b"\n") {
        output::print_line("")?;
    }
    Ok(())
}

fn read_stdin(max_bytes: usize) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    stdin().take(max_bytes as u64).read_to_end(&mut bytes).context("read standard input")?;
    Ok(bytes)
}

/// A context with two values for a name would also open what was encrypted for its last value
/// alone. So, as in the transit API, the user must allow it.
fn context_for_decryption(pairs: Vec<(String, String)>) -> Result<BTreeMap<String, String>> {
    match std::env::var_os(REPEATED_NAMES_VARIABLE).unwrap_or_default().to_str() {
        Some("true") => Ok(pairs.into_iter().collect()),
        Some("false" | "") => to_context(pairs).map_err(|error| {
            anyhow!(
                "{error}; up to 0.4.0, `key encrypt` used only the last value. Pass only that \
                 value, or set {REPEATED_NAMES_VARIABLE}=true"
            )
        }),
        _ => bail!("{REPEATED_NAMES_VARIABLE} must be true or false"),
    }
}
