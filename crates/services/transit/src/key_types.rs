//! Vault's names of key types and hash functions.

use crate::fault::Fault;

pub(crate) const DEFAULT_TYPE: &str = "aes256-gcm96";

/// Each type with its key spec and key usage. A key shows the first type that has its spec.
const TYPES: [(&str, &str, &str); 12] = [
    (DEFAULT_TYPE, "SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT"),
    ("aes128-gcm96", "SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT"),
    ("chacha20-poly1305", "SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT"),
    ("xchacha20-poly1305", "SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT"),
    ("ecdsa-p256", "ECC_NIST_P256", "SIGN_VERIFY"),
    ("ecdsa-p384", "ECC_NIST_P384", "SIGN_VERIFY"),
    ("ecdsa-p521", "ECC_NIST_P521", "SIGN_VERIFY"),
    ("ed25519", "ECC_NIST_EDWARDS25519", "SIGN_VERIFY"),
    ("rsa-2048", "RSA_2048", "SIGN_VERIFY"),
    ("rsa-3072", "RSA_3072", "SIGN_VERIFY"),
    ("rsa-4096", "RSA_4096", "SIGN_VERIFY"),
    ("hmac", "HMAC_256", "GENERATE_VERIFY_MAC"),
];

/// Returns the key spec and the key usage. `size` is in bytes, and 0 by default.
pub(crate) fn spec_and_usage(name: &str, size: u32) -> Result<(&'static str, &'static str), Fault> {
    let unknown = || format!("unknown key type; there are {}", TYPES.map(|one| one.0).join(", "));
    let found = TYPES.into_iter().find(|one| one.0 == name);
    let (_, spec, usage) = found.ok_or_else(|| Fault::invalid(unknown()))?;
    match (name, size) {
        (_, 0) | ("hmac", 32) => Ok((spec, usage)),
        ("hmac", 48) => Ok(("HMAC_384", usage)),
        ("hmac", 64) => Ok(("HMAC_512", usage)),
        _ => Err(Fault::invalid("key_size is only for the type hmac, and must be 32, 48 or 64")),
    }
}

/// A key that Vault has no type for shows its key spec.
pub(crate) fn type_of(spec: &'static str) -> &'static str {
    let usual = if spec.starts_with("HMAC") { "HMAC_256" } else { spec };
    TYPES.into_iter().find(|one| one.1 == usual).map_or(spec, |one| one.0)
}

/// A hash function for signatures and MACs.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Sha2 {
    pub name: &'static str,
    pub bits: usize,
}

impl Sha2 {
    pub fn find(name: Option<&str>) -> Result<Self, Fault> {
        const ALL: [(&str, usize); 4] =
            [("sha2-224", 224), ("sha2-256", 256), ("sha2-384", 384), ("sha2-512", 512)];
        let found = ALL.into_iter().find(|(own, _)| *own == name.unwrap_or("sha2-256"));
        found.map(|(name, bits)| Self { name, bits }).ok_or_else(|| {
            Fault::invalid(
                "hash_algorithm or algorithm must be sha2-224, sha2-256, sha2-384 or sha2-512",
            )
        })
    }
}
