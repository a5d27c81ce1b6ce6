//! A secret key in locked memory.

use std::fmt;

use crate::error::CryptoError;
use crate::memory::LockedBytes;
use crate::{kbkdf, random};

/// A 256-bit key in locked memory, erased when dropped.
pub struct Key32(LockedBytes);

impl Key32 {
    pub fn generate() -> Result<Self, CryptoError> {
        Self::fill_with(random::fill)
    }

    /// Copies `bytes` into locked memory. The caller must erase the original.
    pub fn from_bytes(bytes: &[u8; 32]) -> Result<Self, CryptoError> {
        Self::fill_with(|key| {
            key.copy_from_slice(bytes);
            Ok(())
        })
    }

    /// Derives a key from this one for the purpose that `label` names.
    pub(crate) fn derive(&self, label: &str, context: &[&[u8]]) -> Result<Self, CryptoError> {
        Self::fill_with(|key| kbkdf::derive(self.expose(), label, context, key))
    }

    /// Creates a key. The closure `fill` writes the key's bytes directly into locked memory.
    pub(crate) fn fill_with<E: From<CryptoError>>(
        fill: impl FnOnce(&mut [u8]) -> Result<(), E>,
    ) -> Result<Self, E> {
        let mut bytes = LockedBytes::zeroed(32)?;
        fill(bytes.expose_mut())?;
        Ok(Self(bytes))
    }

    /// Returns the secret. The caller must erase any copies.
    pub fn expose(&self) -> &[u8; 32] {
        self.0.expose().first_chunk().expect("invariant: a Key32 has 32 bytes")
    }
}

impl fmt::Debug for Key32 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key32(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_redacts_the_key() {
        let key = Key32::from_bytes(&[0xab; 32]).unwrap();
        assert_eq!(format!("{key:?}"), "Key32(..)");
        assert_eq!(key.expose(), &[0xab; 32]);
    }

    #[test]
    fn derived_keys_depend_on_key_label_and_context() {
        let key = Key32::from_bytes(&[1; 32]).unwrap();
        let other = Key32::from_bytes(&[2; 32]).unwrap();
        let derived = [
            key.derive("a", &[b"x"]).unwrap(),
            key.derive("b", &[b"x"]).unwrap(),
            key.derive("a", &[b"y"]).unwrap(),
            other.derive("a", &[b"x"]).unwrap(),
        ];
        for (i, one) in derived.iter().enumerate() {
            for two in &derived[i + 1..] {
                assert_ne!(one.expose(), two.expose());
            }
        }
    }
}
