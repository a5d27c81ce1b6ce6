//! Custom key stores, and which keys are in them.

use std::sync::Arc;

use keystead_types::{AccountId, UnixMillis};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

pub use crate::proto::key_store_settings::Backend;
use crate::proto::{Connection, KeyStoreRecord, KeyStoreSettings, StoredKey};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyStore {
    /// `cks-` and 17 hexadecimal digits.
    pub id: String,
    pub account: AccountId,
    pub created: UnixMillis,
    /// The name, unique in the account.
    pub name: String,
    /// The PIN of the HSM token, or the secret access key of the XKS proxy. It is encrypted under
    /// a key derived from the root key.
    pub sealed_secret: Vec<u8>,
    /// The HSM or XKS proxy that holds the keys.
    pub backend: Backend,
    pub connection: Connection,
    /// AWS's `ConnectionErrorCode`; empty unless the connection has failed.
    pub error_code: String,
    /// The log index of the last change.
    pub revision: u64,
}

impl KeyStore {
    /// Returns the settings that the owner chose.
    pub fn settings(&self) -> KeyStoreSettings {
        let Self { name, sealed_secret, backend, .. } = self.clone();
        KeyStoreSettings { name, sealed_secret, backend: Some(backend) }
    }

    pub(crate) fn to_record(&self) -> KeyStoreRecord {
        KeyStoreRecord {
            id: self.id.clone(),
            account: self.account.number(),
            created_ms: self.created.0,
            settings: Some(self.settings()),
            connection: self.connection.into(),
            error_code: self.error_code.clone(),
            revision: self.revision,
        }
    }

    pub(crate) fn from_record(record: KeyStoreRecord) -> Option<Self> {
        let KeyStoreSettings { name, sealed_secret, backend } = record.settings?;
        Some(Self {
            id: record.id,
            account: AccountId::from_number(record.account)?,
            created: UnixMillis(record.created_ms),
            name,
            sealed_secret,
            backend: backend?,
            connection: record.connection.try_into().ok()?,
            error_code: record.error_code,
            revision: record.revision,
        })
    }
}

/// The custom key stores of all accounts.
#[derive(Debug, Clone, Default)]
pub struct KeyStores {
    pub(crate) by_id: RedBlackTreeMapSync<String, Arc<KeyStore>>,
    /// One (key store id, key name in that store) pair for each key in a custom key store.
    pub(crate) keys: RedBlackTreeSetSync<(String, String)>,
}

impl KeyStores {
    pub fn get(&self, id: &str) -> Option<&Arc<KeyStore>> {
        self.by_id.get(id)
    }

    /// Returns all key stores, ordered by id.
    pub fn all(&self) -> impl Iterator<Item = &Arc<KeyStore>> {
        self.by_id.values()
    }

    /// Returns the name of an arbitrary key in the key store `id`, or `None` if it has no keys.
    pub fn any_key_name(&self, id: &str) -> Option<&str> {
        let (store, name) = self.keys.range((id.to_owned(), String::new())..).next()?;
        (store == id).then_some(name)
    }
}

impl StoredKey {
    /// Returns the key's index entry: the id of its key store, and its name there.
    pub(crate) fn index_entry(&self) -> (String, String) {
        (self.store_id.clone(), self.name.clone())
    }
}
