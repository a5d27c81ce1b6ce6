//! Plain AES-256-GCM without key commitment, for protocols that prescribe it.

use aws_lc_rs::aead::{AES_256_GCM, Aad, Nonce, RandomizedNonceKey};

use crate::error::{CryptoError, DecryptError};
use crate::fips::{self, Service};

/// The length of an authentication tag, in bytes.
pub const TAG_LEN: usize = 16;

/// Encrypts in place. Returns the random IV and the tag.
///
/// # Errors
/// If the key is not 32 bytes long, or if the cryptographic library fails.
pub fn encrypt(key: &[u8], aad: &[u8], text: &mut [u8]) -> Result<(Vec<u8>, Vec<u8>), CryptoError> {
    let key = RandomizedNonceKey::new(&AES_256_GCM, key).or(Err(CryptoError::Library))?;
    let sealed =
        fips::call(Service::AesGcm, || key.seal_in_place_separate_tag(Aad::from(aad), text));
    let (iv, tag) = sealed.or(Err(CryptoError::Library))?;
    Ok((iv.as_ref().to_vec(), tag.as_ref().to_vec()))
}

pub fn decrypt(
    key: &[u8],
    aad: &[u8],
    iv: &[u8],
    ciphertext: &[u8],
    tag: &[u8; TAG_LEN],
) -> Result<Vec<u8>, DecryptError> {
    let key = RandomizedNonceKey::new(&AES_256_GCM, key).or(Err(DecryptError))?;
    let iv = Nonce::try_assume_unique_for_key(iv).or(Err(DecryptError))?;
    let mut text = [ciphertext, tag].concat();
    fips::call(Service::AesGcm, || key.open_in_place(iv, Aad::from(aad), &mut text).map(drop))
        .or(Err(DecryptError))?;
    text.truncate(ciphertext.len());
    Ok(text)
}
