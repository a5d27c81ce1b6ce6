//! Encrypts and decrypts all log payloads, state rows and snapshot records.
//!
//! The associated data binds each ciphertext to its location, so that no two can be swapped:
//! - a log payload is bound to the cluster id and the command id;
//! - a state row is bound to its row key;
//! - a snapshot record is bound to the cluster id and its row key.

use std::io;
use std::sync::Arc;

use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_crypto::seal::{self, WrappedRootKey};
use keystead_types::ClusterId;

use crate::own_commands::OwnCommands;

#[derive(Clone)]
pub(crate) struct Codec {
    keyring: Arc<Keyring>,
    cluster_id: ClusterId,
    pub(crate) own_commands: Arc<OwnCommands>,
}

/// An encryption or decryption failure. It never includes the cryptographic library's error.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CodecError {
    #[error("the {0} could not be encrypted")]
    Encrypt(&'static str),
    #[error(
        "the {0} cannot be decrypted: it is damaged, misplaced, or sealed with another root key"
    )]
    Decrypt(&'static str),
    #[error(
        "the root key of the cluster was rotated: restart this node and unseal it with one of the \
        new seals"
    )]
    RootKeyRotated,
}

impl From<CodecError> for io::Error {
    fn from(error: CodecError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

impl Codec {
    pub(crate) fn new(keyring: Arc<Keyring>, cluster_id: ClusterId) -> Self {
        Self { keyring, cluster_id, own_commands: Arc::default() }
    }

    pub(crate) fn cluster_id(&self) -> ClusterId {
        self.cluster_id
    }

    pub(crate) fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    /// Returns a codec that encrypts with the root key in `sealed`, even if a newer one exists.
    pub(crate) fn pinned_to_root_key(&self, sealed: &[WrappedRootKey]) -> Self {
        let keyring = self.keyring.copy_up_to_root_epoch(seal::newest_epoch(sealed));
        Self::new(Arc::new(keyring), self.cluster_id)
    }

    /// Switches to the root key that `sealed` holds in wrapped form, if that key is newer.
    ///
    /// # Errors
    /// [`CodecError::RootKeyRotated`]: this node cannot unwrap that key, so cannot read newer data.
    pub(crate) fn switch_root_key(&self, sealed: &[WrappedRootKey]) -> Result<(), CodecError> {
        self.keyring
            .switch_root_key(sealed, self.cluster_id)
            .map_err(|_| CodecError::RootKeyRotated)
    }

    pub(crate) fn encrypt_command(
        &self,
        id: &[u8; 16],
        plain: &[u8],
    ) -> Result<Vec<u8>, CodecError> {
        self.encrypt(Purpose::LogPayload, &self.associated_data(id), plain, "log payload")
    }

    pub(crate) fn decrypt_command(
        &self,
        id: &[u8; 16],
        sealed: &[u8],
    ) -> Result<Vec<u8>, CodecError> {
        self.decrypt(Purpose::LogPayload, &self.associated_data(id), sealed, "log payload")
    }

    pub(crate) fn encrypt_row(&self, key: &[u8], plain: &[u8]) -> Result<Vec<u8>, CodecError> {
        self.encrypt(Purpose::StateValue, key, plain, "state value")
    }

    pub(crate) fn decrypt_row(&self, key: &[u8], sealed: &[u8]) -> Result<Vec<u8>, CodecError> {
        self.decrypt(Purpose::StateValue, key, sealed, "state value")
    }

    pub(crate) fn encrypt_snapshot_record(
        &self,
        key: &[u8],
        plain: &[u8],
    ) -> Result<Vec<u8>, CodecError> {
        self.encrypt(Purpose::Snapshot, &self.associated_data(key), plain, "snapshot record")
    }

    pub(crate) fn decrypt_snapshot_record(
        &self,
        key: &[u8],
        sealed: &[u8],
    ) -> Result<Vec<u8>, CodecError> {
        self.decrypt(Purpose::Snapshot, &self.associated_data(key), sealed, "snapshot record")
    }

    fn associated_data(&self, place: &[u8]) -> Vec<u8> {
        [self.cluster_id.bytes(), place].concat()
    }

    fn encrypt(
        &self,
        purpose: Purpose,
        binding: &[u8],
        plain: &[u8],
        what: &'static str,
    ) -> Result<Vec<u8>, CodecError> {
        self.keyring.encrypt_value(purpose, binding, plain).map_err(|_| CodecError::Encrypt(what))
    }

    fn decrypt(
        &self,
        purpose: Purpose,
        binding: &[u8],
        sealed: &[u8],
        what: &'static str,
    ) -> Result<Vec<u8>, CodecError> {
        let mut plain = self
            .keyring
            .decrypt_value(purpose, binding, sealed)
            .map_err(|_| CodecError::Decrypt(what))?;
        Ok(std::mem::take(&mut *plain))
    }
}
