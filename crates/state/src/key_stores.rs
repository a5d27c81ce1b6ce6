//! Custom key stores, and which keys are in them.

use std::sync::Arc;

use keystead_types::{AccountId, UnixMillis};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

pub use crate::proto::key_store_settings::Backend;
use crate::proto::{Connection, KeyStoreRecord, KeyStoreSettings, StoredKey};

/// A custom key store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyStore {
    /// `cks-` and 17 hexadecimal digits.
    pub id: String,
    /// The account that owns it.
    pub account: AccountId,
    /// When it was created.
    pub created: UnixMillis,
    /// Unique in the account.
    pub name: String,
    /// The PIN of the token, or the secret access key for the proxy.
    pub sealed_secret: Vec<u8>,
    /// Where its keys are.
    pub backend: Backend,
    /// Its connection state.
    pub connection: Connection,
    /// AWS's `ConnectionErrorCode`; empty unless the connection has failed.
    pub error_code: String,
    /// Log index of its last change.
    pub revision: u64,
}

impl KeyStore {
    /// What its owner set.
    pub fn settings(&self) -> KeyStoreSettings {
        let Self { name, sealed_secret, backend, .. } = self.clone();
        KeyStoreSettings { name, sealed_secret, backend: Some(backend) }
    }

    pub(crate) fn record(&self) -> KeyStoreRecord {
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
    /// See [`StoredKey::entry`].
    pub(crate) keys: RedBlackTreeSetSync<(String, String)>,
}

impl KeyStores {
    /// A store by its id.
    pub fn get(&self, id: &str) -> Option<&Arc<KeyStore>> {
        self.by_id.get(id)
    }

    /// All stores, in order of their ids.
    pub fn all(&self) -> impl Iterator<Item = &Arc<KeyStore>> {
        self.by_id.values()
    }

    /// The name that one of its keys has in a store; `None` if the store is empty.
    pub fn any_key(&self, id: &str) -> Option<&str> {
        let (store, name) = self.keys.range((id.to_owned(), String::new())..).next()?;
        (store == id).then_some(name)
    }
}

impl StoredKey {
    /// Its entry in the index: the id of the store, and its name there.
    pub(crate) fn entry(&self) -> (String, String) {
        (self.store_id.clone(), self.name.clone())
    }
}
