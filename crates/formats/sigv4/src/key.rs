//! Signing keys, which are derived from a secret access key for one day, Region and service.

use std::fmt;

use keystead_crypto::digest::{HmacSha256Key, hmac_sha256};
use keystead_types::{ShortText, hash_text};
use zeroize::Zeroizing;

use crate::SCOPE_TERMINATOR;
use crate::repeated_start::RepeatedStart;

/// A signing key, which is erased when dropped.
pub struct SigningKey {
    key: HmacSha256Key,
    pub(crate) repeated_start: RepeatedStart,
}

impl SigningKey {
    /// Derives the key for `date` (`yyyymmdd`), `region` and `service` from a secret access key.
    pub fn derive(secret: &str, date: &str, region: &str, service: &str) -> Self {
        let mut seed = Zeroizing::new(Vec::with_capacity(4 + secret.len()));
        seed.extend_from_slice(b"AWS4");
        seed.extend_from_slice(secret.as_bytes());
        let mut key = Zeroizing::new(hmac_sha256(&seed, date.as_bytes()));
        for part in [region, service, SCOPE_TERMINATOR] {
            *key = hmac_sha256(&*key, part.as_bytes());
        }
        Self { key: HmacSha256Key::new(&*key), repeated_start: RepeatedStart::default() }
    }

    /// Returns the signature of `text` in lower-case hexadecimal.
    pub fn sign(&self, text: &[u8]) -> String {
        self.signature(text).as_str().to_owned()
    }

    pub(crate) fn signature(&self, text: &[u8]) -> ShortText<64> {
        hash_text(&self.key.sign(text))
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKey(..)")
    }
}
