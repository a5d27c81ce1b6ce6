//! The four calls of the external key store (XKS) proxy API: health, metadata, encrypt and decrypt.
//!
//! In XKS, a ciphertext may be no longer than its plaintext, and may carry 20 bytes of metadata. A
//! wrapped data key does not fit in there. So the metadata holds a random salt, and each message's
//! AES key is the HMAC of that salt under a KMS key.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use keystead_api::kms::{GenerateMacRequest, KeyMetadata, KeySpec, MacAlgorithmSpec};
use keystead_cluster_client::Kms as _;
use keystead_crypto::{gcm, random};
use keystead_xks::ErrorName::{
    DependencyTimeoutException, InternalException, InvalidCiphertextException,
    KeyNotFoundException, UnsupportedOperationException, ValidationException,
};
use keystead_xks::{self as xks, Blob, ErrorResponse, HealthStatus};
use zeroize::Zeroizing;

use super::kms::{Kms, to_xks_error};

const DERIVATION_LABEL: &[u8] = b"keystead.v1.xks\0";
/// The format version, which is the first byte of the ciphertext metadata.
const FORMAT_VERSION: u8 = 1;

type XksResult<T> = Result<T, ErrorResponse>;

pub struct XksApi {
    /// Maps each XksKeyId to the id or ARN of its KMS key.
    pub key_ids: BTreeMap<String, String>,
    /// The KMS key with which health checks encrypt and decrypt. It protects no data.
    pub health_key: Option<String>,
    pub kms: Kms,
    pub version: &'static str,
}

impl XksApi {
    /// Fails if a configured key is not an HMAC_256 key. Ignores errors from DescribeKey, so that
    /// an outage or a key that the proxy may no longer use does not prevent startup.
    pub async fn check_key_specs(&self) -> Result<()> {
        let served = self.key_ids.values().map(|key| ("--key", key));
        for (flag, key) in served.chain(self.health_key.iter().map(|key| ("--health-key", key))) {
            match self.describe(key).await {
                Ok(found) => ensure!(
                    found.key_spec() == KeySpec::Hmac256,
                    "{flag} {key} is a {} key; create one with the spec HMAC_256 and the usage \
                     GENERATE_VERIFY_MAC",
                    found.key_spec().as_text()
                ),
                Err(error) if error.error_name == DependencyTimeoutException => break,
                Err(_) => {}
            }
        }
        Ok(())
    }

    pub fn find_key(&self, name: &str) -> XksResult<&str> {
        require(xks::is_key_id(name), "a key id has 1 to 128 letters, digits, '.', '_' or '-'")?;
        Ok(self.key_ids.get(name).ok_or(KeyNotFoundException)?)
    }

    /// Encrypts and decrypts with the health key. Without one, only calls DescribeKey, so that the
    /// audit trail shows no use of a key that AWS has not asked for.
    pub(super) async fn cluster_health(&self) -> HealthStatus {
        let checked = if let Some(key) = &self.health_key {
            let request = xks::Encrypt {
                plaintext: Blob(b"health check".into()),
                encryption_algorithm: xks::AES_GCM.into(),
                additional_authenticated_data: None,
                ciphertext_data_integrity_value_algorithm: None,
            };
            self.encrypt(key, request).await.map(drop)
        } else {
            self.describe(self.key_ids.values().next().map_or("", String::as_str)).await.map(drop)
        };
        match checked.map_err(|error| error.error_name) {
            Ok(()) => HealthStatus::Active,
            Err(DependencyTimeoutException | InternalException) => HealthStatus::Unavailable,
            Err(_) => HealthStatus::Degraded,
        }
    }

    pub async fn health(&self) -> xks::GetHealthStatusResponse {
        let health_status = self.cluster_health().await;
        let cluster = xks::ExternalKeyManager {
            id: "cluster".into(),
            model: "Keystead".into(),
            health_status,
        };
        xks::GetHealthStatusResponse {
            xks_proxy_fleet_size: 1,
            xks_proxy_vendor: "Keystead".into(),
            xks_proxy_model: format!("keystead xks {}", self.version),
            ekm_vendor: "Keystead".into(),
            ekm_fleet_details: vec![cluster],
        }
    }

    pub async fn metadata(&self, key: &str) -> XksResult<xks::KeyMetadata> {
        let found = self.describe(key).await?;
        let (spec, usage) = match found.key_spec() {
            KeySpec::Hmac256 => (xks::AES_256, xks::REQUIRED_KEY_USAGES.map(Into::into).into()),
            other => (other.as_text(), Vec::new()),
        };
        let status = if found.enabled() { xks::ENABLED } else { "DISABLED" };
        Ok(xks::KeyMetadata { key_spec: spec.into(), key_usage: usage, key_status: status.into() })
    }

