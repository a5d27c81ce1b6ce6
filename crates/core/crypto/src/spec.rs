//! The table of key specs: the key usages, algorithms and lengths of each spec.
//!
//! This is the only such table. Validation, `DescribeKey`, `GetPublicKey`, the cryptographic
//! operations and the table in `docs/guarantees/cryptography.md` read it. Lengths are in bytes.

use keystead_types::{
    EncapsulationAlgorithm, EncryptionAlgorithm, KeyAgreementAlgorithm, KeySpec, KeyUsage,
    MacAlgorithm, MessageType, SigningAlgorithm,
};

use crate::error::OperationError;

/// The longest plaintext of a `SYMMETRIC_DEFAULT` key.
pub const MAX_PLAINTEXT_LEN: usize = 4096;
/// The number of bytes that a `SYMMETRIC_DEFAULT` ciphertext adds to its plaintext.
pub const CIPHERTEXT_OVERHEAD: usize = 120;

#[derive(Debug)]
pub struct Spec {
    pub key_spec: KeySpec,
    /// The possible key usages. Empty for an unsupported spec. A key keeps one usage for life.
    pub usages: &'static [UsageAlgorithms],
    /// Whether keys have a public key that `GetPublicKey` can return.
    pub has_public_key: bool,
    /// Whether `GenerateDataKeyPair` makes pairs of this spec.
    pub allows_data_key_pair: bool,
    /// Whether generating and using private keys takes milliseconds or more, which is too long for
    /// a thread that serves other requests.
    pub is_slow: bool,
}

/// One usage of a key, with its algorithms in the order in which AWS lists them.
#[derive(Debug)]
pub enum UsageAlgorithms {
    EncryptDecrypt(&'static [EncryptionEntry]),
    SignVerify(&'static [SigningEntry]),
    GenerateVerifyMac(&'static [MacEntry]),
    KeyAgreement(&'static [AgreementEntry]),
    EncapsulateDecapsulate(&'static [EncapsulationEntry]),
}

/// An encryption algorithm and its length limits for one key spec.
#[derive(Debug)]
pub struct EncryptionEntry {
    pub algorithm: EncryptionAlgorithm,
    pub max_plaintext_len: usize,
    /// The ciphertext length, or its maximum if it depends on the plaintext.
    pub max_ciphertext_len: usize,
}

/// A signing algorithm, with its message types and signature length for one key spec.
#[derive(Debug)]
pub struct SigningEntry {
    pub algorithm: SigningAlgorithm,
    /// The message types that the algorithm accepts.
    pub message_rules: &'static [MessageRule],
    /// The signature length, or its maximum if it varies.
    pub max_signature_len: usize,
}

/// A message type that a signing algorithm accepts, with its length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageRule {
    /// Whether the input is the raw message, its digest, or ML-DSA's mu.
    pub message_type: MessageType,
    /// The required length, or `None` if any length is allowed.
    pub length: Option<usize>,
}

#[derive(Debug)]
pub struct MacEntry {
    pub algorithm: MacAlgorithm,
    /// The length of a generated key, and the minimum length of an imported one.
    pub key_len: usize,
    pub mac_len: usize,
}

/// A key agreement algorithm and its output length for one key spec.
#[derive(Debug)]
pub struct AgreementEntry {
    pub algorithm: KeyAgreementAlgorithm,
    pub shared_secret_len: usize,
}

/// An encapsulation algorithm and its output lengths for one key spec.
#[derive(Debug)]
pub struct EncapsulationEntry {
    pub algorithm: EncapsulationAlgorithm,
    pub ciphertext_len: usize,
    pub shared_secret_len: usize,
}

/// The longest HMAC key that can be imported.
pub const MAX_HMAC_KEY_LEN: usize = 128;

pub fn lookup(key_spec: KeySpec) -> &'static Spec {
    match key_spec {
        KeySpec::SymmetricDefault => &SYMMETRIC_DEFAULT,
        KeySpec::Rsa2048 => &RSA_2048,
        KeySpec::Rsa3072 => &RSA_3072,
        KeySpec::Rsa4096 => &RSA_4096,
        KeySpec::EccNistP256 => &ECC_NIST_P256,
        KeySpec::EccNistP384 => &ECC_NIST_P384,
        KeySpec::EccNistP521 => &ECC_NIST_P521,
        KeySpec::EccSecgP256k1 => &ECC_SECG_P256K1,
        KeySpec::EccNistEdwards25519 => &ECC_NIST_EDWARDS25519,
        KeySpec::Hmac224 => &HMAC_224,
        KeySpec::Hmac256 => &HMAC_256,
        KeySpec::Hmac384 => &HMAC_384,
        KeySpec::Hmac512 => &HMAC_512,
        KeySpec::MlDsa44 => &ML_DSA_44,
        KeySpec::MlDsa65 => &ML_DSA_65,
        KeySpec::MlDsa87 => &ML_DSA_87,
        KeySpec::MlKem512 => &ML_KEM_512,
        KeySpec::MlKem768 => &ML_KEM_768,
        KeySpec::MlKem1024 => &ML_KEM_1024,
        KeySpec::Sm2 => &SM2,
    }
}

impl Spec {
    pub fn is_supported(&self) -> bool {
        !self.usages.is_empty()
    }

    /// Returns the algorithms of a key usage, or `None` if this spec does not allow the usage.
    pub fn usage(&self, usage: KeyUsage) -> Option<&'static UsageAlgorithms> {
        self.usages.iter().find(|one| one.key_usage() == usage)
    }

    pub fn encryption(&self, algorithm: EncryptionAlgorithm) -> Option<&'static EncryptionEntry> {
        self.usages.iter().find_map(|one| match one {
            UsageAlgorithms::EncryptDecrypt(all) => {
                all.iter().find(|entry| entry.algorithm == algorithm)
            }
            _ => None,
        })
    }

    pub fn signing(&self, algorithm: SigningAlgorithm) -> Option<&'static SigningEntry> {
        self.usages.iter().find_map(|one| match one {
            UsageAlgorithms::SignVerify(all) => {
                all.iter().find(|entry| entry.algorithm == algorithm)
            }
            _ => None,
        })
    }

