//! AES key wrapping with padding (RFC 5649), for the import of key material.

use aws_lc_rs::key_wrap::{AES_256, AesKek, KeyWrapPadded as _};
use zeroize::Zeroizing;

use crate::error::{CryptoError, DecryptError};
use crate::fips::{self, Service};

/// The maximum length of a wrapped key in bytes, which is AWS's limit for `EncryptedKeyMaterial`.
const MAX_WRAPPED_LEN: usize = 6144;

/// Unwraps a key that was wrapped with AES-256-KWP (RFC 5649), as in `RSA_AES_KEY_WRAP_SHA_256`.
///
/// # Errors
/// [`DecryptError`] for every failure.
pub fn unwrap_padded(
    wrapping_key: &[u8; 32],
    wrapped: &[u8],
) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
    // The shortest wrapped key has 16 bytes, and holds a key of 1 to 8 bytes.
    if wrapped.len() < 16 || wrapped.len() > MAX_WRAPPED_LEN || !wrapped.len().is_multiple_of(8) {
        return Err(DecryptError);
    }
    let kek = AesKek::new(&AES_256, wrapping_key).map_err(|_| DecryptError)?;
    let mut key = Zeroizing::new(vec![0; wrapped.len()]);
    let len = fips::call(Service::AesKwp, || {
        kek.unwrap_with_padding(wrapped, &mut key).map(|key| key.len())
    })
    .map_err(|_| DecryptError)?;
    key.truncate(len);
    Ok(key)
}

/// Wraps a key of at least one byte. The inverse of [`unwrap_padded`].
pub(crate) fn wrap_padded(wrapping_key: &[u8; 32], key: &[u8]) -> Result<Vec<u8>, CryptoError> {
    let kek = AesKek::new(&AES_256, wrapping_key).map_err(|_| CryptoError::Library)?;
    // The output is the key, padded to whole blocks, plus one block.
    let mut wrapped = vec![0; key.len() + 16];
    let len = fips::call(Service::AesKwp, || {
        kek.wrap_with_padding(key, &mut wrapped).map(|all| all.len())
    })
    .map_err(|_| CryptoError::Library)?;
    wrapped.truncate(len);
    Ok(wrapped)
}
