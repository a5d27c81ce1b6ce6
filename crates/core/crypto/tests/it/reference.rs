//! A second implementation of the committing encryption, written from its specification with other
//! primitives: HMAC for the key derivation, and AES-GCM with a given IV.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::{digest, hmac};

/// The inputs of one encryption.
pub struct Message<'a> {
    pub key: &'a [u8; 32],
    pub label: &'a str,
    /// The header followed by the salt.
    pub salted_header: &'a [u8],
    pub associated_data: &'a [u8],
    pub iv: [u8; 12],
    pub plaintext: &'a [u8],
}

impl Message<'_> {
    /// Encrypts the message.
    pub fn encrypt(&self) -> Vec<u8> {
        let (_, commitment) = self.key_and_commitment();
        self.encrypt_with_commitment(&commitment)
    }

    /// Encrypts the message with a valid tag but the given commitment.
    pub fn encrypt_with_commitment(&self, commitment: &[u8]) -> Vec<u8> {
        let (aes_key, _) = self.key_and_commitment();
        let aad = [self.salted_header, commitment, self.associated_data].concat();
        let cipher = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &aes_key).unwrap());
        let mut ciphertext = self.plaintext.to_vec();
        let iv = Nonce::assume_unique_for_key(self.iv);
        cipher.seal_in_place_append_tag(iv, Aad::from(aad), &mut ciphertext).unwrap();
        [self.salted_header, commitment, &self.iv, &ciphertext].concat()
    }

    /// The AES key and the commitment.
    pub fn key_and_commitment(&self) -> (Vec<u8>, Vec<u8>) {
        let info = [
            &1u32.to_be_bytes(),
            self.label.as_bytes(),
            &[0],
            self.salted_header,
            digest::digest(&digest::SHA384, self.associated_data).as_ref(),
            &512u32.to_be_bytes(),
        ]
        .concat();
        let key = hmac::Key::new(hmac::HMAC_SHA512, self.key);
        let keys = hmac::sign(&key, &info).as_ref().to_vec();
        (keys[..32].to_vec(), keys[32..].to_vec())
    }
}

/// Whether plain AES-GCM, without the commitment check, accepts the ciphertext and tag.
pub fn gcm_accepts(key: &[u8], iv: &[u8], aad: &[u8], sealed: &[u8]) -> bool {
    let cipher = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).unwrap());
    let iv = Nonce::try_assume_unique_for_key(iv).unwrap();
    cipher.open_in_place(iv, Aad::from(aad), &mut sealed.to_vec()).is_ok()
}
