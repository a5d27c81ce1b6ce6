//! Hash functions and HMAC.

use aws_lc_rs::{digest, hmac};

use crate::fips::{self, Service};

pub fn sha256(data: &[u8]) -> [u8; 32] {
    to_array(hash(&digest::SHA256, data).as_ref())
}

/// The state of SHA-256 after the bytes with which many inputs begin.
pub struct Sha256Prefix(digest::Context);

impl Sha256Prefix {
    /// Hashes the concatenation of `parts`.
    pub fn new(parts: &[&[u8]]) -> Self {
        let mut context = digest::Context::new(&digest::SHA256);
        parts.iter().for_each(|part| context.update(part));
        Self(context)
    }

    /// Appends `more` to the prefix.
    pub fn extend(&mut self, more: &[u8]) {
        self.0.update(more);
    }

    /// Returns the hash of the prefix, followed by `rest`.
    pub fn finish_with(&self, rest: &[u8]) -> [u8; 32] {
        let mut context = self.0.clone();
        context.update(rest);
        to_array(fips::compute(Service::Sha2, || context.finish()).as_ref())
    }
}

pub fn sha384(data: &[u8]) -> [u8; 48] {
    to_array(hash(&digest::SHA384, data).as_ref())
}

/// HMAC-SHA-256 of `data` under `key`, which may have any length.
pub fn hmac_sha256(key: &[u8], data: &[u8]) -> [u8; 32] {
    HmacSha256Key::new(key).sign(data)
}

/// A key for HMAC-SHA-256 whose padded blocks are hashed once. The library erases it when it is dropped.
pub struct HmacSha256Key(hmac::Key);

impl HmacSha256Key {
    pub fn new(key: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, key))
    }

    pub fn sign(&self, data: &[u8]) -> [u8; 32] {
        to_array(fips::compute(Service::Hmac, || hmac::sign(&self.0, data)).as_ref())
    }
}

/// A hash function, as Vault's transit API names it.
#[derive(Clone, Copy)]
pub struct NamedHash(&'static digest::Algorithm);

impl NamedHash {
    pub const NAMES: &str =
        "sha2-224, sha2-256, sha2-384, sha2-512, sha3-256, sha3-384 or sha3-512";

    pub fn find(name: &str) -> Option<Self> {
        Some(Self(match name {
            "sha2-224" => &digest::SHA224,
            "sha2-256" => &digest::SHA256,
            "sha2-384" => &digest::SHA384,
            "sha2-512" => &digest::SHA512,
            "sha3-256" => &digest::SHA3_256,
            "sha3-384" => &digest::SHA3_384,
            "sha3-512" => &digest::SHA3_512,
            _ => return None,
        }))
    }

    pub fn digest(self, data: &[u8]) -> Vec<u8> {
        hash(self.0, data).as_ref().to_vec()
    }
}

pub(crate) fn sha512(data: &[u8]) -> [u8; 64] {
    to_array(hash(&digest::SHA512, data).as_ref())
}

fn hash(algorithm: &'static digest::Algorithm, data: &[u8]) -> digest::Digest {
    fips::compute(Service::Sha2, || digest::digest(algorithm, data))
}

fn to_array<const N: usize>(digest: &[u8]) -> [u8; N] {
    digest.try_into().expect("invariant: a digest has its algorithm's length")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_match_published_test_vectors() {
        // FIPS 180-4 examples, and RFC 4231 test case 2.
        assert_eq!(
            hex::encode(sha256(b"abc")),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
        assert_eq!(
            hex::encode(sha384(b"abc")),
            "cb00753f45a35e8bb5a03d699ac65007272c32ab0eded1631a8b605a43ff5bed\
             8086072ba1e7cc2358baeca134c825a7"
        );
        assert_eq!(
            hex::encode(hmac_sha256(b"Jefe", b"what do ya want for nothing?")),
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
    }
}