    /// Checks that this spec can sign a message of this type and length with `algorithm`.
    ///
    /// # Errors
    /// [`OperationError::Unsupported`] for the wrong algorithm or message type, and
    /// [`OperationError::InvalidLength`] if the message type requires another length.
    pub fn check_signing_input(
        &self,
        algorithm: SigningAlgorithm,
        message_type: MessageType,
        len: usize,
    ) -> Result<&'static SigningEntry, OperationError> {
        let signing = self.signing(algorithm).ok_or(OperationError::Unsupported)?;
        match signing.message_rule(message_type).ok_or(OperationError::Unsupported)?.length {
            Some(length) if length != len => Err(OperationError::InvalidLength),
            _ => Ok(signing),
        }
    }

    pub fn mac(&self, algorithm: MacAlgorithm) -> Option<&'static MacEntry> {
        self.usages.iter().find_map(|one| match one {
            UsageAlgorithms::GenerateVerifyMac(all) => {
                all.iter().find(|entry| entry.algorithm == algorithm)
            }
            _ => None,
        })
    }

    pub fn agreement(&self, algorithm: KeyAgreementAlgorithm) -> Option<&'static AgreementEntry> {
        self.usages.iter().find_map(|one| match one {
            UsageAlgorithms::KeyAgreement(all) => {
                all.iter().find(|entry| entry.algorithm == algorithm)
            }
            _ => None,
        })
    }

    pub fn encapsulation(
        &self,
        algorithm: EncapsulationAlgorithm,
    ) -> Option<&'static EncapsulationEntry> {
        self.usages.iter().find_map(|one| match one {
            UsageAlgorithms::EncapsulateDecapsulate(all) => {
                all.iter().find(|entry| entry.algorithm == algorithm)
            }
            _ => None,
        })
    }
}

impl UsageAlgorithms {
    pub fn key_usage(&self) -> KeyUsage {
        match self {
            Self::EncryptDecrypt(_) => KeyUsage::EncryptDecrypt,
            Self::SignVerify(_) => KeyUsage::SignVerify,
            Self::GenerateVerifyMac(_) => KeyUsage::GenerateVerifyMac,
            Self::KeyAgreement(_) => KeyUsage::KeyAgreement,
            Self::EncapsulateDecapsulate(_) => KeyUsage::EncapsulateDecapsulate,
        }
    }

