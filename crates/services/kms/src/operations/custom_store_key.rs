//! KMS keys in custom key stores. Data is encrypted with local key material, then by the store.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_crypto::context::CanonicalContext;
use keystead_crypto::double_encryption::DoubleEncryption;
use keystead_crypto::material::KeyMaterial;
use keystead_key_stores::{Fault, RequestMetadata, hsm_key_label};
use keystead_state_machine::proto::{Connection, StoredKey};
use keystead_state_machine::{Backend, Key};
use keystead_types::{KeyId, KeySpec, MaterialId, Origin};
use zeroize::Zeroizing;

use super::Call;
use super::key_store::{self, validation_error};

/// Rejects a key in a custom key store, for operations that do not support such keys.
pub(super) fn reject_custom_key_store(call: &Call<'_>) -> Result<(), Error> {
    let key = call.key(0)?;
    match key.backing_key {
        Some(_) => Err(messages::origin_not_valid(call.key_arn(key), key.origin)),
        None => Ok(()),
    }
}

pub(super) fn check_create_key(
    call: &Call<'_>,
    input: &kms::CreateKeyRequest,
    origin: Origin,
    spec: KeySpec,
) -> Result<(), Error> {
    let is_stored = matches!(origin, Origin::AwsCloudHsm | Origin::ExternalKeyStore);
    if is_stored != input.custom_key_store_id.is_some() {
        return Err(validation_error(
            "CustomKeyStoreId and the Origin AWS_CLOUDHSM or EXTERNAL_KEY_STORE need each other.",
        ));
    }
    if (origin == Origin::ExternalKeyStore) != input.xks_key_id.is_some() {
        return Err(validation_error(
            "XksKeyId and the Origin EXTERNAL_KEY_STORE need each other.",
        ));
    }
    if input.xks_key_id.as_deref().is_some_and(|id| !keystead_xks::is_key_id(id)) {
        return Err(validation_error("This XksKeyId cannot be a part of a URI."));
    }
    let Some(id) = &input.custom_key_store_id else { return Ok(()) };
    if spec != KeySpec::SymmetricDefault || input.multi_region() {
        let text = "A custom key store has only single-Region keys of spec SYMMETRIC_DEFAULT.";
        return Err(Error::new(ErrorCode::UnsupportedOperationException, text));
    }
    let store = key_store::find_in_account(call, id)?;
    if matches!(store.backend, Backend::Hsm(_)) != (origin == Origin::AwsCloudHsm) {
        return Err(validation_error(format!(
            "The custom key store {id} is not of type {origin}."
        )));
    }
    key_store::require_state(store, &[Connection::Connected])
}

/// Creates a new KMS key's backing key in the HSM, or checks it in the external key store.
pub(super) async fn prepare_backing_key(
    call: &Call<'_>,
    input: &kms::CreateKeyRequest,
    id: KeyId,
) -> Result<Option<StoredKey>, Error> {
    let Some(store_id) = input.custom_key_store_id.clone() else { return Ok(None) };
    let name = input.xks_key_id.clone().unwrap_or_else(|| hsm_key_label(&call.view, &store_id, id));
    let link = key_store::client(call, &store_id).map_err(Fault::into_store_error)?;
    link.check_or_create_key(&name, key_store::request_metadata(call))
        .await
        .map_err(Fault::into_store_error)?;
    Ok(Some(StoredKey { store_id, name }))
}

/// Tries to destroy the HSM key that [`prepare_backing_key`] created. An external key is kept.
pub(super) async fn try_destroy_backing_key(call: &Call<'_>, stored: &StoredKey) {
    if let Ok(link) = key_store::client(call, &stored.store_id) {
        // `destroy_hsm_key` logs its failure. A leftover key is harmless: it never encrypted data.
        let _ = link.destroy_hsm_key(&stored.name).await;
    }
}

pub(super) async fn encrypt(
    call: &Call<'_>,
    key: &Key,
    (material_id, material): (&MaterialId, &KeyMaterial),
    context: &CanonicalContext,
    plaintext: &[u8],
) -> Result<Vec<u8>, Error> {
    let stored = key.backing_key.as_deref().ok_or_else(messages::internal)?;
    let (layers, inner) =
        DoubleEncryption::begin_encryption(material, &key.id, material_id, context, plaintext)
            .map_err(|_| messages::internal())?;
    let _step = call.request.trace.child_span("key store");
    let link = key_store::client(call, &stored.store_id).map_err(Fault::into_key_use_error)?;
    let outer = link.encrypt(&stored.name, inner, &layers.aad(), request_metadata(call, key)).await;
    layers
        .finish_encryption(&outer.map_err(Fault::into_key_use_error)?)
        .map_err(|_| messages::internal())
}

pub(super) async fn decrypt(
    call: &Call<'_>,
    key: &Key,
    material: &KeyMaterial,
    context: &CanonicalContext,
    ciphertext: &[u8],
) -> Result<Zeroizing<Vec<u8>>, Error> {
    let stored = key.backing_key.as_deref().ok_or_else(messages::internal)?;
    let (layers, outer) = DoubleEncryption::begin_decryption(material, ciphertext, context)
        .map_err(|_| Error::without_message(ErrorCode::InvalidCiphertextException))?;
    let _step = call.request.trace.child_span("key store");
    let link = key_store::client(call, &stored.store_id).map_err(Fault::into_key_use_error)?;
    let inner = link.decrypt(&stored.name, outer, &layers.aad(), request_metadata(call, key)).await;
    let plaintext = layers.finish_decryption(&inner.map_err(Fault::into_key_use_error)?);
    plaintext
        .map_err(|_| Fault::InvalidResponse("it is not what was encrypted").into_key_use_error())
}

fn request_metadata(call: &Call<'_>, key: &Key) -> RequestMetadata {
    RequestMetadata {
        kms_key_arn: Some(call.key_arn(key).to_string()),
        ..key_store::request_metadata(call)
    }
}
