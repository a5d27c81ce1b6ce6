//! Wrapping keys, with which clients encrypt key material for import.
//!
//! A wrapping key is an RSA key that has no other use. RSAES-OAEP wraps the key material directly.
//! The `RSA_AES_KEY_WRAP` algorithms (`CKM_RSA_AES_KEY_WRAP` in PKCS#11) have two steps: OAEP wraps
//! a fresh AES-256 key, and that AES key wraps the key material with AES-KWP.

use std::fmt;
use std::str::FromStr;

use keystead_types::{EncryptionAlgorithm, KeySpec};
use zeroize::Zeroizing;

use crate::error::{DecryptError, OperationError};
use crate::key_types::RsaKey;
use crate::material::MaterialError;
use crate::public_key::PublicKey;
use crate::secret::Key32;
use crate::{spec, wrap};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WrappingAlgorithm {
    /// `RSAES_OAEP_SHA_1`
    OaepSha1,
    /// `RSAES_OAEP_SHA_256`
    OaepSha256,
    /// `RSA_AES_KEY_WRAP_SHA_1`
    AesKeyWrapSha1,
    /// `RSA_AES_KEY_WRAP_SHA_256`
    AesKeyWrapSha256,
}

impl WrappingAlgorithm {
    pub const ALL: [Self; 4] =
        [Self::OaepSha1, Self::OaepSha256, Self::AesKeyWrapSha1, Self::AesKeyWrapSha256];

    /// Returns AWS's name of the algorithm.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::OaepSha1 => "RSAES_OAEP_SHA_1",
            Self::OaepSha256 => "RSAES_OAEP_SHA_256",
            Self::AesKeyWrapSha1 => "RSA_AES_KEY_WRAP_SHA_1",
            Self::AesKeyWrapSha256 => "RSA_AES_KEY_WRAP_SHA_256",
        }
    }

    /// Whether this algorithm can wrap a key of spec `material` under a key of spec `wrapping`.
    /// OAEP alone cannot wrap RSA keys, nor P-521 keys under an RSA-2048 wrapping key.
    pub fn can_wrap(self, wrapping: KeySpec, material: KeySpec) -> bool {
        match (self, material) {
            (Self::AesKeyWrapSha1 | Self::AesKeyWrapSha256, _) => true,
            (_, KeySpec::Rsa2048 | KeySpec::Rsa3072 | KeySpec::Rsa4096) => false,
            (_, KeySpec::EccNistP521) => wrapping != KeySpec::Rsa2048,
            _ => true,
        }
    }

    /// Returns the default: OAEP for symmetric and HMAC keys, and AES key wrap for private keys.
    pub fn default_for(material: KeySpec) -> Self {
        if spec::lookup(material).has_public_key {
            Self::AesKeyWrapSha256
        } else {
            Self::OaepSha256
        }
    }

    fn oaep_algorithm(self) -> EncryptionAlgorithm {
        match self {
            Self::OaepSha1 | Self::AesKeyWrapSha1 => EncryptionAlgorithm::RsaesOaepSha1,
            Self::OaepSha256 | Self::AesKeyWrapSha256 => EncryptionAlgorithm::RsaesOaepSha256,
        }
    }

    fn uses_aes_key_wrap(self) -> bool {
        matches!(self, Self::AesKeyWrapSha1 | Self::AesKeyWrapSha256)
    }
}

impl FromStr for WrappingAlgorithm {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        Self::ALL.into_iter().find(|algorithm| algorithm.as_str() == name).ok_or(())
    }
}

/// Wraps key material with the public half of a wrapping key.
///
/// # Errors
/// [`OperationError::InvalidLength`] if the material is too long, [`OperationError::Unsupported`]
/// if the key is not an RSA key, or [`OperationError::Crypto`].
pub fn wrap(
    public: &PublicKey,
    algorithm: WrappingAlgorithm,
    material: &[u8],
) -> Result<Vec<u8>, OperationError> {
    let oaep = algorithm.oaep_algorithm();
    if !algorithm.uses_aes_key_wrap() {
        return public.encrypt(oaep, material);
    }
    let key = Key32::generate()?;
    let by_rsa = public.encrypt(oaep, key.expose())?;
    Ok([by_rsa, wrap::wrap_padded(key.expose(), material)?].concat())
}

/// The private half of a wrapping key. It unwraps imported key material.
pub struct WrappingKey(RsaKey);

impl WrappingKey {
    /// Generates a key of 2048, 3072 or 4096 bits. Takes from tenths of a second to seconds.
    ///
    /// # Errors
    /// [`MaterialError::Unsupported`] for other specs, or [`MaterialError::Crypto`].
    pub fn generate(spec: KeySpec) -> Result<Self, MaterialError> {
        RsaKey::generate(spec).map(Self)
    }

    /// Restores a key from the output of [`secret`](Self::secret).
    ///
    /// # Errors
    /// [`DecryptError`] for every failure.
    pub fn from_secret(spec: KeySpec, secret: &[u8]) -> Result<Self, DecryptError> {
        RsaKey::from_stored(spec, secret).map(Self).map_err(|_| DecryptError)
    }

    /// The private key, PKCS#8 in DER.
    pub fn secret(&self) -> &[u8] {
        self.0.secret()
    }

    /// The public key, a SubjectPublicKeyInfo in DER.
    pub fn public_key(&self) -> &[u8] {
        self.0.public().der()
    }

    /// Unwraps key material.
    ///
    /// # Errors
    /// [`DecryptError`] for every failure, without revealing which step failed.
    pub fn unwrap(
        &self,
        algorithm: WrappingAlgorithm,
        wrapped: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
        let oaep = algorithm.oaep_algorithm();
        let entry = spec::lookup(self.0.public().spec()).encryption(oaep).ok_or(DecryptError)?;
        let (by_rsa, by_aes) =
            wrapped.split_at_checked(entry.max_ciphertext_len).ok_or(DecryptError)?;
        if algorithm.uses_aes_key_wrap() == by_aes.is_empty() {
            return Err(DecryptError);
        }
        let opened = self.0.decrypt(oaep, by_rsa).map_err(|_| DecryptError)?;
        if !algorithm.uses_aes_key_wrap() {
            return Ok(opened);
        }
        let key = opened.as_slice().try_into().map_err(|_| DecryptError)?;
        wrap::unwrap_padded(key, by_aes)
    }
}

impl fmt::Debug for WrappingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WrappingKey(..)")
    }
}
