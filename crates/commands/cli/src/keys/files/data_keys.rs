//! Gets the data key of a file from KMS, as the AWS Encryption SDK's KMS keyrings do.

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use keystead_api::kms::{DecryptRequest, EncryptRequest, GenerateDataKeyRequest};
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::Kms;
use keystead_crypto::Key32;
use keystead_esdk::{EncryptedDataKey, EncryptionContext, MAX_DATA_KEYS};
use keystead_terminal::output::escape_controls;
use keystead_types::{KeyArn, KeyId};
use zeroize::Zeroizing;

const PROVIDER: &str = "aws-kms";

/// Generates a data key under the first key, and encrypts it under the others.
pub(super) async fn generate(
    client: &Client,
    keys: &[String],
    context: &EncryptionContext,
) -> Result<(Key32, Vec<EncryptedDataKey>)> {
    ensure!(keys.len() <= MAX_DATA_KEYS, "a file can have at most {MAX_DATA_KEYS} keys");
    let (mut data_key, mut encrypted) = (None::<Key32>, Vec::new());
    for key in keys {
        let (kms, key_id) = (client_for(client, key), Some(key.clone()));
        let encryption_context = context.clone();
        let failed = || match key.parse::<KeyId>().is_ok() || key.contains('/') {
            true => format!("cannot use {key}"),
            false => format!("cannot use {key}; an alias is written alias/{key}"),
        };
        let (arn, ciphertext) = match &data_key {
            None => {
                let request = GenerateDataKeyRequest {
                    key_id,
                    encryption_context,
                    number_of_bytes: Some(32),
                    ..Default::default()
                };
                let answer = kms.send(&request).await.with_context(failed)?.message;
                data_key = Some(to_data_key(answer.plaintext)?);
                (answer.key_id, answer.ciphertext_blob)
            }
            Some(data_key) => {
                let plaintext = Some(Bytes::from_owner(Zeroizing::new(data_key.expose().to_vec())));
                let request =
                    EncryptRequest { key_id, encryption_context, plaintext, ..Default::default() };
                let answer = kms.send(&request).await.with_context(failed)?.message;
                (answer.key_id, answer.ciphertext_blob)
            }
        };
        encrypted.push(EncryptedDataKey {
            provider: PROVIDER.into(),
            provider_info: arn.unwrap_or_default().into(),
            ciphertext: ciphertext.unwrap_or_default().into(),
        });
    }
    Ok((data_key.context("there is no key")?, encrypted))
}

/// Tries the keys of a file until one decrypts. If `accepted` is not empty, only those count.
pub(super) async fn decrypt(
    client: &Client,
    data_keys: &[EncryptedDataKey],
    context: &EncryptionContext,
    accepted: &[String],
) -> Result<Key32> {
    let mut of_kms: Vec<_> = data_keys.iter().filter_map(|key| Some((arn_of(key)?, key))).collect();
    if let Some(keyring) = data_keys.iter().find_map(other_keyring).filter(|_| of_kms.is_empty()) {
        bail!("the {keyring} keyring protects the file; decrypt it with the AWS Encryption SDK");
    }
    ensure!(
        !of_kms.is_empty(),
        "the file names no KMS key: it is damaged, or another kind of key protects it"
    );
    // The caller's Region decides the order of the keys, and which related keys are tried.
    if of_kms.len() > 1 || of_kms.iter().any(|(arn, _)| arn.id.is_multi_region()) {
        client.settle_region().await;
    }
    of_kms.sort_by_key(|(arn, _)| arn.region.as_str() != client.region());
    let mut failures = Vec::new();
    for (arn, data_key) in &of_kms {
        for key in names_to_try(client, arn, accepted) {
            let request = DecryptRequest {
                key_id: Some(key.clone()),
                ciphertext_blob: Some(data_key.ciphertext.clone().into()),
                encryption_context: context.clone(),
                ..Default::default()
            };
            match client_for(client, &key).send(&request).await {
                Ok(answer) => return to_data_key(answer.message.plaintext),
                // Without an answer, the other keys would fail too.
                Err(error) if error_code(&error).is_none() => return Err(error),
                Err(error) => failures.push((key, error)),
            }
        }
    }
    // An alias was tried with each of the file's keys, and most of them are others.
    failures.retain(|(_, error)| {
        accepted.is_empty() || error_code(error) != Some("IncorrectKeyException")
    });
    let Some((key, last)) = failures.pop() else {
        let arns: Vec<_> = of_kms.iter().map(|(arn, _)| arn.to_string()).collect();
        bail!("--key names none of the file's keys, which are {}", arns.join(", "));
    };
    let earlier = failures.iter().map(|(key, error)| format!("{}: {error}", describe(key, error)));
    let earlier: String = earlier.map(|line| format!("  {}\n", escape_controls(&line))).collect();
    let last_key = describe(&key, &last);
    Err(match earlier.is_empty() {
        true => last.context(last_key),
        false => last.context(format!("no key decrypts the file:\n{earlier}  {last_key}")),
    })
}

