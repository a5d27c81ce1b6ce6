//! Symmetric and asymmetric encryption, shared by Encrypt, Decrypt and ReEncrypt.

use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_crypto::blob::ParsedBlob;
use keystead_crypto::spec;
use keystead_state::Key;
use keystead_types::{EncryptionAlgorithm, KeySpec};
use zeroize::Zeroizing;

use super::key_material::{self, parse_name, to_api_error};
use super::symmetric::{self, Ciphertext};
use crate::call::Call;

/// Parses the algorithm of a request. The default is `SYMMETRIC_DEFAULT`.
pub(super) fn algorithm(
    algorithm: kms::EncryptionAlgorithmSpec,
) -> Result<EncryptionAlgorithm, Error> {
    match algorithm {
        kms::EncryptionAlgorithmSpec::Unspecified => Ok(EncryptionAlgorithm::SymmetricDefault),
        stated => parse_name(stated.as_text()),
    }
}

/// Returns the name of the request's algorithm, for the audit record.
pub(super) fn audit_name(algorithm: kms::EncryptionAlgorithmSpec) -> &'static str {
    self::algorithm(algorithm).map_or("", EncryptionAlgorithm::as_str)
}

/// Converts an algorithm to its enum value in a response.
pub(super) fn to_response(algorithm: EncryptionAlgorithm) -> Option<i32> {
    keystead_region::convert::enum_number(kms::EncryptionAlgorithmSpec::from_text(
        algorithm.as_str(),
    ))
}

/// Rejects an encryption context that is invalid, or that the algorithm does not support.
pub(super) fn check_context(
    algorithm: EncryptionAlgorithm,
    context: &BTreeMap<String, String>,
) -> Result<(), Error> {
    match algorithm {
        EncryptionAlgorithm::SymmetricDefault => symmetric::context(context).map(|_| ()),
        _ if context.is_empty() => Ok(()),
        _ => Err(messages::context_not_supported(algorithm)),
    }
}

/// Rejects a symmetric ciphertext whose header names a different key than the request does.
pub(super) fn check_ciphertext_key(
    call: &Call<'_>,
    key: &Key,
    algorithm: EncryptionAlgorithm,
    ciphertext: &[u8],
) -> Result<(), Error> {
    if algorithm != EncryptionAlgorithm::SymmetricDefault {
        return Ok(());
    }
    match ParsedBlob::parse(ciphertext) {
        Ok(blob) if blob.key_id() == key.id => Ok(()),
        Ok(_) => Err(messages::incorrect_key())
            .inspect_err(|_| tracing::debug!(request = %call.request_id(), "another key's blob")),
        Err(_) if key.spec == KeySpec::SymmetricDefault => {
            Err(Error::bare(ErrorCode::InvalidCiphertextException))
        }
        // The key is not symmetric: a later check reports the more useful algorithm error.
        Err(_) => Ok(()),
    }
}

/// Rejects an algorithm that the key does not support.
pub(super) fn check_key_supports(
    key: &Key,
    algorithm: EncryptionAlgorithm,
) -> Result<&'static spec::Encryption, Error> {
    spec::of(key.spec)
        .encryption(algorithm)
        .ok_or_else(|| messages::algorithm_incompatible(algorithm, key.spec))
}

/// Rejects an unsupported algorithm, or a plaintext that is too long for it.
pub(super) fn check_plaintext_len(
    key: &Key,
    algorithm: EncryptionAlgorithm,
    plaintext: &[u8],
) -> Result<(), Error> {
    let max = check_key_supports(key, algorithm)?.max_plaintext;
    if plaintext.len() <= max {
        return Ok(());
    }
    Err(messages::plaintext_too_long(algorithm, key.spec, max))
}

/// Encrypts under a key's current material.
pub(super) async fn encrypt(
    call: &Call<'_>,
    key: &Key,
    algorithm: EncryptionAlgorithm,
    context: &BTreeMap<String, String>,
    plaintext: &[u8],
) -> Result<(Bytes, Option<String>), Error> {
    if algorithm == EncryptionAlgorithm::SymmetricDefault {
        let Ciphertext { blob, material_id } =
            symmetric::encrypt(call, key, context, plaintext).await?;
        return Ok((blob, material_id));
    }
    check_plaintext_len(key, algorithm, plaintext)?;
    let material = key_material::material(call, key)?;
    let ciphertext = material.encrypt(algorithm, plaintext).map_err(to_api_error)?;
    Ok((ciphertext.into(), None))
}

/// Decrypts a ciphertext. Also returns the key material id if the ciphertext names one.
///
/// # Errors
/// `InvalidCiphertextException`, which gives no reason.
pub(super) async fn decrypt(
    call: &Call<'_>,
    key: &Key,
    algorithm: EncryptionAlgorithm,
    context: &BTreeMap<String, String>,
    ciphertext: &Bytes,
) -> Result<(Zeroizing<Vec<u8>>, Option<String>), Error> {
    if algorithm == EncryptionAlgorithm::SymmetricDefault {
        return symmetric::decrypt(call, key, context, ciphertext).await;
    }
    let ciphertext = ciphertext.clone();
    let work = move |material: &keystead_crypto::material::KeyMaterial| {
        material.decrypt(algorithm, &ciphertext)
    };
    Ok((key_material::with_material(call, key, work).await?, None))
}
