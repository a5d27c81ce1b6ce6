//! Changes keys, with their aliases, grants and last uses.

use std::sync::Arc;

use keystead_types::{AccountId, AliasName, KeyId, KeyManager};
use prost::Message;

use super::Transition;
use crate::erasures::{MaterialDeletion, removes_material};
use crate::model::{Alias, Grant, Key, KeyUse};
use crate::view::KeyEntry;
use crate::{records, rows};

impl Transition<'_> {
    pub(crate) fn key(&self, id: &KeyId) -> Option<Arc<Key>> {
        self.view.key(id).cloned()
    }

    pub(crate) fn put_key(&mut self, mut key: Key) {
        let old = self.view.keys.get(&key.id).cloned();
        if let Some(old) = &old {
            self.propagate_shared_change(&old.key, &mut key);
        }
        self.withhold_new_material(old.as_ref().map(|old| &*old.key), &key);
        let old_hash = old.as_ref().map(|old| old.hash).unwrap_or_default();
        let hash = self.replace_row(rows::key(&key.id), old_hash, records::encode_key(&key));
        match old {
            Some(KeyEntry { key: old, .. }) => {
                self.reindex_key(&old, &key);
                if removes_material(&old, Some(&key)) {
                    self.record_deleted_material(&key);
                }
            }
            None => {
                self.view.keys_by_account.insert((key.account, key.id));
                self.index_new_key(&key);
            }
        }
        self.view.keys.insert(key.id, KeyEntry { key: Arc::new(key), hash });
    }

    /// Adds many stored keys at once. The caller updates the digest.
    pub(crate) fn load_keys(&mut self, entries: Vec<KeyEntry>) {
        entries.iter().for_each(|entry| self.index_new_key(&entry.key));
        let by_account = entries.iter().map(|entry| (entry.key.account, entry.key.id));
        self.view.keys_by_account.extend(by_account);
        self.view.keys.extend(entries.into_iter().map(|entry| (entry.key.id, entry)));
    }

    /// Updates the indices only if an indexed field has changed, which is rare.
    fn reindex_key(&mut self, old: &Key, new: &Key) {
        let indexed =
            |key: &Key| (key.policy.id, key.deletion_at, key.next_rotation_at(), key.next_expiry());
        if indexed(old) != indexed(new) {
            // Increment first: if the policy is unchanged, its count must not drop to zero.
            self.adjust_policy_refcount(&new.policy.id, true);
            self.unindex_key(old);
            self.index_dates(new);
        }
    }

    fn index_new_key(&mut self, key: &Key) {
        if key.id.is_multi_region() {
            self.view.regions.multi_region_keys.insert_mut(key.id);
        }
        if let Some(stored) = &key.backing_key {
            self.view.key_stores.keys.insert_mut(stored.index_entry());
        }
        self.adjust_key_count(key, true);
        self.adjust_policy_refcount(&key.policy.id, true);
        self.index_dates(key);
    }

    fn index_dates(&mut self, key: &Key) {
        if let Some(deletion_at) = key.deletion_at {
            self.view.keys_by_deletion_time.insert_mut((deletion_at, key.id));
        }
        if let Some(rotation) = key.next_rotation_at() {
            self.view.keys_by_rotation_time.insert_mut((rotation, key.id));
        }
        if let Some(expiry) = key.next_expiry() {
            self.view.keys_by_material_expiry.insert_mut((expiry, key.id));
        }
    }

    /// Removes a key with its aliases, grants and wrapped key material.
    pub(crate) fn remove_key(&mut self, key: &Key) {
        let grants: Vec<Arc<Grant>> = self.view.grants_on(key.id, None).cloned().collect();
        for grant in grants {
            self.remove_grant(&grant);
        }
        let names: Vec<AliasName> = self.view.aliases_of_key(key.id).cloned().collect();
        for name in names {
            self.remove_alias(key.account, &name);
        }
        if let Some(old) = self.view.last_key_uses.get(&key.id) {
            self.delete_row(rows::key_use(&key.id), Some(old.to_record().encode_to_vec()));
            self.view.last_key_uses.remove(&key.id);
        }
        self.unindex_key(key);
        if self.view.keys_by_account.remove(&(key.account, key.id)) {
            self.adjust_key_count(key, false);
        }
        if let Some(stored) = &key.backing_key {
            self.view.key_stores.keys.remove_mut(&stored.index_entry());
        }
        if let Some(old) = self.view.keys.remove(&key.id) {
            self.view.digest.subtract(old.hash);
        }
        self.delete_row(rows::key(&key.id), None);
        self.view.regions.multi_region_keys.remove_mut(&key.id);
        if removes_material(key, None) {
            self.record_deleted_material(key);
        }
    }

    /// Updates the account's key count. AWS managed keys do not count towards the quota.
    fn adjust_key_count(&mut self, key: &Key, add: bool) {
        if key.manager != KeyManager::Customer {
            return;
        }
        match self.view.key_counts.get_mut(&key.account) {
            Some(count) => *count = if add { *count + 1 } else { count.saturating_sub(1) },
            None => self.view.key_counts.insert_mut(key.account, usize::from(add)),
        }
    }

    /// Records that every node must erase key material of this key.
    fn record_deleted_material(&mut self, key: &Key) {
        self.record_deletion(key, false);
    }

    /// Records that every node must erase the ciphertext of a stored key of this key.
    pub(crate) fn record_erased_stored_key(&mut self, key: &Key) {
        let last = self.view.erasures.last_deletion(&key.id);
        if last.is_none_or(|last| last.index < self.index()) {
            self.record_deletion(key, last.is_none_or(|last| last.is_of_stored_keys));
        }
    }

    fn record_deletion(&mut self, key: &Key, is_of_stored_keys: bool) {
        let (index, at, account) = (self.index(), self.view.clock, key.account);
        let deletion = MaterialDeletion { key: key.id, account, index, at, is_of_stored_keys };
        self.put_deleted_material(deletion);
    }

    pub(crate) fn put_key_use(&mut self, key_use: KeyUse) {
        let old =
            self.view.last_key_uses.get(&key_use.key).map(|old| old.to_record().encode_to_vec());
        self.put_row(rows::key_use(&key_use.key), old, key_use.to_record().encode_to_vec());
        self.view.last_key_uses.insert(key_use.key, key_use);
    }

    fn unindex_key(&mut self, key: &Key) {
        self.adjust_policy_refcount(&key.policy.id, false);
        if let Some(deletion_at) = key.deletion_at {
            self.view.keys_by_deletion_time.remove_mut(&(deletion_at, key.id));
        }
        if let Some(rotation) = key.next_rotation_at() {
            self.view.keys_by_rotation_time.remove_mut(&(rotation, key.id));
        }
        if let Some(expiry) = key.next_expiry() {
            self.view.keys_by_material_expiry.remove_mut(&(expiry, key.id));
        }
    }

    pub(crate) fn put_alias(&mut self, alias: Alias) {
        let row = rows::alias(alias.account, &alias.name);
        let old = self.view.alias(alias.account, &alias.name).map(records::encode_alias);
        self.put_row(row, old, records::encode_alias(&alias));
        self.unindex_alias(alias.account, &alias.name);
        self.view.aliases_by_key.insert((alias.target, alias.name.clone()));
        self.view.aliases.insert((alias.account, alias.name.clone()), alias);
    }

    /// Adds many stored aliases at once. The caller updates the digest.
    pub(crate) fn load_aliases(&mut self, aliases: Vec<Alias>) {
        let by_key = aliases.iter().map(|alias| (alias.target, alias.name.clone()));
        self.view.aliases_by_key.extend(by_key);
        let by_name = aliases.into_iter().map(|alias| ((alias.account, alias.name.clone()), alias));
        self.view.aliases.extend(by_name);
    }

    pub(crate) fn remove_alias(&mut self, account: AccountId, name: &AliasName) {
        let old = self.view.alias(account, name).map(records::encode_alias);
        self.delete_row(rows::alias(account, name), old);
        self.unindex_alias(account, name);
        self.view.aliases.remove(&(account, name.clone()));
    }

    fn unindex_alias(&mut self, account: AccountId, name: &AliasName) {
        if let Some(target) = self.view.alias(account, name).map(|alias| alias.target) {
            self.view.aliases_by_key.remove(&(target, name.clone()));
        }
    }

    /// Stores a grant whose id is new.
    pub(crate) fn put_grant(&mut self, grant: Grant) {
        self.put_row(rows::grant(&grant.key, &grant.id), None, records::encode_grant(&grant));
        self.view.grants.insert(grant);
    }

    pub(crate) fn remove_grant(&mut self, grant: &Grant) {
        let old = self.view.grants.remove(&grant.id).map(|old| records::encode_grant(&old));
        self.delete_row(rows::grant(&grant.key, &grant.id), old);
    }
}