    /// Returns AWS's names of the algorithms, in the order in which AWS lists them.
    pub fn algorithm_names(&self) -> Vec<&'static str> {
        match self {
            Self::EncryptDecrypt(all) => all.iter().map(|one| one.algorithm.as_str()).collect(),
            Self::SignVerify(all) => all.iter().map(|one| one.algorithm.as_str()).collect(),
            Self::GenerateVerifyMac(all) => all.iter().map(|one| one.algorithm.as_str()).collect(),
            Self::KeyAgreement(all) => all.iter().map(|one| one.algorithm.as_str()).collect(),
            Self::EncapsulateDecapsulate(all) => {
                all.iter().map(|one| one.algorithm.as_str()).collect()
            }
        }
    }
}

impl SigningEntry {
    /// Returns the entry for a message type, or `None` if the algorithm does not accept it.
    pub fn message_rule(&self, message_type: MessageType) -> Option<MessageRule> {
        self.message_rules.iter().copied().find(|one| one.message_type == message_type)
    }

    /// Returns the required digest length, or `None` if the algorithm does not accept digests.
    pub fn digest_len(&self) -> Option<usize> {
        self.message_rule(MessageType::Digest)?.length
    }
}

static SYMMETRIC_DEFAULT: Spec = Spec {
    key_spec: KeySpec::SymmetricDefault,
    usages: &[UsageAlgorithms::EncryptDecrypt(&[EncryptionEntry {
        algorithm: EncryptionAlgorithm::SymmetricDefault,
        max_plaintext_len: MAX_PLAINTEXT_LEN,
        max_ciphertext_len: MAX_PLAINTEXT_LEN + CIPHERTEXT_OVERHEAD,
    }])],
    has_public_key: false,
    allows_data_key_pair: false,
    is_slow: false,
};

const RAW: MessageRule = MessageRule { message_type: MessageType::Raw, length: None };

const fn digest_message(length: usize) -> MessageRule {
    MessageRule { message_type: MessageType::Digest, length: Some(length) }
}

const SHA_256_MESSAGES: &[MessageRule] = &[RAW, digest_message(32)];
const SHA_384_MESSAGES: &[MessageRule] = &[RAW, digest_message(48)];
const SHA_512_MESSAGES: &[MessageRule] = &[RAW, digest_message(64)];

/// Builds the entry of an RSA spec with a modulus of `$modulus` bytes.
macro_rules! rsa {
    ($spec:ident, $modulus:literal) => {
        Spec {
            key_spec: KeySpec::$spec,
            usages: &[
                UsageAlgorithms::EncryptDecrypt(&[
                    oaep(EncryptionAlgorithm::RsaesOaepSha1, $modulus, 20),
                    oaep(EncryptionAlgorithm::RsaesOaepSha256, $modulus, 32),
                ]),
                UsageAlgorithms::SignVerify(&[
                    signing(SigningAlgorithm::RsassaPkcs1V15Sha256, SHA_256_MESSAGES, $modulus),
                    signing(SigningAlgorithm::RsassaPkcs1V15Sha384, SHA_384_MESSAGES, $modulus),
                    signing(SigningAlgorithm::RsassaPkcs1V15Sha512, SHA_512_MESSAGES, $modulus),
                    signing(SigningAlgorithm::RsassaPssSha256, SHA_256_MESSAGES, $modulus),
                    signing(SigningAlgorithm::RsassaPssSha384, SHA_384_MESSAGES, $modulus),
                    signing(SigningAlgorithm::RsassaPssSha512, SHA_512_MESSAGES, $modulus),
                ]),
            ],
            has_public_key: true,
            allows_data_key_pair: true,
            is_slow: true,
        }
    };
}

/// RFC 8017, section 7.1.1: the plaintext has at most `modulus - 2 * hash - 2` bytes.
const fn oaep(algorithm: EncryptionAlgorithm, modulus: usize, hash: usize) -> EncryptionEntry {
    EncryptionEntry {
        algorithm,
        max_plaintext_len: modulus - 2 * hash - 2,
        max_ciphertext_len: modulus,
    }
}

