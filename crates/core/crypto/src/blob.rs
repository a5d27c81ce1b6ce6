//! Ciphertexts of `SYMMETRIC_DEFAULT` keys, version 1.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | version `0x4B` |
//! | 1 | 1 | suite: `0x01` if n is 1 to 4,096, and `0x03` otherwise |
//! | 2 | 1 | flags: bit 0 multi-Region, the rest 0 |
//! | 3 | 1 | 0 |
//! | 4 | 16 | key id |
//! | 20 | 16 | first half of the material id |
//! | 36 | 24 | salt |
//! | 60 | 32 | commitment |
//! | 92 | 12 | IV |
//! | 104 | n | ciphertext |
//! | 104+n | 16 | tag |

use keystead_types::{KeyId, MaterialId};
use zeroize::Zeroizing;

use crate::committing_aead;
use crate::context::CanonicalContext;
use crate::error::{CryptoError, DecryptError};
use crate::material::KeyMaterial;

pub use crate::spec::{CIPHERTEXT_OVERHEAD, MAX_PLAINTEXT_LEN};

const KDF_LABEL: &str = "keystead.v1.sym";
const VERSION: u8 = 0x4B;
const SUITE: u8 = 0x01;
/// The suite byte of ciphertexts from [`double_encryption`](crate::double_encryption).
pub(crate) const DOUBLE_ENCRYPTION_SUITE: u8 = 0x02;
/// Like [`SUITE`], for the lengths that only the transit API encrypts.
const OTHER_LENGTH_SUITE: u8 = 0x03;
const MULTI_REGION_FLAG: u8 = 0x01;
pub(crate) const HEADER_LEN: usize = 36;
const _: () = assert!(CIPHERTEXT_OVERHEAD == HEADER_LEN + committing_aead::OVERHEAD);
/// The minimum and maximum number of bytes that the outer layer of double encryption adds.
const OUTER_LAYER_OVERHEAD: (usize, usize) = (78, 102);
const ID_LEN: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncryptError {
    /// The plaintext is empty or longer than [`MAX_PLAINTEXT_LEN`].
    #[error("a plaintext must have 1 to {MAX_PLAINTEXT_LEN} bytes")]
    InvalidLength,
    #[error("the key material is not symmetric")]
    NotSymmetric,
    #[error(transparent)]
    Crypto(#[from] CryptoError),
}

/// A well-formed ciphertext. The ids in its header are authenticated only by decryption.
#[derive(Debug, Clone, Copy)]
pub struct ParsedBlob<'a> {
    bytes: &'a [u8],
    key_id: KeyId,
    material_id_prefix: &'a [u8; ID_LEN],
}

impl<'a> ParsedBlob<'a> {
    /// Reads the header.
    ///
    /// # Errors
    /// [`DecryptError`] if `bytes` is not a ciphertext of version 1.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, DecryptError> {
        let (flags, ids, (least, most)) = match bytes {
            [VERSION, SUITE | OTHER_LENGTH_SUITE, flags @ (0 | MULTI_REGION_FLAG), 0, ids @ ..] => {
                (flags, ids, (0, 0))
            }
            [VERSION, DOUBLE_ENCRYPTION_SUITE, flags @ 0, 0, ids @ ..] => {
                (flags, ids, OUTER_LAYER_OVERHEAD)
            }
            _ => return Err(DecryptError),
        };
        let has_kms_length = (CIPHERTEXT_OVERHEAD + least + 1
            ..=CIPHERTEXT_OVERHEAD + most + MAX_PLAINTEXT_LEN)
            .contains(&bytes.len());
        if has_kms_length == (bytes[1] == OTHER_LENGTH_SUITE) || bytes.len() < CIPHERTEXT_OVERHEAD {
            return Err(DecryptError);
        }
        let (key_id, rest) = ids.split_first_chunk::<ID_LEN>().ok_or(DecryptError)?;
        let material_id_prefix = rest.first_chunk().ok_or(DecryptError)?;
        let key_id = KeyId::new(*key_id, *flags == MULTI_REGION_FLAG);
        Ok(Self { bytes, key_id, material_id_prefix })
    }

    pub fn key_id(&self) -> KeyId {
        self.key_id
    }

    /// Returns the first half of the key material id, as stored in the header.
    pub fn material_id_prefix(&self) -> &'a [u8; 16] {
        self.material_id_prefix
    }
}

/// Encrypts `plaintext` under `material`, and writes `key_id` and `material_id` to the header.
pub fn encrypt(
    material: &KeyMaterial,
    key_id: &KeyId,
    material_id: &MaterialId,
    context: &CanonicalContext,
    plaintext: &[u8],
) -> Result<Vec<u8>, EncryptError> {
    if !has_kms_length(plaintext) {
        return Err(EncryptError::InvalidLength);
    }
    encrypt_any_length(material, key_id, material_id, context, plaintext)
}

/// Whether AWS's API can encrypt a plaintext.
pub fn has_kms_length(plaintext: &[u8]) -> bool {
    (1..=MAX_PLAINTEXT_LEN).contains(&plaintext.len())
}

/// Like [`encrypt`], but the plaintext may be empty or long.
pub fn encrypt_any_length(
    material: &KeyMaterial,
    key_id: &KeyId,
    material_id: &MaterialId,
    context: &CanonicalContext,
    plaintext: &[u8],
) -> Result<Vec<u8>, EncryptError> {
    let suite = if has_kms_length(plaintext) { SUITE } else { OTHER_LENGTH_SUITE };
    let key = material.symmetric_key().ok_or(EncryptError::NotSymmetric)?;
    let header = header(suite, key_id, material_id);
    Ok(committing_aead::encrypt(key.expose(), KDF_LABEL, &header, context.bytes(), plaintext)?)
}

pub(crate) fn header(suite: u8, key_id: &KeyId, material_id: &MaterialId) -> [u8; HEADER_LEN] {
    let mut header = [0; HEADER_LEN];
    header[..3].copy_from_slice(&[VERSION, suite, u8::from(key_id.is_multi_region())]);
    header[4..4 + ID_LEN].copy_from_slice(key_id.bytes());
    header[4 + ID_LEN..].copy_from_slice(&material_id.bytes()[..ID_LEN]);
    header
}

/// Decrypts a ciphertext. `material` must be the key material whose id is in the header.
///
/// # Errors
/// [`DecryptError`] for every failure: a wrong key, a wrong context or a changed bit.
pub fn decrypt(
    material: &KeyMaterial,
    blob: &ParsedBlob<'_>,
    context: &CanonicalContext,
) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
    let key = material.symmetric_key().ok_or(DecryptError)?;
    committing_aead::decrypt(key.expose(), KDF_LABEL, HEADER_LEN, context.bytes(), blob.bytes)
}
