//! Encryption and decryption with `SYMMETRIC_DEFAULT` keys.

use bytes::Bytes;
use keystead_api::{Error, ErrorCode, messages};
use keystead_auth::transit_input::VaultCiphertext;
use keystead_crypto::blob::{self, ParsedBlob};
use keystead_crypto::context::CanonicalContext;
use keystead_crypto::material::KeyMaterial;
use keystead_state_machine::Key;
use keystead_types::MaterialId;
use zeroize::Zeroizing;

use super::{Call, custom_store_key, key_version};

/// A new ciphertext, with the id of the key material that encrypted it.
pub(super) struct Ciphertext {
    pub(super) blob: Bytes,
    /// `None` for an asymmetric key and for a key in a custom key store, as in AWS.
    pub(super) material_id: Option<MaterialId>,
}

/// Encrypts under a key's current material, unless the request names a version.
pub(super) async fn encrypt(
    call: &Call<'_>,
    key: &Key,
    context: &CanonicalContext,
    plaintext: &[u8],
) -> Result<Ciphertext, Error> {
    let (record, material) = match key_version::chosen_for_encryption(call, key)? {
        Some(record) => (record, call.region.material_for_use(&call.view, key, record)?),
        None => call.region.material_for_encryption(&call.view, key)?,
    };
    if key.backing_key.is_some() {
        if !blob::has_kms_length(plaintext) {
            let text = "A key in a custom key store encrypts 1 to 4,096 bytes.";
            return Err(Error::new(ErrorCode::ValidationException, text));
        }
        // Box this large future, so that it does not enlarge the future of every request.
        let encrypting =
            custom_store_key::encrypt(call, key, (&record.id, &material), context, plaintext);
        return Ok(Ciphertext { blob: Box::pin(encrypting).await?.into(), material_id: None });
    }
    let blob = blob::encrypt_any_length(&material, &key.id, &record.id, context, plaintext)
        .map_err(|_| messages::internal())?;
    Ok(Ciphertext { blob: blob.into(), material_id: Some(record.id) })
}

/// Decrypts a ciphertext with the key material that its header names.
///
/// # Errors
/// `InvalidCiphertextException`, without a message that would reveal why decryption failed.
pub(super) async fn decrypt(
    call: &Call<'_>,
    key: &Key,
    context: &CanonicalContext,
    ciphertext: &[u8],
) -> Result<(Zeroizing<Vec<u8>>, Option<String>), Error> {
    let invalid = || Error::without_message(ErrorCode::InvalidCiphertextException);
    let parsed = ParsedBlob::parse(ciphertext).map_err(|_| invalid())?;
    let record = key.material_by_prefix(parsed.material_id_prefix()).ok_or_else(invalid)?;
    key_version::refuse_retired(key, record)?;
    let material = call.region.material_for_decryption(&call.view, key, record)?;
    if key.backing_key.is_some() {
        let decrypting = custom_store_key::decrypt(call, key, &material, context, ciphertext);
        return Ok((Box::pin(decrypting).await?, None));
    }
    let plaintext = blob::decrypt(&material, &parsed, context).map_err(|_| invalid())?;
    Ok((plaintext, Some(record.id.to_string())))
}

/// Like [`decrypt`], for a ciphertext that Vault wrote.
pub(super) fn decrypt_of_vault(
    call: &Call<'_>,
    key: &Key,
    binding: &VaultCiphertext,
    ciphertext: &[u8],
) -> Result<(Zeroizing<Vec<u8>>, Option<String>), Error> {
    let invalid = || Error::without_message(ErrorCode::InvalidCiphertextException);
    let record = key.vault_material(binding.version).ok_or_else(invalid)?;
    key_version::refuse_retired(key, record)?;
    let material = call.region.material_for_decryption(&call.view, key, record)?;
    let KeyMaterial::Vault(material) = &*material else { return Err(messages::internal()) };
    let plaintext = material.decrypt(&binding.context, &binding.associated_data, ciphertext);
    Ok((plaintext.map_err(|_| invalid())?, Some(record.id.to_string())))
}
