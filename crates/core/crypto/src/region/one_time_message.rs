//! Encrypts a message to single-use keys, so that only the receiver can decrypt it, and only once.
//!
//! The receiver generates ML-KEM-1024 and P-384 keys for one message, and discards them afterwards.
//! ```text
//! message = ML-KEM ciphertext (1568) ‖ sender's P-384 key (120) ‖ sealed
//! sealed  = the plaintext, encrypted by `committing_aead` under `key`, with the header 0x52010000
//! key     = KBKDF-CTR-HMAC-SHA-512(Z_kem ‖ Z_ecdh, "keystead.v1.letter-key" ‖ 0x00 ‖
//!           SHA-384(receiver's keys ‖ ML-KEM ciphertext ‖ sender's key) ‖ u32(256))
//! ```
//! `key` depends on both shared secrets (SP 800-56C rev. 2, section 2), so an attacker must break
//! both algorithms.

use std::fmt;

use keystead_types::{EncapsulationAlgorithm, KeyAgreementAlgorithm, KeySpec};
use zeroize::Zeroizing;

use super::{generate_key_material, join_prefixed, public_key_der, split_prefixed};
use crate::error::{CryptoError, DecryptError, OperationError};
use crate::key_types::ml_kem::EphemeralMlKemKey;
use crate::material::KeyMaterial;
use crate::public_key::PublicKey;
use crate::secret::Key32;
use crate::{committing_aead, digest, kbkdf};

const KEM: KeySpec = KeySpec::MlKem1024;
const KEM_ALGORITHM: EncapsulationAlgorithm = EncapsulationAlgorithm::MlKem;
const KEM_CIPHERTEXT_LEN: usize = 1568;
const ECDH_CURVE: KeySpec = KeySpec::EccNistP384;
/// The length of a P-384 SubjectPublicKeyInfo with an uncompressed point.
const ECDH_PUBLIC_KEY_LEN: usize = 120;

const HEADER: [u8; 4] = [0x52, 0x01, 0, 0];

const KEY_LABEL: &str = "keystead.v1.letter-key";
const AEAD_LABEL: &str = "keystead.v1.letter";

/// The single-use keys for receiving one encrypted message.
pub struct ReceiverKeys {
    kem: EphemeralMlKemKey,
    ecdh: KeyMaterial,
    public_keys: Vec<u8>,
}

impl ReceiverKeys {
    pub fn generate() -> Result<Self, CryptoError> {
        let (kem, kem_public) = EphemeralMlKemKey::generate(KEM)?;
        let curve = generate_key_material(ECDH_CURVE)?;
        let public =
            join_prefixed(&kem_public, public_key_der(&curve)?).ok_or(CryptoError::Library)?;
        Ok(Self { kem, ecdh: curve, public_keys: public })
    }

    /// The public keys for the sender: `u16 length ‖ ML-KEM-1024 ‖ P-384`, each a DER
    /// SubjectPublicKeyInfo.
    pub fn public_keys(&self) -> &[u8] {
        &self.public_keys
    }

    /// Decrypts a message that was encrypted with the associated data `aad`.
    ///
    /// # Errors
    /// [`DecryptError`] for every failure.
    pub fn decrypt(self, aad: &[u8], message: &[u8]) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
        let (ciphertext, rest) =
            message.split_at_checked(KEM_CIPHERTEXT_LEN).ok_or(DecryptError)?;
        let (sender, sealed) = rest.split_at_checked(ECDH_PUBLIC_KEY_LEN).ok_or(DecryptError)?;
        let kem = self.kem.decapsulate(ciphertext).map_err(|_| DecryptError)?;
        let agreed = self
            .ecdh
            .derive_shared_secret(KeyAgreementAlgorithm::Ecdh, sender)
            .map_err(|_| DecryptError)?;
        let key = message_key(&kem, &agreed, &[&self.public_keys, ciphertext, sender]);
        let key = key.map_err(|_| DecryptError)?;
        if !sealed.starts_with(&HEADER) {
            return Err(DecryptError);
        }
        committing_aead::decrypt(key.expose(), AEAD_LABEL, HEADER.len(), aad, sealed)
    }
}

impl fmt::Debug for ReceiverKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReceiverKeys(..)")
    }
}

/// Encrypts a message to the public keys `receiver`, with `aad` as associated data.
///
/// # Errors
/// [`OperationError::InvalidPublicKey`] if `receiver` is invalid, or an error of the library.
pub fn encrypt_message(
    receiver: &[u8],
    aad: &[u8],
    plaintext: &[u8],
) -> Result<Vec<u8>, OperationError> {
    let invalid = OperationError::InvalidPublicKey;
    let (kem, curve) = split_prefixed(receiver).ok_or(invalid)?;
    let encapsulated = PublicKey::parse(KEM, kem)?.encapsulate(KEM_ALGORITHM)?;
    let own = generate_key_material(ECDH_CURVE)?;
    let agreed = own.derive_shared_secret(KeyAgreementAlgorithm::Ecdh, curve)?;
    let (ciphertext, sender) = (&encapsulated.ciphertext, public_key_der(&own)?);
    let transcript: [&[u8]; 3] = [receiver, ciphertext, sender];
    let key = message_key(&encapsulated.shared_secret, &agreed, &transcript)?;
    let sealed = committing_aead::encrypt(key.expose(), AEAD_LABEL, &HEADER, aad, plaintext)?;
    Ok([ciphertext, sender, &sealed].concat())
}

fn message_key(kem: &[u8], agreed: &[u8], transcript: &[&[u8]]) -> Result<Key32, CryptoError> {
    let secrets = Zeroizing::new([kem, agreed].concat());
    let transcript = digest::sha384(&transcript.concat());
    Key32::fill_with(|key| kbkdf::derive(&secrets, KEY_LABEL, &[&transcript], key))
}
