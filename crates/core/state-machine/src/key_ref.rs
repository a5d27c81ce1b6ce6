//! Converts key ids to and from the `KeyRef` that commands and outcomes use.

use keystead_types::KeyId;

use crate::proto::KeyRef;

impl From<KeyId> for KeyRef {
    fn from(id: KeyId) -> Self {
        Self { id: id.bytes().to_vec(), multi_region: id.is_multi_region() }
    }
}

impl KeyRef {
    /// Returns the key id, or `None` if the reference is malformed.
    pub fn key_id(&self) -> Option<KeyId> {
        Some(KeyId::new(self.id.as_slice().try_into().ok()?, self.multi_region))
    }
}
