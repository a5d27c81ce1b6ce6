//! Queries for keys and aliases.

use std::ops::Bound;
use std::sync::Arc;

use keystead_crypto::digest::sha256;
use keystead_types::{AccountId, AliasName, KeyId, KeyState, UnixMillis};
use prost::Message;

use crate::erasures::Erasures;
use crate::key_stores::KeyStores;
use crate::model::{Alias, Key, KeyUse};
use crate::view::View;
use crate::{proto, rows};

impl View {
    /// Returns the number of keys in all accounts.
    pub fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// Returns the number of keys in an account, in any key state, not counting AWS managed keys.
    pub fn customer_key_count(&self, account: AccountId) -> usize {
        self.key_counts.get(&account).copied().unwrap_or_default()
    }

    pub fn key(&self, id: &KeyId) -> Option<&Arc<Key>> {
        self.keys.get(id).map(|entry| &entry.key)
    }

    /// Returns a key as a request sees it: without expired key material, and `Unavailable` while
    /// its custom key store is not connected. The stored key state does not change.
    pub fn key_as_of(&self, id: &KeyId, time: UnixMillis) -> Option<Arc<Key>> {
        let mut key = self.key(id)?.without_expired_material(time);
        let store =
            key.backing_key.as_ref().and_then(|stored| self.key_stores.get(&stored.store_id));
        if store.is_some_and(|store| store.connection != proto::Connection::Connected)
            && key.state != KeyState::PendingDeletion
        {
            Arc::make_mut(&mut key).state = KeyState::Unavailable;
        }
        Some(key)
    }

    pub fn key_stores(&self) -> &KeyStores {
        &self.key_stores
    }

    pub fn last_use(&self, key: &KeyId) -> Option<&KeyUse> {
        self.last_key_uses.get(key)
    }

    /// Returns when nodes started to report key usage, if they have.
    pub fn usage_tracked_since(&self) -> Option<UnixMillis> {
        self.cluster.as_ref()?.usage_tracked_since
    }

    /// Returns which keys had key material deleted, and which nodes have erased that material.
    pub fn erasures(&self) -> &Erasures {
        &self.erasures
    }

    /// Returns an account's keys whose ids come after `after`, ordered by id.
    pub fn keys_of(
        &self,
        account: AccountId,
        after: Option<KeyId>,
    ) -> impl Iterator<Item = &Arc<Key>> {
        let start = match after {
            Some(id) => Bound::Excluded((account, id)),
            None => Bound::Included((account, KeyId::new([0; 16], false))),
        };
        self.keys_by_account
            .range((start, Bound::Unbounded))
            .take_while(move |(owner, _)| *owner == account)
            .filter_map(|(_, id)| self.key(id))
    }

    /// Returns all keys after `after`, ordered by account and id.
    pub fn all_keys(&self, after: Option<(AccountId, KeyId)>) -> impl Iterator<Item = &Arc<Key>> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let ids = self.keys_by_account.range((start, Bound::Unbounded));
        ids.filter_map(|(_, id)| self.key(id))
    }

    /// Returns a digest of the keys, policies, aliases and grants, for comparing members or a
    /// restored cluster. It ignores wrapped key material and deletion times, because a restored
    /// cluster changes those automatically.
    pub fn keys_digest(&self) -> [u8; 32] {
        self.rows().fold([0; 32], |digest, (row, value)| {
            let value = match row.first() {
                Some(&rows::KEY) => without_volatile_fields(&value),
                Some(&(rows::POLICY_TEXT | rows::ALIAS | rows::GRANT)) => value,
                _ => return digest,
            };
            let length = (row.len() as u64).to_be_bytes();
            sha256(&[&digest[..], &length, &row, &value].concat())
        })
    }

    pub fn alias(&self, account: AccountId, name: &AliasName) -> Option<&Alias> {
        self.aliases.get(&(account, name.clone()))
    }

    /// Returns an account's aliases whose names come after `after`, ordered by name.
    pub fn aliases_of<'a>(
        &'a self,
        account: AccountId,
        after: Option<&AliasName>,
    ) -> impl Iterator<Item = &'a Alias> + use<'a> {
        let start = match after {
            Some(name) => Bound::Excluded((account, name.clone())),
            None => Bound::Included((account, AliasName::min_value())),
        };
        self.aliases
            .range((start, Bound::Unbounded))
            .map(|(_, alias)| alias)
            .take_while(move |alias| alias.account == account)
    }

    /// Whether an alias begins with `alias/MOUNT/`.
    pub fn has_aliases_below(&self, account: AccountId, mount: &str) -> bool {
        let prefix = format!("{}{mount}/", AliasName::PREFIX);
        let first =
            prefix.parse().ok().and_then(|start| self.aliases_of(account, Some(&start)).next());
        first.is_some_and(|alias| alias.name.as_str().starts_with(&prefix))
    }

    /// Returns the names of a key's aliases, sorted.
    pub fn aliases_of_key(&self, key: KeyId) -> impl Iterator<Item = &AliasName> {
        self.aliases_by_key
            .range((Bound::Included((key, AliasName::min_value())), Bound::Unbounded))
            .take_while(move |(target, _)| *target == key)
            .map(|(_, name)| name)
    }

    /// Returns the keys whose waiting period has certainly ended by `clock`, earliest first.
    pub fn deletions_due(&self, clock: UnixMillis) -> impl Iterator<Item = KeyId> {
        self.keys_by_deletion_time
            .iter()
            .take_while(move |(date, _)| *date <= clock)
            .filter(move |(date, _)| self.postponed(*date) <= clock)
            .map(|(_, id)| *id)
    }

    /// Returns when a key with this deletion date is deleted.
    pub(crate) fn postponed(&self, date: UnixMillis) -> UnixMillis {
        self.clock_leaps().postpone(date, self.clock_set_back_ms())
    }

    /// Whether the waiting period of a key has certainly ended.
    pub(crate) fn is_deletion_due(&self, key: &Key) -> bool {
        key.deletion_at.is_some_and(|date| self.postponed(date) <= self.clock)
    }

    /// Returns the keys whose deletion date is `clock` or earlier, also if a leap holds them.
    pub fn deletion_dates_reached(&self, clock: UnixMillis) -> impl Iterator<Item = KeyId> {
        self.keys_by_deletion_time
            .iter()
            .take_while(move |(due, _)| *due <= clock)
            .map(|(_, id)| *id)
    }

    /// Returns the enabled keys whose automatic rotation is due by `clock`, earliest first.
    pub fn rotations_due(&self, clock: UnixMillis) -> impl Iterator<Item = &Arc<Key>> {
        self.keys_by_rotation_time
            .iter()
            .take_while(move |(due, _)| *due <= clock)
            .filter_map(|(_, id)| self.key(id))
    }

    /// Returns the keys with key material that has expired by `clock`, earliest first.
    pub fn keys_with_expired_material(&self, clock: UnixMillis) -> impl Iterator<Item = KeyId> {
        self.keys_by_material_expiry
            .iter()
            .take_while(move |(due, _)| *due <= clock)
            .map(|(_, id)| *id)
    }

    pub fn next_deletion_time(&self) -> Option<UnixMillis> {
        self.keys_by_deletion_time.first().map(|(due, _)| *due)
    }
}

/// Re-encodes a key record without its deletion time and wrapped key material.
fn without_volatile_fields(key: &[u8]) -> Vec<u8> {
    let mut record = proto::KeyRecord::decode(key).expect("this View encoded it");
    record.deletion_ms = None;
    record.materials.iter_mut().for_each(|material| material.wrapped.clear());
    record.encode_to_vec()
}