    pub async fn encrypt(
        &self,
        key: &str,
        request: xks::Encrypt,
    ) -> XksResult<xks::EncryptResponse> {
        let (plaintext, aad) =
            (request.plaintext.0, request.additional_authenticated_data.unwrap_or_default().0);
        check_request(&request.encryption_algorithm, &plaintext, &aad)?;
        let integrity = request.ciphertext_data_integrity_value_algorithm;
        require(
            integrity.as_ref().is_none_or(|name| name == xks::SHA_256),
            "the CDIV needs SHA_256",
        )?;
        let mut metadata =
            random::bytes::<{ xks::MAX_METADATA_BYTES }>().or(Err(InternalException))?;
        metadata[0] = FORMAT_VERSION;
        let (aes, mut text) = (self.derive_aes_key(key, &metadata).await?, plaintext.clone());
        let (iv, tag) =
            gcm::encrypt(&aes, &gcm_aad(&aad, &metadata), &mut text).or(Err(InternalException))?;
        let parts = xks::Ciphertext {
            ciphertext: Blob(text),
            ciphertext_metadata: Some(Blob(metadata.into())),
            initialization_vector: Blob(iv),
            authentication_tag: Blob(tag),
        };
        // The integrity value promises that the ciphertext decrypts. So compute the value first,
        // and then check that the ciphertext does decrypt.
        let integrity = integrity.map(|_| Blob(parts.integrity_value(&aad).into()));
        decrypt_parts(&aes, &aad, &parts)
            .filter(|opened| *opened == plaintext)
            .ok_or(InternalException)?;
        Ok(xks::EncryptResponse { parts, ciphertext_data_integrity_value: integrity })
    }

    pub async fn decrypt(
        &self,
        key: &str,
        request: xks::Decrypt,
    ) -> XksResult<xks::DecryptResponse> {
        let (parts, aad) =
            (request.parts, request.additional_authenticated_data.unwrap_or_default().0);
        check_request(&request.encryption_algorithm, &parts.ciphertext.0, &aad)?;
        let iv = &parts.initialization_vector.0;
        require(xks::IV_LENGTHS.contains(&iv.len()), "an IV has 12 or 16 bytes")?;
        require(parts.authentication_tag.0.len() == gcm::TAG_LEN, "a tag has 16 bytes")?;
        require(
            parts.metadata().len() <= xks::MAX_METADATA_BYTES,
            "metadata has at most 20 bytes",
        )?;
        let aes = self.derive_aes_key(key, parts.metadata()).await?;
        let plaintext = decrypt_parts(&aes, &aad, &parts).ok_or(InvalidCiphertextException)?;
        Ok(xks::DecryptResponse { plaintext: Blob(plaintext) })
    }

    async fn describe(&self, key: &str) -> XksResult<KeyMetadata> {
        Ok(self.kms.describe_key(key).await.map_err(|error| to_xks_error(&error))?.message)
    }

    /// Derives a message's AES key. Nothing is cached, so disabling the KMS key applies at once.
    async fn derive_aes_key(&self, key: &str, metadata: &[u8]) -> XksResult<Zeroizing<Vec<u8>>> {
        let request = GenerateMacRequest {
            key_id: Some(key.to_owned()),
            mac_algorithm: Some(MacAlgorithmSpec::HmacSha256.into()),
            message: Some([DERIVATION_LABEL, metadata].concat().into()),
            ..Default::default()
        };
        let reply = self.kms.send(&request).await.map_err(|error| to_xks_error(&error))?;
        // The vector takes over the buffer, so that no copy of the key stays behind.
        Ok(Zeroizing::new(reply.message.mac.ok_or(InternalException)?.into()))
    }
}

fn check_request(algorithm: &str, text: &[u8], aad: &[u8]) -> XksResult<()> {
    require(algorithm == xks::AES_GCM, "encryptionAlgorithm must be AES_GCM")?;
    if text.len() > xks::MAX_PAYLOAD_BYTES || aad.len() > xks::MAX_AAD_BYTES {
        let limits = "a text has at most 4300 bytes, and additional data at most 8192";
        return Err(UnsupportedOperationException.with_message(limits));
    }
    Ok(())
}

fn require(holds: bool, otherwise: &'static str) -> XksResult<()> {
    holds.then_some(()).ok_or(ValidationException.with_message(otherwise))
}

fn decrypt_parts(aes: &[u8], aad: &[u8], parts: &xks::Ciphertext) -> Option<Vec<u8>> {
    let (iv, tag) = (&parts.initialization_vector.0, &parts.authentication_tag.0[..]);
    let aad = gcm_aad(aad, parts.metadata());
    gcm::decrypt(aes, &aad, iv, &parts.ciphertext.0, tag.try_into().ok()?).ok()
}

/// Builds the AAD as the XKS specification prescribes. The caller ensures that both lengths fit.
fn gcm_aad(aad: &[u8], metadata: &[u8]) -> Vec<u8> {
    [&(aad.len() as u16).to_be_bytes()[..], aad, &[metadata.len() as u8], metadata].concat()
}
