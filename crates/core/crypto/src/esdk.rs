//! The algorithms of the AWS Encryption SDK's suites with key commitment. The crate `esdk` has the
//! message format.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::digest::{Context, SHA384};
use aws_lc_rs::encoding::{AsBigEndian, EcPublicKeyCompressedBin};
use aws_lc_rs::hkdf::{HKDF_SHA512, Salt};
use aws_lc_rs::signature::{
    ECDSA_P384_SHA384_ASN1, ECDSA_P384_SHA384_ASN1_SIGNING, EcdsaKeyPair, KeyPair as _,
    UnparsedPublicKey,
};

use crate::error::{CryptoError, DecryptError};
use crate::gcm::TAG_LEN;

/// The AES-256-GCM key of one message.
pub struct MessageKey(LessSafeKey);

impl MessageKey {
    /// Derives the key of a message, and the commitment to it, with HKDF-SHA-512.
    pub fn derive(
        data_key: &[u8; 32],
        suite_id: [u8; 2],
        message_id: &[u8; 32],
    ) -> Result<(Self, [u8; 32]), CryptoError> {
        let secret = Salt::new(HKDF_SHA512, message_id).extract(data_key);
        let (key_label, mut commitment) = ([&suite_id[..], b"DERIVEKEY"], [0; 32]);
        let key = secret.expand(&key_label, &AES_256_GCM).or(Err(CryptoError::Library))?;
        // The algorithm gives only the length of the output.
        let committing = secret.expand(&[b"COMMITKEY"], &AES_256_GCM);
        committing.and_then(|output| output.fill(&mut commitment)).or(Err(CryptoError::Library))?;
        Ok((Self(LessSafeKey::new(UnboundKey::from(key))), commitment))
    }

    /// Encrypts in place, and returns the tag. An IV must not be used twice.
    pub fn seal(
        &self,
        iv: [u8; NONCE_LEN],
        aad: &[u8],
        text: &mut [u8],
    ) -> Result<[u8; TAG_LEN], CryptoError> {
        let tag = self.0.seal_in_place_separate_tag(Nonce::from(&iv), Aad::from(aad), text);
        tag.ok().and_then(|tag| tag.as_ref().try_into().ok()).ok_or(CryptoError::Library)
    }

    /// Decrypts a ciphertext with its tag in place, and returns the plaintext.
    pub fn open<'a>(
        &self,
        iv: [u8; NONCE_LEN],
        aad: &[u8],
        text: &'a mut [u8],
    ) -> Result<&'a [u8], DecryptError> {
        self.0
            .open_in_place(Nonce::from(&iv), Aad::from(aad), text)
            .map(|text| &*text)
            .or(Err(DecryptError))
    }
}

/// The SHA-384 digest of the header and the body of a signed message.
pub struct SignedBytes(Context);

impl Default for SignedBytes {
    fn default() -> Self {
        Self(Context::new(&SHA384))
    }
}

impl SignedBytes {
    pub fn update(&mut self, part: &[u8]) {
        self.0.update(part);
    }

    /// Whether `signature` (DER) is that of these bytes under `public_key`, a point of P-384.
    pub fn has_signature(self, public_key: &[u8], signature: &[u8]) -> bool {
        let key = UnparsedPublicKey::new(&ECDSA_P384_SHA384_ASN1, public_key);
        key.verify_digest(&self.0.finish(), signature).is_ok()
    }
}

/// The ECDSA P-384 key that signs one message.
pub struct MessageSigner(EcdsaKeyPair);

impl MessageSigner {
    pub fn generate() -> Result<Self, CryptoError> {
        EcdsaKeyPair::generate(&ECDSA_P384_SHA384_ASN1_SIGNING)
            .map(Self)
            .or(Err(CryptoError::Library))
    }

    /// Returns the public key as a compressed point (SEC 1).
    pub fn public_key(&self) -> Result<Vec<u8>, CryptoError> {
        let point = AsBigEndian::<EcPublicKeyCompressedBin>::as_be_bytes(self.0.public_key());
        point.map(|point| point.as_ref().to_vec()).or(Err(CryptoError::Library))
    }

    pub fn sign(self, signed: SignedBytes) -> Result<Vec<u8>, CryptoError> {
        let signature = self.0.sign_digest(&signed.0.finish());
        signature.map(|signature| signature.as_ref().to_vec()).or(Err(CryptoError::Library))
    }
}
