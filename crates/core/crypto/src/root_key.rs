//! The root key, which protects all other keys of a cluster.

use zeroize::Zeroizing;

use crate::error::{CryptoError, DecryptError};
use crate::secret::Key32;

/// A cluster's current root key and all earlier ones, in locked memory. They leave a node only
/// wrapped by a [`Seal`](crate::seal::Seal), or in a message encrypted for one other node.
#[derive(Debug)]
pub struct RootKey {
    /// The keys, oldest first, indexed by epoch. Never empty.
    pub(crate) keys: Vec<Key32>,
}

impl RootKey {
    pub fn generate() -> Result<Self, CryptoError> {
        Ok(Self { keys: vec![Key32::generate()?] })
    }

    /// Returns the epoch, which is the number of earlier root keys.
    pub fn epoch(&self) -> u32 {
        u32::try_from(self.keys.len() - 1).unwrap_or(u32::MAX)
    }

    /// Encodes the keys as 32 bytes each, oldest first.
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        // Allocate once: a reallocation would leave copies of the keys in freed memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(32 * self.keys.len()));
        self.keys.iter().for_each(|key| bytes.extend_from_slice(key.expose()));
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecryptError> {
        let (keys, []) = bytes.as_chunks::<32>() else { return Err(DecryptError) };
        if keys.is_empty() {
            return Err(DecryptError);
        }
        let keys = keys.iter().map(Key32::from_bytes).collect::<Result<_, _>>();
        Ok(Self { keys: keys.map_err(|_| DecryptError)? })
    }
}
