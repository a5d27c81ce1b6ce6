//! AES in the modes that KMIP's clients ask for, with their keys and their IVs. Keystead's own keys
//! never come here.

use aws_lc_rs::cipher::{
    AES_128, AES_192, AES_256, DecryptingKey, DecryptionContext, EncryptingKey, EncryptionContext,
    PaddedBlockDecryptingKey, PaddedBlockEncryptingKey, UnboundCipherKey,
};
use aws_lc_rs::iv::FixedLength;
use aws_lc_rs::key_wrap::{self, AesKek, KeyWrap as _, KeyWrapPadded as _};
use zeroize::Zeroizing;

use crate::error::{CryptoError, DecryptError};
use crate::ffi;
use crate::fips::{self, Service};

pub const BLOCK_LEN: usize = 16;

#[derive(Clone, Copy)]
pub enum Mode<'a> {
    /// Without the padding of PKCS #7, a text must consist of whole blocks.
    Cbc { is_padded: bool },
    /// The tag follows the ciphertext.
    Gcm { associated_data: &'a [u8], tag_len: usize },
}

/// # Errors
/// The key, the IV, the tag or the text has a length that the mode does not take.
pub fn encrypt(mode: Mode<'_>, key: &[u8], iv: &[u8], text: &[u8]) -> Result<Vec<u8>, CryptoError> {
    let is_padded = match mode {
        Mode::Cbc { is_padded } => is_padded,
        Mode::Gcm { associated_data, tag_len } => {
            let seal = || ffi::aes_gcm(true, (key, iv, tag_len), associated_data, text);
            let sealed = fips::call(Service::AesGcm, || seal().ok_or(CryptoError::Library))?;
            return Ok(sealed.to_vec());
        }
    };
    let (key, iv) = cbc_inputs(key, iv).ok_or(CryptoError::Library)?;
    let (iv, mut text) = (EncryptionContext::Iv128(iv), text.to_vec());
    let encrypted = fips::call(Service::AesCbc, || match is_padded {
        true => PaddedBlockEncryptingKey::cbc_pkcs7(key)?.less_safe_encrypt(&mut text, iv),
        false => EncryptingKey::cbc(key)?.less_safe_encrypt(&mut text, iv),
    });
    encrypted.map(|_| text).or(Err(CryptoError::Library))
}

/// # Errors
/// The same error for every failure.
pub fn decrypt(
    mode: Mode<'_>,
    key: &[u8],
    iv: &[u8],
    ciphertext: &[u8],
) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
    let is_padded = match mode {
        Mode::Cbc { is_padded } => is_padded,
        Mode::Gcm { associated_data, tag_len } => {
            let open = || ffi::aes_gcm(false, (key, iv, tag_len), associated_data, ciphertext);
            return fips::call(Service::AesGcm, || open().ok_or(DecryptError));
        }
    };
    let is_whole = ciphertext.len().is_multiple_of(BLOCK_LEN) && !ciphertext.is_empty();
    let (key, iv) = cbc_inputs(key, iv).filter(|_| is_whole).ok_or(DecryptError)?;
    let (iv, mut text) = (DecryptionContext::Iv128(iv), Zeroizing::new(ciphertext.to_vec()));
    let len = fips::call(Service::AesCbc, || match is_padded {
        true => PaddedBlockDecryptingKey::cbc_pkcs7(key)?.decrypt(&mut text, iv).map(|it| it.len()),
        false => DecryptingKey::cbc(key)?.decrypt(&mut text, iv).map(|it| it.len()),
    });
    text.truncate(len.or(Err(DecryptError))?);
    Ok(text)
}

/// Wraps a key by RFC 3394, or with padding by RFC 5649.
///
/// # Errors
/// The wrapping key has neither 16 nor 32 bytes, or the key has a length that the mode does not take.
pub fn wrap_key(wrapping_key: &[u8], key: &[u8], is_padded: bool) -> Result<Vec<u8>, CryptoError> {
    let cipher = if wrapping_key.len() == 16 { &key_wrap::AES_128 } else { &key_wrap::AES_256 };
    let kek = AesKek::new(cipher, wrapping_key).or(Err(CryptoError::Library))?;
    let mut wrapped = vec![0; key.len() + BLOCK_LEN];
    let len = match is_padded {
        true => fips::call(Service::AesKwp, || {
            kek.wrap_with_padding(key, &mut wrapped).map(|all| all.len())
        }),
        false => fips::call(Service::AesKw, || kek.wrap(key, &mut wrapped).map(|all| all.len())),
    };
    wrapped.truncate(len.or(Err(CryptoError::Library))?);
    Ok(wrapped)
}

fn cbc_inputs(key: &[u8], iv: &[u8]) -> Option<(UnboundCipherKey, FixedLength<BLOCK_LEN>)> {
    let algorithm = match key.len() {
        16 => &AES_128,
        24 => &AES_192,
        _ => &AES_256,
    };
    Some((UnboundCipherKey::new(algorithm, key).ok()?, iv.try_into().ok()?))
}