fn describe(key: &str, error: &anyhow::Error) -> String {
    match error_code(error) {
        Some("InvalidSignatureException") if error.to_string().contains("valid region") => {
            format!("the endpoint does not serve the Region of {key}, or the file is damaged")
        }
        Some("InvalidCiphertextException" | "IncorrectKeyException") => {
            format!(
                "the file is damaged, needs pairs that --context must give, or another service \
                 encrypted it for {key}"
            )
        }
        _ if error.to_string().contains(key) => "cannot use the file's key".to_owned(),
        _ => format!("cannot use {key}"),
    }
}

/// Names the keyrings that use KMS, but not a symmetric key for each file.
fn other_keyring(key: &EncryptedDataKey) -> Option<&'static str> {
    match key.provider.as_str() {
        "aws-kms-rsa" => Some("KMS RSA"),
        "aws-kms-ecdh" => Some("KMS ECDH"),
        "aws-kms-hierarchy" => Some("KMS hierarchical"),
        _ => None,
    }
}

fn arn_of(key: &EncryptedDataKey) -> Option<KeyArn> {
    match std::str::from_utf8(&key.provider_info).ok()?.parse() {
        Ok(arn) if key.provider == PROVIDER => Some(arn),
        _ => None,
    }
}

/// Returns the values of `KeyId` with which the data key for `arn` may be decrypted.
fn names_to_try(client: &Client, arn: &KeyArn, accepted: &[String]) -> Vec<String> {
    if accepted.is_empty() {
        // A multi-Region key may have a related key in the caller's Region.
        let own = client
            .region()
            .parse()
            .ok()
            .filter(|own| arn.id.is_multi_region() && *own != arn.region);
        let related = own.map(|region| KeyArn { region, account: arn.account, id: arn.id });
        return related.iter().chain([arn]).map(ToString::to_string).collect();
    }
    let may_be_it = |name: &&String| match (name.parse::<KeyId>(), name.parse()) {
        (Ok(id), _) | (_, Ok(KeyArn { id, .. })) => id == arn.id,
        _ => true,
    };
    accepted.iter().filter(may_be_it).cloned().collect()
}

/// Returns a client for the Region of `key` if that is an ARN, and otherwise for the caller's.
fn client_for(client: &Client, key: &str) -> Client {
    let region = key.strip_prefix("arn:").and_then(|rest| rest.split(':').nth(2));
    let region = region.filter(|name| name.parse::<keystead_types::Region>().is_ok());
    client.clone().with_region(region)
}

fn to_data_key(plaintext: Option<Bytes>) -> Result<Key32> {
    // The vector takes over the buffer, so that no copy of the key stays behind.
    let bytes = Zeroizing::new(Vec::from(plaintext.unwrap_or_default()));
    let bytes =
        bytes.as_slice().try_into().map_err(|_| anyhow!("the data key does not have 32 bytes"))?;
    Ok(Key32::from_bytes(bytes)?)
}
