//! Changes of stored keys and of KMIP clients.

use std::sync::Arc;

use keystead_types::{AccountId, CredentialId, KeyId, UnixMillis};
use prost::Message;

use super::Transition;
use crate::cluster_versions::REMOVED_KMIP_CLIENTS_VERSION;
use crate::credentials::kmip_use_id;
use crate::limits::REMOVED_KMIP_CLIENTS_PER_ACCOUNT;
use crate::model::Role;
use crate::proto::{CredentialLink, KmipClientRecord, RemovedKmipClientsRecord, StoredKeyRecord};
use crate::rows;

impl Transition<'_> {
    /// Every new stored key passes here, so no command can add one that does not wait for the archive.
    pub(crate) fn add_stored_key(&mut self, key: KeyId, record: StoredKeyRecord) {
        let unarchived_index = if self.view.strict_archive.is_on() { self.index() } else { 0 };
        self.put_stored_key(key, StoredKeyRecord { unarchived_index, ..record });
    }

    pub(crate) fn put_stored_key(&mut self, key: KeyId, record: StoredKeyRecord) {
        let old = self.unindex_stored_key(key, &record.id);
        self.put_row(rows::stored_key(&key, &record.id), old, record.encode_to_vec());
        if record.unarchived_index > 0 {
            let waiting = (record.unarchived_index, key, record.id.clone());
            self.view.strict_archive.stored_keys.insert_mut(waiting, UnixMillis(record.created_ms));
        }
        self.view.stored_keys.insert(key, Arc::new(record));
    }

    pub(crate) fn remove_stored_key(&mut self, key: KeyId, id: &str) {
        if let Some(old) = self.unindex_stored_key(key, id) {
            self.delete_row(rows::stored_key(&key, id), Some(old));
        }
    }

    /// Returns the encoded record, if there was one.
    fn unindex_stored_key(&mut self, key: KeyId, id: &str) -> Option<Vec<u8>> {
        let old = self.view.stored_keys.remove(key, id)?;
        if old.unarchived_index > 0 {
            let waiting = (old.unarchived_index, key, old.id.clone());
            self.view.strict_archive.stored_keys.remove_mut(&waiting);
        }
        Some(old.encode_to_vec())
    }

    pub(super) fn release_stored_keys_through(&mut self, index: u64) {
        let waiting = self.view.strict_archive.stored_keys.clone();
        for (_, key, id) in waiting.keys().take_while(|(waits_for, ..)| *waits_for <= index) {
            if let Some(old) = self.view.stored_keys.get(*key, id) {
                let released = StoredKeyRecord { unarchived_index: 0, ..(**old).clone() };
                self.put_stored_key(*key, released);
            }
        }
    }

    /// The caller has checked that the certificate is not enrolled.
    pub(crate) fn add_kmip_client(&mut self, fingerprint: [u8; 32], client: KmipClientRecord) {
        self.put_row(rows::kmip_client(client.account, &fingerprint), None, client.encode_to_vec());
        self.view.kmip_clients.insert_mut((client.account, fingerprint), Arc::new(client));
    }

    pub(crate) fn remove_kmip_client(&mut self, account: u64, fingerprint: [u8; 32]) {
        if let Some(old) = self.view.kmip_clients.get(&(account, fingerprint)) {
            self.delete_row(rows::kmip_client(account, &fingerprint), Some(old.encode_to_vec()));
            self.view.kmip_clients.remove_mut(&(account, fingerprint));
            let id = CredentialId::of_certificate(&fingerprint);
            let use_id = AccountId::from_number(account).map(|account| kmip_use_id(account, &id));
            let link = CredentialLink::credential(Some(account), id.as_str());
            self.forget_credential(&link, use_id.as_deref().unwrap_or_default());
        }
    }

    pub(super) fn remove_kmip_clients_of(&mut self, role: &Role) {
        let (before, id) = (self.view.kmip_clients.clone(), role.id.to_string());
        let mut removed = Vec::new();
        for ((account, fingerprint), _) in before.iter().filter(|(_, one)| one.role_id == id) {
            self.remove_kmip_client(*account, *fingerprint);
            removed.push(*fingerprint);
        }
        self.remember_removed_kmip_clients(role.account.number(), &removed);
    }

    pub(crate) fn remember_removed_kmip_clients(&mut self, account: u64, removed: &[[u8; 32]]) {
        if removed.is_empty() || self.view.cluster_version() < REMOVED_KMIP_CLIENTS_VERSION {
            return;
        }
        let earlier = self.view.removed_kmip_clients.get(&account);
        let mut fingerprints = earlier.map(|it| it.fingerprints.clone()).unwrap_or_default();
        fingerprints.retain(|known| removed.iter().all(|one| known != one));
        fingerprints.extend(removed.iter().map(Vec::from));
        fingerprints.drain(..fingerprints.len().saturating_sub(REMOVED_KMIP_CLIENTS_PER_ACCOUNT));
        self.put_removed_kmip_clients(RemovedKmipClientsRecord { account, fingerprints });
    }

    pub(crate) fn put_removed_kmip_clients(&mut self, record: RemovedKmipClientsRecord) {
        let old = self.view.removed_kmip_clients.get(&record.account).map(|it| it.encode_to_vec());
        self.put_row(rows::removed_kmip_clients(record.account), old, record.encode_to_vec());
        self.view.removed_kmip_clients.insert_mut(record.account, Arc::new(record));
    }
}
