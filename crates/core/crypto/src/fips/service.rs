//! The cryptographic services that Keystead uses, and which of them the FIPS module approves.

use keystead_types::{KeySpec, MessageType};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    AesCbc,
    AesGcm,
    AesKw,
    AesKwp,
    Argon2id,
    Ecdh,
    Ecdsa,
    /// The caller has hashed the message, so a part of the algorithm ran outside the module.
    EcdsaDigest,
    /// The exchange of Tang, which returns a whole point.
    Ecmr,
    Ed25519,
    Hmac,
    Kbkdf,
    MlDsa,
    MlKem,
    /// Keys are stored as seeds, and the module's own generation of ML-KEM keys returns none.
    MlKemGeneration,
    Pbkdf2,
    Random,
    Rsa,
    /// See [`Self::EcdsaDigest`].
    RsaDigest,
    RsaOaep,
    Secp256k1,
    Sha2,
    Shamir,
    /// The decryption of Vault's ciphertexts, which may need ChaCha20 or HKDF without a salt.
    Vault,
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("{} is not approved in the FIPS module, and fips.refuse_unapproved is true", .0.description())]
pub struct NotApproved(pub Service);

impl Service {
    pub const ALL: [Self; 24] = [
        Self::AesCbc,
        Self::AesGcm,
        Self::AesKw,
        Self::AesKwp,
        Self::Argon2id,
        Self::Ecdh,
        Self::Ecdsa,
        Self::EcdsaDigest,
        Self::Ecmr,
        Self::Ed25519,
        Self::Hmac,
        Self::Kbkdf,
        Self::MlDsa,
        Self::MlKem,
        Self::MlKemGeneration,
        Self::Pbkdf2,
        Self::Random,
        Self::Rsa,
        Self::RsaDigest,
        Self::RsaOaep,
        Self::Secp256k1,
        Self::Sha2,
        Self::Shamir,
        Self::Vault,
    ];

    /// Returns the service that generates key material of `spec`.
    pub fn of_generation(spec: KeySpec) -> Self {
        match spec {
            KeySpec::MlKem512 | KeySpec::MlKem768 | KeySpec::MlKem1024 => Self::MlKemGeneration,
            _ => Self::of_signature(spec, MessageType::Raw).unwrap_or(Self::Random),
        }
    }

    /// Returns the service that signs and verifies with a key of `spec`, if such a key does.
    pub fn of_signature(spec: KeySpec, message_type: MessageType) -> Option<Self> {
        let is_digest = message_type == MessageType::Digest;
        Some(match spec {
            KeySpec::Rsa2048 | KeySpec::Rsa3072 | KeySpec::Rsa4096 if is_digest => Self::RsaDigest,
            KeySpec::Rsa2048 | KeySpec::Rsa3072 | KeySpec::Rsa4096 => Self::Rsa,
            KeySpec::EccNistP256 | KeySpec::EccNistP384 | KeySpec::EccNistP521 if is_digest => {
                Self::EcdsaDigest
            }
            KeySpec::EccNistP256 | KeySpec::EccNistP384 | KeySpec::EccNistP521 => Self::Ecdsa,
            KeySpec::EccSecgP256k1 => Self::Secp256k1,
            KeySpec::EccNistEdwards25519 => Self::Ed25519,
            KeySpec::MlDsa44 | KeySpec::MlDsa65 | KeySpec::MlDsa87 => Self::MlDsa,
            _ => return None,
        })
    }

    /// Whether the module's indicator will approve this service. The indicator answers only after a
    /// call has succeeded, which is too late to refuse it. `scripts/long fips` compares the two.
    pub fn is_approved(self) -> bool {
        !matches!(
            self,
            Self::Argon2id
                | Self::EcdsaDigest
                | Self::Ecmr
                | Self::MlKemGeneration
                | Self::RsaDigest
                | Self::RsaOaep
                | Self::Secp256k1
                | Self::Shamir
                | Self::Vault
        )
    }

    /// Whether the module has an indicator for this service. A service without one still raises the
    /// counter, because it calls the module's hash functions.
    pub(super) fn has_indicator(self) -> bool {
        !matches!(self, Self::MlKemGeneration | Self::RsaOaep)
    }

    /// Returns the name in audit records.
    pub fn name(self) -> &'static str {
        match self {
            Self::AesCbc => "AES-CBC",
            Self::AesGcm => "AES-GCM",
            Self::AesKw => "AES-KW",
            Self::AesKwp => "AES-KWP",
            Self::Argon2id => "Argon2id",
            Self::Ecdh => "ECDH",
            Self::Ecdsa => "ECDSA",
            Self::EcdsaDigest => "ECDSA-DIGEST",
            Self::Ecmr => "ECMR",
            Self::Ed25519 => "Ed25519",
            Self::Hmac => "HMAC",
            Self::Kbkdf => "KBKDF",
            Self::MlDsa => "ML-DSA",
            Self::MlKem => "ML-KEM",
            Self::MlKemGeneration => "ML-KEM-KEYGEN",
            Self::Pbkdf2 => "PBKDF2",
            Self::Random => "CTR-DRBG",
            Self::Rsa => "RSA",
            Self::RsaDigest => "RSA-DIGEST",
            Self::RsaOaep => "RSA-OAEP",
            Self::Secp256k1 => "secp256k1",
            Self::Sha2 => "SHA-2",
            Self::Shamir => "Shamir",
            Self::Vault => "Vault",
        }
    }

    fn description(self) -> String {
        let what = match self {
            Self::Argon2id => "the derivation of this passphrase seal",
            Self::EcdsaDigest => "ECDSA with MessageType DIGEST instead of RAW",
            Self::Ecmr => "the exchange of Tang",
            Self::MlKemGeneration => "the generation of an ML-KEM key",
            Self::RsaDigest => "an RSA signature with MessageType DIGEST instead of RAW",
            Self::RsaOaep => "RSA encryption, also for imports and for a Recipient",
            Self::Secp256k1 => "the curve of ECC_SECG_P256K1",
            Self::Shamir => "a seal of shares",
            Self::Vault => "a ciphertext that Vault or OpenBao wrote",
            _ => "with this key or input",
        };
        format!("{} ({what})", self.name())
    }
}
