//! The mechanisms of each kind of key, and their parameters.

use cryptoki_sys::*;
use keystead_types::{KeySpec, SigningAlgorithm};

use crate::failure::{Failure, Result, failure, require};

/// The longest context of ML-DSA (FIPS 204, section 5.2).
pub const MAX_CONTEXT_LEN: usize = 255;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

impl Hash {
    pub const ALL: [Self; 3] = [Self::Sha256, Self::Sha384, Self::Sha512];

    pub fn digest_len(self) -> usize {
        self.choose([32, 48, 64])
    }

    pub fn with_pkcs1(self) -> SigningAlgorithm {
        use SigningAlgorithm::{RsassaPkcs1V15Sha256, RsassaPkcs1V15Sha384, RsassaPkcs1V15Sha512};
        self.choose([RsassaPkcs1V15Sha256, RsassaPkcs1V15Sha384, RsassaPkcs1V15Sha512])
    }

    pub fn with_pss(self) -> SigningAlgorithm {
        use SigningAlgorithm::{RsassaPssSha256, RsassaPssSha384, RsassaPssSha512};
        self.choose([RsassaPssSha256, RsassaPssSha384, RsassaPssSha512])
    }

    pub fn with_ecdsa(self) -> SigningAlgorithm {
        use SigningAlgorithm::{EcdsaSha256, EcdsaSha384, EcdsaSha512};
        self.choose([EcdsaSha256, EcdsaSha384, EcdsaSha512])
    }

    /// Returns the bytes of a DigestInfo that come before the digest (RFC 8017, section 9.2).
    pub fn digest_info_prefix(self) -> &'static [u8] {
        self.choose([
            b"\x30\x31\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x01\x05\x00\x04\x20",
            b"\x30\x41\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x02\x05\x00\x04\x30",
            b"\x30\x51\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x03\x05\x00\x04\x40",
        ])
    }

    /// The values are in the order of [`Self::ALL`].
    fn choose<T: Copy>(self, values: [T; 3]) -> T {
        values[self as usize]
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyKind {
    Rsa,
    /// The cluster signs only digests of this hash with the curve.
    Ecdsa(Hash),
    Ed25519,
    MlDsa(CK_ULONG),
}

/// What the module needs to know about a key spec.
#[derive(Debug, Clone, Copy)]
pub struct KeyType {
    pub kind: KeyKind,
    /// The size as `CK_MECHANISM_INFO` states it: in bits, but for ML-DSA in bytes of the public key.
    pub size: CK_ULONG,
    pub signature_len: usize,
}

impl KeyType {
    pub fn of(spec: KeySpec) -> Option<Self> {
        let (kind, size, signature_len) = match spec {
            KeySpec::Rsa2048 => (KeyKind::Rsa, 2048, 256),
            KeySpec::Rsa3072 => (KeyKind::Rsa, 3072, 384),
            KeySpec::Rsa4096 => (KeyKind::Rsa, 4096, 512),
            KeySpec::EccNistP256 | KeySpec::EccSecgP256k1 => {
                (KeyKind::Ecdsa(Hash::Sha256), 256, 64)
            }
            KeySpec::EccNistP384 => (KeyKind::Ecdsa(Hash::Sha384), 384, 96),
            KeySpec::EccNistP521 => (KeyKind::Ecdsa(Hash::Sha512), 521, 132),
            KeySpec::EccNistEdwards25519 => (KeyKind::Ed25519, 255, 64),
            KeySpec::MlDsa44 => (KeyKind::MlDsa(CKP_ML_DSA_44), 1312, 2420),
            KeySpec::MlDsa65 => (KeyKind::MlDsa(CKP_ML_DSA_65), 1952, 3309),
            KeySpec::MlDsa87 => (KeyKind::MlDsa(CKP_ML_DSA_87), 2592, 4627),
            _ => return None,
        };
        Some(Self { kind, size, signature_len })
    }

    pub fn mechanisms(self) -> &'static [(CK_MECHANISM_TYPE, Scheme)] {
        match self.kind {
            KeyKind::Rsa => &[
                (CKM_RSA_PKCS, Scheme::Pkcs1(None)),
                (CKM_SHA256_RSA_PKCS, Scheme::Pkcs1(Some(Hash::Sha256))),
                (CKM_SHA384_RSA_PKCS, Scheme::Pkcs1(Some(Hash::Sha384))),
                (CKM_SHA512_RSA_PKCS, Scheme::Pkcs1(Some(Hash::Sha512))),
                (CKM_RSA_PKCS_PSS, Scheme::Pss(None)),
                (CKM_SHA256_RSA_PKCS_PSS, Scheme::Pss(Some(Hash::Sha256))),
                (CKM_SHA384_RSA_PKCS_PSS, Scheme::Pss(Some(Hash::Sha384))),
                (CKM_SHA512_RSA_PKCS_PSS, Scheme::Pss(Some(Hash::Sha512))),
            ],
            KeyKind::Ecdsa(_) => &[
                (CKM_ECDSA, Scheme::Ecdsa(None)),
                (CKM_ECDSA_SHA256, Scheme::Ecdsa(Some(Hash::Sha256))),
                (CKM_ECDSA_SHA384, Scheme::Ecdsa(Some(Hash::Sha384))),
                (CKM_ECDSA_SHA512, Scheme::Ecdsa(Some(Hash::Sha512))),
            ],
            KeyKind::Ed25519 => &[(CKM_EDDSA, Scheme::EdDsa)],
            KeyKind::MlDsa(_) => &[(CKM_ML_DSA, Scheme::MlDsa)],
        }
    }

    pub fn scheme_of(self, mechanism: CK_MECHANISM_TYPE) -> Option<Scheme> {
        let found = self.mechanisms().iter().find(|(offered, _)| *offered == mechanism);
        found.map(|(_, scheme)| *scheme)
    }

    pub fn mechanism_flags(self) -> CK_FLAGS {
        match self.kind {
            KeyKind::Ecdsa(_) => CKF_SIGN | CKF_EC_F_P | CKF_EC_OID | CKF_EC_UNCOMPRESS,
            KeyKind::Ed25519 => CKF_SIGN | CKF_EC_F_P | CKF_EC_OID | CKF_EC_COMPRESS,
            KeyKind::Rsa | KeyKind::MlDsa(_) => CKF_SIGN,
        }
    }
}

