//! HMAC (FIPS 198-1).

use aws_lc_rs::hmac;
use keystead_types::{KeySpec, MacAlgorithm};

use crate::error::{MaterialError, OperationError};
use crate::fips::{self, Service};
use crate::memory::LockedBytes;
use crate::random;
use crate::spec::{self, MAX_HMAC_KEY_LEN, UsageAlgorithms};

/// The secret of an HMAC key, in locked memory.
pub struct HmacKey {
    spec: KeySpec,
    key: LockedBytes,
}

impl HmacKey {
    /// Generates a random key that is as long as the hash output.
    pub(crate) fn generate(spec: KeySpec) -> Result<Self, MaterialError> {
        let len = key_len(spec).ok_or(MaterialError::Unsupported(spec))?;
        let mut key = LockedBytes::zeroed(len)?;
        random::fill(key.expose_mut())?;
        Ok(Self { spec, key })
    }

    /// Copies a key. Its length must be between the hash output length and [`MAX_HMAC_KEY_LEN`].
    pub(crate) fn from_bytes(spec: KeySpec, bytes: &[u8]) -> Result<Self, MaterialError> {
        let least = key_len(spec).ok_or(MaterialError::Unsupported(spec))?;
        if !(least..=MAX_HMAC_KEY_LEN).contains(&bytes.len()) {
            return Err(MaterialError::Malformed);
        }
        Ok(Self { spec, key: LockedBytes::copy_of(bytes)? })
    }

    pub(crate) fn spec(&self) -> KeySpec {
        self.spec
    }

    pub(crate) fn secret(&self) -> &[u8] {
        self.key.expose()
    }

    pub(crate) fn mac(&self, algorithm: MacAlgorithm, message: &[u8]) -> Vec<u8> {
        let key = self.hmac_key(algorithm);
        fips::compute(Service::Hmac, || hmac::sign(&key, message)).as_ref().to_vec()
    }

    /// Verifies a MAC in constant time. A MAC of the wrong length is always invalid.
    pub(crate) fn verify(
        &self,
        algorithm: MacAlgorithm,
        message: &[u8],
        mac: &[u8],
    ) -> Result<(), OperationError> {
        let key = self.hmac_key(algorithm);
        fips::call(Service::Hmac, || hmac::verify(&key, message, mac))
            .map_err(|_| OperationError::InvalidMac)
    }

    fn hmac_key(&self, algorithm: MacAlgorithm) -> hmac::Key {
        let algorithm = match algorithm {
            MacAlgorithm::HmacSha224 => hmac::HMAC_SHA224,
            MacAlgorithm::HmacSha256 => hmac::HMAC_SHA256,
            MacAlgorithm::HmacSha384 => hmac::HMAC_SHA384,
            MacAlgorithm::HmacSha512 => hmac::HMAC_SHA512,
        };
        hmac::Key::new(algorithm, self.key.expose())
    }
}

/// Returns the length of a generated key, or `None` if `spec` is not an HMAC spec.
fn key_len(spec: KeySpec) -> Option<usize> {
    match spec::lookup(spec).usages {
        [UsageAlgorithms::GenerateVerifyMac([mac])] => Some(mac.key_len),
        _ => None,
    }
}
