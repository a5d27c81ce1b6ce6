//! The cryptographic operations on key material. Callers validate requests against the [`spec`]
//! table. Each operation repeats that check, so that a caller's mistake cannot misuse a key.

use keystead_types::{
    EncapsulationAlgorithm, EncryptionAlgorithm, KeyAgreementAlgorithm, KeySpec, MacAlgorithm,
    MaterialId, MessageType, SigningAlgorithm,
};
use zeroize::Zeroizing;

use super::KeyMaterial;
use crate::error::{CryptoError, OperationError};
use crate::key_types::HmacKey;
use crate::public_key::EncapsulatedSecret;
use crate::{digest, kbkdf, spec};

const TRANSIT_MAC_LABEL: &str = "keystead.v1.transit-mac";

impl KeyMaterial {
    /// Encrypts with an RSA key. For symmetric keys, use [`blob::encrypt`](crate::blob::encrypt).
    ///
    /// # Errors
    /// As [`PublicKey::encrypt`](crate::public_key::PublicKey::encrypt).
    pub fn encrypt(
        &self,
        algorithm: EncryptionAlgorithm,
        plaintext: &[u8],
    ) -> Result<Vec<u8>, OperationError> {
        self.public_key().ok_or(OperationError::Unsupported)?.encrypt(algorithm, plaintext)
    }