const fn signing(
    algorithm: SigningAlgorithm,
    messages: &'static [MessageRule],
    max_signature_len: usize,
) -> SigningEntry {
    SigningEntry { algorithm, message_rules: messages, max_signature_len }
}

static RSA_2048: Spec = rsa!(Rsa2048, 256);

static RSA_3072: Spec = rsa!(Rsa3072, 384);

static RSA_4096: Spec = rsa!(Rsa4096, 512);

/// Builds the entry of a NIST curve. `$signature` is the maximum length of an ECDSA signature in
/// DER, and `$secret` is the length of the x coordinate.
macro_rules! nist_curve {
    ($spec:ident, $algorithm:ident, $messages:ident, $signature:literal, $secret:literal) => {
        Spec {
            key_spec: KeySpec::$spec,
            usages: &[
                UsageAlgorithms::SignVerify(&[signing(
                    SigningAlgorithm::$algorithm,
                    $messages,
                    $signature,
                )]),
                UsageAlgorithms::KeyAgreement(&[AgreementEntry {
                    algorithm: KeyAgreementAlgorithm::Ecdh,
                    shared_secret_len: $secret,
                }]),
            ],
            has_public_key: true,
            allows_data_key_pair: true,
            is_slow: false,
        }
    };
}

static ECC_NIST_P256: Spec = nist_curve!(EccNistP256, EcdsaSha256, SHA_256_MESSAGES, 72, 32);

static ECC_NIST_P384: Spec = nist_curve!(EccNistP384, EcdsaSha384, SHA_384_MESSAGES, 104, 48);

static ECC_NIST_P521: Spec = nist_curve!(EccNistP521, EcdsaSha512, SHA_512_MESSAGES, 139, 66);

static ECC_SECG_P256K1: Spec = Spec {
    key_spec: KeySpec::EccSecgP256k1,
    usages: &[UsageAlgorithms::SignVerify(&[signing(
        SigningAlgorithm::EcdsaSha256,
        SHA_256_MESSAGES,
        72,
    )])],
    has_public_key: true,
    allows_data_key_pair: true,
    is_slow: false,
};

const PRE_HASH: MessageRule = MessageRule { message_type: MessageType::PreHash, length: Some(64) };

static ECC_NIST_EDWARDS25519: Spec = Spec {
    key_spec: KeySpec::EccNistEdwards25519,
    usages: &[UsageAlgorithms::SignVerify(&[
        signing(SigningAlgorithm::Ed25519Sha512, &[RAW], 64),
        signing(SigningAlgorithm::Ed25519PhSha512, &[RAW, digest_message(64), PRE_HASH], 64),
    ])],
    has_public_key: true,
    allows_data_key_pair: true,
    is_slow: false,
};

/// Builds the entry of an HMAC spec. The key and the MAC are as long as the hash.
macro_rules! hmac {
    ($spec:ident, $algorithm:ident, $hash:literal) => {
        Spec {
            key_spec: KeySpec::$spec,
            usages: &[UsageAlgorithms::GenerateVerifyMac(&[MacEntry {
                algorithm: MacAlgorithm::$algorithm,
                key_len: $hash,
                mac_len: $hash,
            }])],
            has_public_key: false,
            allows_data_key_pair: false,
            is_slow: false,
        }
    };
}

static HMAC_224: Spec = hmac!(Hmac224, HmacSha224, 28);

static HMAC_256: Spec = hmac!(Hmac256, HmacSha256, 32);

static HMAC_384: Spec = hmac!(Hmac384, HmacSha384, 48);

static HMAC_512: Spec = hmac!(Hmac512, HmacSha512, 64);

const EXTERNAL_MU: MessageRule =
    MessageRule { message_type: MessageType::ExternalMu, length: Some(64) };

