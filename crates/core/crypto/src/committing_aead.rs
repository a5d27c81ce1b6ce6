//! Key-committing encryption, used for both KMS ciphertext blobs and internal envelopes.
//!
//! `sealed = header ‖ salt (24) ‖ commitment (32) ‖ IV (12) ‖ ciphertext ‖ tag (16)`
//!
//! AES-256-GCM alone commits to neither key nor associated data: a ciphertext can be crafted that
//! decrypts under two keys. So one derivation yields both a per-message AES key and a commitment.
//! Its inputs are the long-lived key, the header, the salt and the caller's associated data.

use aws_lc_rs::aead::{AES_256_GCM, Aad, Nonce, RandomizedNonceKey};
use smallvec::SmallVec;
use zeroize::Zeroizing;

use crate::error::{CryptoError, DecryptError};
use crate::fips::{self, Service};
use crate::{constant_time_eq, digest, kbkdf, random};

/// The number of bytes that encryption adds to the header and the plaintext.
pub(crate) const OVERHEAD: usize = SALT_LEN + COMMITMENT_LEN + IV_LEN + TAG_LEN;
const SALT_LEN: usize = 24;
const COMMITMENT_LEN: usize = 32;
const IV_LEN: usize = 12;
const TAG_LEN: usize = 16;
const KEY_LEN: usize = 32;

/// Encrypts `plaintext` under `key`, and authenticates `header` and the associated data `binding`.
/// The output starts with `header`, but does not contain `binding`.
pub(crate) fn encrypt(
    key: &[u8; KEY_LEN],
    label: &str,
    header: &[u8],
    binding: &[u8],
    plaintext: &[u8],
) -> Result<Vec<u8>, CryptoError> {
    let mut sealed = Vec::with_capacity(header.len() + OVERHEAD + plaintext.len());
    sealed.extend_from_slice(header);
    sealed.extend_from_slice(&random::bytes::<SALT_LEN>()?);
    let message = MessageKeys::derive(key, label, &sealed, binding)?;
    sealed.extend_from_slice(message.commitment());
    let aad = associated_data(&sealed, binding);
    let iv_at = sealed.len();
    sealed.extend_from_slice(&[0; IV_LEN]);
    sealed.extend_from_slice(plaintext);
    let (cipher, text) = (message.cipher()?, &mut sealed[iv_at + IV_LEN..]);
    let (iv, tag) =
        fips::call(Service::AesGcm, || cipher.seal_in_place_separate_tag(Aad::from(&aad), text))
            .map_err(|_| CryptoError::Library)?;
    sealed[iv_at..iv_at + IV_LEN].copy_from_slice(iv.as_ref());
    sealed.extend_from_slice(tag.as_ref());
    Ok(sealed)
}

/// Decrypts the output of [`encrypt`]. The key, label, header length and `binding` must match.
pub(crate) fn decrypt(
    key: &[u8; KEY_LEN],
    label: &str,
    header_len: usize,
    binding: &[u8],
    sealed: &[u8],
) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
    if sealed.len() < header_len + OVERHEAD {
        return Err(DecryptError);
    }
    let (salted_header, rest) = sealed.split_at(header_len + SALT_LEN);
    let (commitment, rest) = rest.split_at(COMMITMENT_LEN);
    let (iv, rest) = rest.split_at(IV_LEN);
    let message =
        MessageKeys::derive(key, label, salted_header, binding).map_err(|_| DecryptError)?;
    let aad = associated_data(&sealed[..salted_header.len() + COMMITMENT_LEN], binding);
    let iv = Nonce::try_assume_unique_for_key(iv).map_err(|_| DecryptError)?;
    let mut plaintext = Zeroizing::new(rest.to_vec());

    // Both checks always run, so that timing does not reveal which one failed.
    let committed = constant_time_eq(message.commitment(), commitment);
    let cipher = message.cipher().map_err(|_| DecryptError)?;
    let open = || cipher.open_in_place(iv, Aad::from(&aad), &mut plaintext).map(drop);
    let opened = fips::call(Service::AesGcm, open).is_ok();
    if !(committed & opened) {
        return Err(DecryptError);
    }
    plaintext.truncate(rest.len() - TAG_LEN);
    Ok(plaintext)
}

/// `start` is the header, the salt and the commitment.
fn associated_data(start: &[u8], binding: &[u8]) -> SmallVec<u8, 256> {
    let mut aad = SmallVec::with_capacity(start.len() + binding.len());
    aad.extend_from_slice_copy(start);
    aad.extend_from_slice_copy(binding);
    aad
}

/// The AES key and the commitment of one message. Kept on the heap, so that moves leave no copies.
struct MessageKeys(Box<Zeroizing<[u8; KEY_LEN + COMMITMENT_LEN]>>);

impl MessageKeys {
    fn derive(
        key: &[u8; KEY_LEN],
        label: &str,
        salted_header: &[u8],
        binding: &[u8],
    ) -> Result<Self, CryptoError> {
        let mut keys = Box::new(Zeroizing::new([0; KEY_LEN + COMMITMENT_LEN]));
        kbkdf::derive(key, label, &[salted_header, &digest::sha384(binding)], &mut keys[..])?;
        Ok(Self(keys))
    }

    fn cipher(&self) -> Result<RandomizedNonceKey, CryptoError> {
        RandomizedNonceKey::new(&AES_256_GCM, &self.0[..KEY_LEN]).map_err(|_| CryptoError::Library)
    }

    fn commitment(&self) -> &[u8] {
        &self.0[KEY_LEN..]
    }
}
