//! The envelope: the format in which Keystead encrypts its own stored data and its tokens.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | version `0x57` |
//! | 1 | 1 | suite `0x01` |
//! | 2 | 2 | 0 |
//! | 4 | 4 | epoch (generation number) of a root key or domain key, big-endian |
//! | 8 | 24 | salt |
//! | 32 | 32 | commitment |
//! | 64 | 12 | IV |
//! | 76 | n | ciphertext |
//! | 76+n | 16 | tag |
//!
//! The binding is associated data, such as where the envelope is kept. The envelope omits it.

use zeroize::Zeroizing;

use crate::committing_aead;
use crate::error::{CryptoError, DecryptError};
use crate::secret::Key32;

/// The number of bytes that an envelope adds to its plaintext.
pub const OVERHEAD: usize = HEADER_LEN + committing_aead::OVERHEAD;
const VERSION: u8 = 0x57;
const SUITE: u8 = 0x01;
const HEADER_LEN: usize = 8;

/// The kind of content of an envelope. An envelope decrypts only with its own label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Label {
    /// The root key under a seal.
    RootKey,
    /// A domain key under the root key.
    DomainKey,
    /// Key material under a domain key.
    Material,
    /// Any other value, under a key that is derived from the root key for one purpose.
    Value,
}

impl Label {
    fn as_str(self) -> &'static str {
        match self {
            Self::RootKey => "keystead.v1.root",
            Self::DomainKey => "keystead.v1.domain-key",
            Self::Material => "keystead.v1.material",
            Self::Value => "keystead.v1.value",
        }
    }
}

/// Encrypts `plaintext` under `key` with `binding` as associated data. `epoch` goes in the header.
pub fn encrypt(
    label: Label,
    key: &Key32,
    epoch: u32,
    binding: &[u8],
    plaintext: &[u8],
) -> Result<Vec<u8>, CryptoError> {
    let [a, b, c, d] = epoch.to_be_bytes();
    let header = [VERSION, SUITE, 0, 0, a, b, c, d];
    committing_aead::encrypt(key.expose(), label.as_str(), &header, binding, plaintext)
}

/// Decrypts an envelope. The label, key and binding must be those that [`encrypt`] was given.
///
/// # Errors
/// [`DecryptError`] for every failure.
pub fn decrypt(
    label: Label,
    key: &Key32,
    binding: &[u8],
    envelope: &[u8],
) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
    epoch(envelope)?;
    committing_aead::decrypt(key.expose(), label.as_str(), HEADER_LEN, binding, envelope)
}

/// Returns the epoch in the header, which selects the key. The epoch is not authenticated until the
/// envelope is decrypted.
///
/// # Errors
/// [`DecryptError`] if the bytes are not an envelope.
pub fn epoch(envelope: &[u8]) -> Result<u32, DecryptError> {
    if envelope.len() < OVERHEAD {
        return Err(DecryptError);
    }
    match envelope {
        [VERSION, SUITE, 0, 0, a, b, c, d, ..] => Ok(u32::from_be_bytes([*a, *b, *c, *d])),
        _ => Err(DecryptError),
    }
}