/// Builds the entry of an ML-DSA spec (FIPS 204, table 2).
macro_rules! ml_dsa {
    ($spec:ident, $signature:literal) => {
        Spec {
            key_spec: KeySpec::$spec,
            usages: &[UsageAlgorithms::SignVerify(&[signing(
                SigningAlgorithm::MlDsaShake256,
                &[RAW, EXTERNAL_MU],
                $signature,
            )])],
            has_public_key: true,
            allows_data_key_pair: true,
            is_slow: false,
        }
    };
}

static ML_DSA_44: Spec = ml_dsa!(MlDsa44, 2420);

static ML_DSA_65: Spec = ml_dsa!(MlDsa65, 3309);

static ML_DSA_87: Spec = ml_dsa!(MlDsa87, 4627);

/// Builds the entry of an ML-KEM spec (FIPS 203, table 3).
macro_rules! ml_kem {
    ($spec:ident, $ciphertext:literal) => {
        Spec {
            key_spec: KeySpec::$spec,
            usages: &[UsageAlgorithms::EncapsulateDecapsulate(&[EncapsulationEntry {
                algorithm: EncapsulationAlgorithm::MlKem,
                ciphertext_len: $ciphertext,
                shared_secret_len: 32,
            }])],
            has_public_key: true,
            allows_data_key_pair: true,
            is_slow: false,
        }
    };
}

static ML_KEM_512: Spec = ml_kem!(MlKem512, 768);

static ML_KEM_768: Spec = ml_kem!(MlKem768, 1088);

static ML_KEM_1024: Spec = ml_kem!(MlKem1024, 1568);

/// Unsupported: AWS has SM2 only in China, and our cryptographic library is built without it.
static SM2: Spec = Spec {
    key_spec: KeySpec::Sm2,
    usages: &[],
    has_public_key: false,
    allows_data_key_pair: false,
    is_slow: false,
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_spec_has_a_consistent_table_entry() {
        for &key_spec in KeySpec::ALL {
            let spec = lookup(key_spec);
            assert_eq!(spec.key_spec, key_spec);
            assert_eq!(spec.is_supported(), key_spec != KeySpec::Sm2);
            for one in spec.usages {
                assert!(!one.algorithm_names().is_empty());
                assert_eq!(
                    spec.usage(one.key_usage()).unwrap().algorithm_names(),
                    one.algorithm_names()
                );
            }
        }
    }

    #[test]
    fn plaintext_limits_match_the_aws_documentation() {
        let max = |spec, algorithm| lookup(spec).encryption(algorithm).unwrap().max_plaintext_len;
        let (sha1, sha256) =
            (EncryptionAlgorithm::RsaesOaepSha1, EncryptionAlgorithm::RsaesOaepSha256);
        assert_eq!([max(KeySpec::Rsa2048, sha1), max(KeySpec::Rsa2048, sha256)], [214, 190]);
        assert_eq!([max(KeySpec::Rsa3072, sha1), max(KeySpec::Rsa3072, sha256)], [342, 318]);
        assert_eq!([max(KeySpec::Rsa4096, sha1), max(KeySpec::Rsa4096, sha256)], [470, 446]);
        assert_eq!(max(KeySpec::SymmetricDefault, EncryptionAlgorithm::SymmetricDefault), 4096);
    }

    #[test]
    fn lookups_find_only_the_algorithms_of_the_key_spec() {
        let ecdsa = lookup(KeySpec::EccNistP384).signing(SigningAlgorithm::EcdsaSha384).unwrap();
        assert_eq!(ecdsa.digest_len(), Some(48));
        assert_eq!(ecdsa.message_rule(MessageType::ExternalMu), None);
        assert!(lookup(KeySpec::EccNistP384).signing(SigningAlgorithm::EcdsaSha256).is_none());
        assert!(lookup(KeySpec::EccSecgP256k1).agreement(KeyAgreementAlgorithm::Ecdh).is_none());
        assert!(lookup(KeySpec::Hmac256).mac(MacAlgorithm::HmacSha384).is_none());
        let ml_dsa = lookup(KeySpec::MlDsa44).signing(SigningAlgorithm::MlDsaShake256).unwrap();
        assert_eq!(ml_dsa.digest_len(), None);
        assert!(lookup(KeySpec::Rsa2048).usage(KeyUsage::KeyAgreement).is_none());
    }
}
