//! Lookups of stored keys and of KMIP clients.

use std::sync::Arc;

use keystead_types::{AccountId, UnixMillis};

use super::View;
use crate::proto::{KmipClientRecord, StoredKeyRecord};
use crate::stored_keys::StoredKeys;

impl View {
    pub fn stored_keys(&self) -> &StoredKeys {
        &self.stored_keys
    }

    /// Returns the records that `EraseDueStoredKeys` works on at this time: those whose date has
    /// certainly come, and those whose KMS key is deleted.
    pub fn stored_keys_due(
        &self,
        clock: UnixMillis,
    ) -> impl Iterator<Item = &Arc<StoredKeyRecord>> {
        let is_certain =
            move |one: &&Arc<StoredKeyRecord>| self.postponed(UnixMillis(one.due_ms)) <= clock;
        let deleted = self.stored_keys.kms_keys().filter(|key| self.key(key).is_none());
        let orphans = deleted.flat_map(|key| self.stored_keys.listed_from(key, None));
        orphans.chain(self.stored_keys.due_by(clock).take_while(is_certain))
    }

    pub fn kmip_client(
        &self,
        account: AccountId,
        fingerprint: [u8; 32],
    ) -> Option<&Arc<KmipClientRecord>> {
        self.kmip_clients.get(&(account.number(), fingerprint))
    }

    /// Whether this is one of the last certificates whose enrolments the account has removed.
    pub fn had_kmip_client(&self, account: AccountId, fingerprint: [u8; 32]) -> bool {
        let record = self.removed_kmip_clients.get(&account.number());
        record.is_some_and(|record| record.fingerprints.iter().any(|one| *one == fingerprint))
    }

    /// Returns the certificates that all accounts have enrolled.
    pub fn kmip_clients(&self) -> impl Iterator<Item = &Arc<KmipClientRecord>> {
        self.kmip_clients.values()
    }

    pub fn has_kv_mount(&self) -> bool {
        self.mounts.values().any(|mount| mount.kv_key.is_some())
    }

    pub fn kmip_clients_of(
        &self,
        account: AccountId,
    ) -> impl Iterator<Item = &Arc<KmipClientRecord>> {
        let [first, last] = [0, u8::MAX].map(|byte| (account.number(), [byte; 32]));
        self.kmip_clients.range(first..=last).map(|(_, client)| client)
    }
}
