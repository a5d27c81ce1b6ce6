//! Cryptography between Regions: each Region's signing keys, and the encryption of messages.
//!
//! Regions communicate over TLS but do not rely on it. A load balancer or other party that
//! terminates the TLS connection can neither read nor change their messages.

mod identity;
mod one_time_message;

use keystead_types::KeySpec;

use crate::error::CryptoError;
use crate::material::{KeyMaterial, MaterialError};
use crate::public_key::PublicKey;

pub use identity::{RegionIdentity, RegionPublicKeys};
pub use one_time_message::{ReceiverKeys, encrypt_message};

/// Splits `u16 length ‖ first ‖ second` into `first`, which has that length, and `second`.
fn split_prefixed(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(usize::from(u16::from_be_bytes(*len)))
}

/// Returns `u16 length ‖ first ‖ second`, the inverse of [`split_prefixed`].
fn join_prefixed(first: &[u8], second: &[u8]) -> Option<Vec<u8>> {
    let len = u16::try_from(first.len()).ok()?;
    Some([&len.to_be_bytes(), first, second].concat())
}

fn generate_key_material(spec: KeySpec) -> Result<KeyMaterial, CryptoError> {
    KeyMaterial::generate(spec).map_err(|error| match error {
        MaterialError::Crypto(error) => error,
        _ => CryptoError::Library,
    })
}

fn public_key_der(material: &KeyMaterial) -> Result<&[u8], CryptoError> {
    material.public_key().map(PublicKey::der).ok_or(CryptoError::Library)
}
