//! Signing keys, which are derived from a secret access key for one day, Region and service.

use std::fmt;

use keystead_crypto::digest::{HmacSha256Key, hmac_sha256};
use keystead_types::{ShortText, hash_text};
use zeroize::Zeroizing;

use crate::SCOPE_TERMINATOR;

/// A signing key, which is erased when dropped.
pub struct SigningKey(HmacSha256Key);

impl SigningKey {
    /// Derives the key for `date` (`yyyymmdd`), `region` and `service` from a secret access key.
    pub fn derive(secret: &str, date: &str, region: &str, service: &str) -> Self {
        Self::from_bytes(&Self::derive_bytes(secret, date, region, service))
    }

    pub fn from_bytes(bytes: &[u8; 32]) -> Self {
        Self(HmacSha256Key::new(bytes))
    }

    /// Like [`Self::derive`], for a caller that stores the key in little room.
    pub fn derive_bytes(
        secret: &str,
        date: &str,
        region: &str,
        service: &str,
    ) -> Zeroizing<[u8; 32]> {
        let mut seed = Zeroizing::new(Vec::with_capacity(4 + secret.len()));
        seed.extend_from_slice(b"AWS4");
        seed.extend_from_slice(secret.as_bytes());
        let mut key = Zeroizing::new(hmac_sha256(&seed, date.as_bytes()));
        for part in [region, service, SCOPE_TERMINATOR] {
            *key = hmac_sha256(&*key, part.as_bytes());
        }
        key
    }

    /// Returns the signature of `text` in lower-case hexadecimal.
    pub fn sign(&self, text: &[u8]) -> String {
        self.signature(text).as_str().to_owned()
    }

    pub(crate) fn signature(&self, text: &[u8]) -> ShortText<64> {
        hash_text(&self.0.sign(text))
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKey(..)")
    }
}