    /// Decrypts with an RSA key. For symmetric keys, use [`blob::decrypt`](crate::blob::decrypt).
    ///
    /// # Errors
    /// [`OperationError::InvalidCiphertext`] for every invalid ciphertext, or
    /// [`OperationError::Unsupported`].
    pub fn decrypt(
        &self,
        algorithm: EncryptionAlgorithm,
        ciphertext: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, OperationError> {
        spec::lookup(self.spec()).encryption(algorithm).ok_or(OperationError::Unsupported)?;
        match self {
            Self::Rsa(key) => key.decrypt(algorithm, ciphertext),
            _ => Err(OperationError::Unsupported),
        }
    }

    /// Signs a message, a digest or ML-DSA's mu, depending on `message_type`. The signature has
    /// AWS's format: DER for ECDSA, raw bytes for all other algorithms.
    ///
    /// # Errors
    /// [`OperationError::Unsupported`] or [`OperationError::InvalidLength`] if the input does not
    /// fit the key spec.
    pub fn sign(
        &self,
        algorithm: SigningAlgorithm,
        message_type: MessageType,
        message: &[u8],
    ) -> Result<Vec<u8>, OperationError> {
        spec::lookup(self.spec()).check_signing_input(algorithm, message_type, message.len())?;
        match self {
            Self::Rsa(key) => key.sign(algorithm, message_type, message),
            Self::Ec(key) => key.sign(algorithm, message_type, message),
            Self::Ed25519(key) => key.sign(algorithm, message_type, message),
            Self::MlDsa(key) => key.sign(message_type, message),
            Self::Symmetric(_) | Self::Hmac(_) | Self::MlKem(_) | Self::Vault(_) => {
                Err(OperationError::Unsupported)
            }
        }
    }

    /// Checks a signature.
    ///
    /// # Errors
    /// As [`PublicKey::verify`](crate::public_key::PublicKey::verify).
    pub fn verify(
        &self,
        algorithm: SigningAlgorithm,
        message_type: MessageType,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), OperationError> {
        let key = self.public_key().ok_or(OperationError::Unsupported)?;
        key.verify(algorithm, message_type, message, signature)
    }

    pub fn mac(&self, algorithm: MacAlgorithm, message: &[u8]) -> Result<Vec<u8>, OperationError> {
        spec::lookup(self.spec()).mac(algorithm).ok_or(OperationError::Unsupported)?;
        match self {
            Self::Hmac(key) => Ok(key.mac(algorithm, message)),
            _ => Err(OperationError::Unsupported),
        }
    }

    /// Verifies a MAC in constant time. A truncated MAC is never valid.
    ///
    /// # Errors
    /// [`OperationError::InvalidMac`] or [`OperationError::Unsupported`].
    pub fn verify_mac(
        &self,
        algorithm: MacAlgorithm,
        message: &[u8],
        mac: &[u8],
    ) -> Result<(), OperationError> {
        spec::lookup(self.spec()).mac(algorithm).ok_or(OperationError::Unsupported)?;
        match self {
            Self::Hmac(key) => key.verify(algorithm, message, mac),
            _ => Err(OperationError::Unsupported),
        }
    }

    /// Computes an HMAC with any hash function. Key material of another kind than HMAC has a derived
    /// key for this. `id` is the id of this key material.
    pub fn transit_mac(
        &self,
        id: &MaterialId,
        algorithm: MacAlgorithm,
        message: &[u8],
    ) -> Result<Vec<u8>, OperationError> {
        match self {
            Self::Hmac(key) => Ok(key.mac(algorithm, message)),
            _ => Ok(self.derive_hmac_key(id)?.mac(algorithm, message)),
        }
    }

    /// Verifies a result of [`transit_mac`](Self::transit_mac) in constant time.
    pub fn verify_transit_mac(
        &self,
        id: &MaterialId,
        algorithm: MacAlgorithm,
        message: &[u8],
        mac: &[u8],
    ) -> Result<(), OperationError> {
        match self {
            Self::Hmac(key) => key.verify(algorithm, message, mac),
            _ => self.derive_hmac_key(id)?.verify(algorithm, message, mac),
        }
    }

    /// This derivation is permanent: each MAC needs it to verify.
    fn derive_hmac_key(&self, id: &MaterialId) -> Result<HmacKey, CryptoError> {
        let (secret, mut key) =
            (Zeroizing::new(digest::sha384(self.secret())), Zeroizing::new([0; 64]));
        kbkdf::derive(&*secret, TRANSIT_MAC_LABEL, &[id.bytes()], &mut *key)?;
        HmacKey::from_bytes(KeySpec::Hmac512, &*key).map_err(|_| CryptoError::Library)
    }

    /// Derives the secret shared with `peer`, a DER SubjectPublicKeyInfo on the same curve. The
    /// secret is the x coordinate of the shared point, padded to the field size.
    ///
    /// # Errors
    /// [`OperationError::InvalidPublicKey`] or [`OperationError::Unsupported`].
    pub fn derive_shared_secret(
        &self,
        algorithm: KeyAgreementAlgorithm,
        peer: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, OperationError> {
        spec::lookup(self.spec()).agreement(algorithm).ok_or(OperationError::Unsupported)?;
        match self {
            Self::Ec(key) => key.agree(peer),
            _ => Err(OperationError::Unsupported),
        }
    }

    /// Makes a shared secret and its ciphertext.
    ///
    /// # Errors
    /// As [`PublicKey::encapsulate`](crate::public_key::PublicKey::encapsulate).
    pub fn encapsulate(
        &self,
        algorithm: EncapsulationAlgorithm,
    ) -> Result<EncapsulatedSecret, OperationError> {
        self.public_key().ok_or(OperationError::Unsupported)?.encapsulate(algorithm)
    }

    /// Recovers the shared secret from a ciphertext. A ciphertext for another key is no error if
    /// its length is right: it yields an unpredictable secret (ML-KEM's implicit rejection).
    ///
    /// # Errors
    /// [`OperationError::InvalidCiphertext`] if the length is wrong;
    /// [`OperationError::Unsupported`].
    pub fn decapsulate(
        &self,
        algorithm: EncapsulationAlgorithm,
        ciphertext: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, OperationError> {
        let spec = spec::lookup(self.spec());
        let entry = spec.encapsulation(algorithm).ok_or(OperationError::Unsupported)?;
        match self {
            Self::MlKem(key) => key.decapsulate(entry.ciphertext_len, ciphertext),
            _ => Err(OperationError::Unsupported),
        }
    }
}
