//! The ciphertext format of keys in a custom key store (suite `0x02` in
//! `docs/guarantees/cryptography.md`).
//!
//! Keystead encrypts the plaintext with the key material, which gives the inner layer. The store
//! encrypts the inner layer, which gives the outer layer. A MAC covers both layers, so a forged
//! ciphertext never reaches the store, and the store is at fault if it fails to decrypt.

use keystead_types::{KeyId, MaterialId};
use zeroize::Zeroizing;

use crate::blob::{self, DOUBLE_ENCRYPTION_SUITE, EncryptError, HEADER_LEN, MAX_PLAINTEXT_LEN};
use crate::context::CanonicalContext;
use crate::digest::sha256;
use crate::error::{CryptoError, DecryptError};
use crate::gcm::TAG_LEN;
use crate::material::KeyMaterial;
use crate::secret::Key32;
use crate::{committing_aead, constant_time_eq, kbkdf, random};

const INNER_LAYER_LABEL: &str = "keystead.v1.store";
const MAC_LABEL: &str = "keystead.v1.store-mac";
/// The nonce makes each request's additional data unique, so a store's response cannot be replayed.
const NONCE_LEN: usize = 16;
const MAC_LEN: usize = 32;

/// The outer layer: the output of a key store's AES-GCM encryption.
#[derive(Debug)]
pub struct OuterLayer {
    pub iv: Vec<u8>,
    pub metadata: Vec<u8>,
    pub ciphertext: Vec<u8>,
    pub tag: [u8; TAG_LEN],
}

/// The state of one encryption or decryption while the key store processes the outer layer.
pub struct DoubleEncryption<'a> {
    key: &'a Key32,
    /// The header, including the nonce.
    header: Vec<u8>,
    context: &'a CanonicalContext,
}

impl<'a> DoubleEncryption<'a> {
    /// Begins an encryption. Also returns the inner layer, which the store must encrypt.
    pub fn begin_encryption(
        material: &'a KeyMaterial,
        key_id: &KeyId,
        material_id: &MaterialId,
        context: &'a CanonicalContext,
        plaintext: &[u8],
    ) -> Result<(Self, Vec<u8>), EncryptError> {
        if !(1..=MAX_PLAINTEXT_LEN).contains(&plaintext.len()) {
            return Err(EncryptError::InvalidLength);
        }
        let key = material.symmetric_key().ok_or(EncryptError::NotSymmetric)?;
        let mut header = blob::header(DOUBLE_ENCRYPTION_SUITE, key_id, material_id).to_vec();
        header.extend(random::bytes::<NONCE_LEN>()?);
        let mut sealed = committing_aead::encrypt(
            key.expose(),
            INNER_LAYER_LABEL,
            &header,
            context.bytes(),
            plaintext,
        )?;
        let inner = sealed.split_off(header.len());
        Ok((Self { key, header, context }, inner))
    }

    /// Ends an encryption, and returns the ciphertext.
    ///
    /// # Errors
    /// The crypto library failed, or the store's IV or metadata is longer than 255 bytes.
    pub fn finish_encryption(self, outer: &OuterLayer) -> Result<Vec<u8>, CryptoError> {
        let OuterLayer { iv, metadata, ciphertext, tag } = outer;
        let length = |part: &[u8]| u8::try_from(part.len()).or(Err(CryptoError::Library));
        let lengths = [length(iv)?, length(metadata)?];
        let mut blob = [&self.header[..], &lengths, iv, metadata, ciphertext, tag].concat();
        blob.extend(self.mac(&blob)?);
        Ok(blob)
    }

    /// Verifies the MAC and begins a decryption. Also returns the outer layer for the store.
    ///
    /// # Errors
    /// [`DecryptError`] for every failure: a wrong key, a wrong context or a changed bit.
    pub fn begin_decryption(
        material: &'a KeyMaterial,
        blob: &[u8],
        context: &'a CanonicalContext,
    ) -> Result<(Self, OuterLayer), DecryptError> {
        let (covered, mac) = blob.split_last_chunk::<MAC_LEN>().ok_or(DecryptError)?;
        let (header, outer) =
            covered.split_at_checked(HEADER_LEN + NONCE_LEN).ok_or(DecryptError)?;
        let key = material.symmetric_key().ok_or(DecryptError)?;
        let layers = Self { key, header: header.to_vec(), context };
        if !constant_time_eq(mac, &layers.mac(covered).or(Err(DecryptError))?) {
            return Err(DecryptError);
        }
        Ok((layers, parse_outer(outer).ok_or(DecryptError)?))
    }

    /// Ends a decryption with the inner layer that the store returned.
    ///
    /// # Errors
    /// `inner` is not the inner layer of this ciphertext.
    pub fn finish_decryption(self, inner: &[u8]) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
        let sealed = [&self.header[..], inner].concat();
        committing_aead::decrypt(
            self.key.expose(),
            INNER_LAYER_LABEL,
            self.header.len(),
            self.context.bytes(),
            &sealed,
        )
    }

    /// Returns the store's AAD. It is a hash, as an encryption context may exceed XKS's AAD limit.
    pub fn aad(&self) -> [u8; 32] {
        sha256(&[&self.header[..], self.context.bytes()].concat())
    }

    fn mac(&self, covered: &[u8]) -> Result<[u8; MAC_LEN], CryptoError> {
        let mut mac = [0; MAC_LEN];
        kbkdf::derive(self.key.expose(), MAC_LABEL, &[&self.aad(), covered], &mut mac)?;
        Ok(mac)
    }
}

fn parse_outer(bytes: &[u8]) -> Option<OuterLayer> {
    let ([iv_len, metadata_len], rest) = bytes.split_first_chunk()?;
    let (iv, rest) = rest.split_at_checked(usize::from(*iv_len))?;
    let (metadata, rest) = rest.split_at_checked(usize::from(*metadata_len))?;
    let (ciphertext, tag) = rest.split_last_chunk()?;
    Some(OuterLayer {
        iv: iv.into(),
        metadata: metadata.into(),
        ciphertext: ciphertext.into(),
        tag: *tag,
    })
}