/// What a mechanism does. With a [`Hash`] the module hashes the data, and without one the host has.
#[derive(Debug, Clone, Copy)]
pub enum Scheme {
    Pkcs1(Option<Hash>),
    Pss(Option<Hash>),
    Ecdsa(Option<Hash>),
    EdDsa,
    MlDsa,
}

/// A copy of the host's `CK_MECHANISM`.
pub struct Mechanism {
    pub id: CK_MECHANISM_TYPE,
    pub parameter: Parameter,
}

pub enum Parameter {
    None,
    Pss(CK_RSA_PKCS_PSS_PARAMS),
    EdDsa {
        is_prehashed: bool,
        has_context: bool,
    },
    MlDsa {
        hedging: CK_HEDGE_TYPE,
        context: Vec<u8>,
    },
    /// It has a wrong length or a null pointer.
    Malformed,
}

impl Parameter {
    pub fn require_none(&self) -> Result<()> {
        let is_absent = matches!(self, Self::None);
        require!(is_absent, CKR_MECHANISM_PARAM_INVALID, "this mechanism takes no parameter");
        Ok(())
    }

    /// Returns the hash of a signature with PSS. It must be that of the mechanism, if that has one.
    pub fn pss_hash(&self, hash_of_mechanism: Option<Hash>) -> Result<Hash> {
        let Self::Pss(given) = self else { return Err(expected("CK_RSA_PKCS_PSS_PARAMS")) };
        let is_given = |hash: &Hash| {
            given.hashAlg == hash.choose([CKM_SHA256, CKM_SHA384, CKM_SHA512])
                && given.mgf == hash.choose([CKG_MGF1_SHA256, CKG_MGF1_SHA384, CKG_MGF1_SHA512])
                && hash_of_mechanism.is_none_or(|required| required == *hash)
        };
        let hash = Hash::ALL.into_iter().find(is_given).ok_or_else(|| {
            failure!(
                CKR_MECHANISM_PARAM_INVALID,
                "PSS needs one hash for the message and for MGF1: SHA-256, SHA-384 or SHA-512"
            )
        })?;
        require!(
            usize::try_from(given.sLen) == Ok(hash.digest_len()),
            CKR_MECHANISM_PARAM_INVALID,
            "the salt of PSS must be as long as the digest, {} bytes and not {}; for OpenSSL, set \
             rsa_pss_saltlen:digest",
            hash.digest_len(),
            given.sLen
        );
        Ok(hash)
    }

    /// Whether the host asks for Ed25519ph. A parameter with neither the flag nor a context means plain
    /// Ed25519, as NSS uses it: RFC 8032 says that the context of Ed25519ctx should not be empty.
    pub fn is_ed25519ph(&self) -> Result<bool> {
        match *self {
            Self::None => Ok(false),
            Self::EdDsa { is_prehashed, has_context: false } => Ok(is_prehashed),
            _ => Err(expected("absent, or CK_EDDSA_PARAMS without a context")),
        }
    }

    /// The cluster always hedges, so it cannot make the deterministic signatures of ML-DSA.
    pub fn ml_dsa_context(&self) -> Result<&[u8]> {
        match self {
            Self::None => Ok(&[]),
            Self::MlDsa { hedging: CKH_HEDGE_PREFERRED | CKH_HEDGE_REQUIRED, context } => {
                Ok(context)
            }
            _ => Err(expected(
                "absent, or CK_SIGN_ADDITIONAL_CONTEXT with hedging and at most 255 bytes of context",
            )),
        }
    }
}

fn expected(parameter: &str) -> Failure {
    failure!(CKR_MECHANISM_PARAM_INVALID, "the mechanism's parameter must be {parameter}")
}
