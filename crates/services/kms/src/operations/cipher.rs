//! Symmetric and asymmetric encryption, shared by all operations that encrypt or decrypt.

use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_auth::target::malformed_ciphertext;
use keystead_crypto::blob::ParsedBlob;
use keystead_crypto::context::CanonicalContext;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::spec;
use keystead_region::convert;
use keystead_state_machine::Key;
use keystead_types::{EncryptionAlgorithm, KeyUsage};
use zeroize::Zeroizing;

use super::symmetric::{self, Ciphertext};
use super::{Call, DeferredResult, Service, key_material, require_valid};

/// The encryption algorithm and the encryption context of a request.
pub(super) struct EncryptionScheme {
    pub(super) algorithm: EncryptionAlgorithm,
    /// `None` for an asymmetric algorithm, which takes no context.
    context: DeferredResult<Option<CanonicalContext>>,
}

impl EncryptionScheme {
    /// Parses the algorithm and the context. The default algorithm is `SYMMETRIC_DEFAULT`.
    pub(super) fn parse(
        algorithm: kms::EncryptionAlgorithmSpec,
        context: &BTreeMap<String, String>,
    ) -> Self {
        use kms::EncryptionAlgorithmSpec as Requested;
        let algorithm = match algorithm {
            Requested::Unspecified | Requested::SymmetricDefault => {
                return Self::symmetric(context);
            }
            Requested::RsaesOaepSha1 => EncryptionAlgorithm::RsaesOaepSha1,
            Requested::RsaesOaepSha256 => EncryptionAlgorithm::RsaesOaepSha256,
            Requested::Sm2pke => EncryptionAlgorithm::Sm2Pke,
        };
        let context = match context.is_empty() {
            true => Ok(None),
            false => Err(messages::encryption_context_not_supported(algorithm)),
        };
        Self { algorithm, context }
    }

    pub(super) fn symmetric(context: &BTreeMap<String, String>) -> Self {
        let context = CanonicalContext::from_map(context)
            .map_err(|error| Error::new(ErrorCode::ValidationException, error.to_string()));
        Self { algorithm: EncryptionAlgorithm::SymmetricDefault, context: context.map(Some) }
    }

    /// Returns the algorithm as a protobuf enum number, for use in a response.
    pub(super) fn response_algorithm(&self) -> Option<i32> {
        convert::enum_number(kms::EncryptionAlgorithmSpec::from_text(self.algorithm.as_str()))
    }

    pub(super) fn fips_service(&self) -> Option<Service> {
        (self.algorithm != EncryptionAlgorithm::SymmetricDefault).then_some(Service::RsaOaep)
    }

    /// Like [`Self::fips_service`], for the ciphertext of a request.
    pub(super) fn fips_service_of_decryption(&self, call: &Call<'_>) -> Option<Service> {
        call.request.vault_ciphertext.as_ref().map(|_| Service::Vault).or(self.fips_service())
    }

    /// Rejects an encryption context that is invalid, or that the algorithm does not support.
    pub(super) fn check_context(&self) -> Result<(), Error> {
        require_valid(&self.context).map(|_| ())
    }

    /// Rejects a symmetric ciphertext whose header names a different key than the request does.
    pub(super) fn check_ciphertext_key(
        &self,
        call: &Call<'_>,
        ciphertext: &[u8],
    ) -> Result<(), Error> {
        if self.algorithm != EncryptionAlgorithm::SymmetricDefault
            || call.request.vault_ciphertext.is_some()
        {
            return Ok(());
        }
        let key = call.key(0)?;
        match ParsedBlob::parse(ciphertext) {
            Ok(blob) if blob.key_id() == key.id => Ok(()),
            Ok(_) => {
                tracing::debug!(request = %call.request_id(), "another key's blob");
                Err(messages::incorrect_key())
            }
            // AWS parses the ciphertext before it compares the algorithm with the key spec.
            Err(_) if key.usage == KeyUsage::EncryptDecrypt => {
                Err(malformed_ciphertext(ciphertext))
            }
            // A later check reports the wrong key usage, which is a clearer error.
            Err(_) => Ok(()),
        }
    }

    /// Rejects an algorithm that the key does not support.
    pub(super) fn check_key_supports(&self, key: &Key) -> Result<(), Error> {
        self.check_plaintext_len(key, &[])
    }

    /// Rejects an unsupported algorithm, or a plaintext that is too long for it.
    pub(super) fn check_plaintext_len(&self, key: &Key, plaintext: &[u8]) -> Result<(), Error> {
        let Some(encryption) = spec::lookup(key.spec).encryption(self.algorithm) else {
            return Err(messages::algorithm_incompatible(self.algorithm, key.spec));
        };
        // For a symmetric key, the protocol has checked the length.
        if self.algorithm == EncryptionAlgorithm::SymmetricDefault
            || plaintext.len() <= encryption.max_plaintext_len
        {
            return Ok(());
        }
        Err(messages::plaintext_too_long(self.algorithm, key.spec, encryption.max_plaintext_len))
    }

    /// Encrypts under a key's current material.
    pub(super) async fn encrypt(
        &self,
        call: &Call<'_>,
        key: &Key,
        plaintext: &[u8],
    ) -> Result<Ciphertext, Error> {
        if let Some(context) = require_valid(&self.context)? {
            return symmetric::encrypt(call, key, context, plaintext).await;
        }
        self.check_plaintext_len(key, plaintext)?;
        let material = key_material::current_material(call, key)?;
        let blob =
            material.encrypt(self.algorithm, plaintext).map_err(key_material::to_api_error)?;
        Ok(Ciphertext { blob: blob.into(), material_id: None })
    }

    /// Decrypts a ciphertext. Also returns the key material id if the ciphertext names one.
    ///
    /// # Errors
    /// `InvalidCiphertextException`, without revealing why decryption failed.
    pub(super) async fn decrypt(
        &self,
        call: &Call<'_>,
        key: &Key,
        ciphertext: Bytes,
    ) -> Result<(Zeroizing<Vec<u8>>, Option<String>), Error> {
        if let Some(binding) = &call.request.vault_ciphertext {
            return symmetric::decrypt_of_vault(call, key, binding, &ciphertext);
        }
        if let Some(context) = require_valid(&self.context)? {
            return symmetric::decrypt(call, key, context, &ciphertext).await;
        }
        let algorithm = self.algorithm;
        let work = move |material: &KeyMaterial| material.decrypt(algorithm, &ciphertext);
        Ok((key_material::with_material(call, key, work).await?, None))
    }
}
