//! The stored keys: data keys that clients keep here, each encrypted under a KMS key. See design decision 14.

use std::cmp::Reverse;
use std::sync::Arc;

use keystead_types::{KeyId, UnixMillis};
use rpds::RedBlackTreeMapSync;

use crate::large_map::LargeMap;
use crate::limits::{STORED_KEYS_PER_ACCOUNT, STORED_KEYS_PER_KEY};
use crate::proto::StoredKeyRecord;
use crate::rows::name_hash;

type Hash = [u8; 16];
/// Sorts stored keys from the newest to the oldest.
pub type Age = (Reverse<(u64, u64)>, Hash);
const NEWEST: Age = (Reverse((u64::MAX, u64::MAX)), [0; 16]);
const OLDEST: Age = (Reverse((0, 0)), [u8::MAX; 16]);

/// PyKMIP gives one of these to every object that it registers, unless its caller sets a name.
const DEFAULT_NAMES: [&str; 6] = [
    "Symmetric Key",
    "Public Key",
    "Private Key",
    "Secret Data",
    "Opaque Object",
    "X.509 Certificate",
];

/// Whether unrelated objects of KMIP may have this name. An empty name stands for none.
pub fn may_share_name(name: &str) -> bool {
    name.is_empty() || DEFAULT_NAMES.contains(&name)
}

/// A number of stored keys, and their bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Amount {
    pub count: u64,
    pub bytes: u64,
}

#[derive(Debug, Clone, Default)]
pub struct StoredKeys {
    by_id: LargeMap<(KeyId, Hash), Arc<StoredKeyRecord>>,
    /// In this index and the next, the flag says whether the stored key is destroyed.
    by_age: LargeMap<(KeyId, bool, Age), Arc<StoredKeyRecord>>,
    by_name: LargeMap<(KeyId, Hash, bool, Age), Arc<StoredKeyRecord>>,
    by_due_time: LargeMap<(u64, KeyId, Hash), Arc<StoredKeyRecord>>,
    /// What each KMS key has, without the records of erased keys.
    of_keys: RedBlackTreeMapSync<KeyId, Amount>,
    of_accounts: RedBlackTreeMapSync<u64, Amount>,
}

impl StoredKeyRecord {
    pub fn key_id(&self) -> Option<KeyId> {
        self.key.as_ref()?.key_id()
    }

    /// Is also true for an erased key.
    pub fn is_destroyed(&self) -> bool {
        self.destroyed_ms > 0
    }

    pub fn is_erased(&self) -> bool {
        self.ciphertext.is_empty()
    }

    pub(crate) fn amount(&self) -> Amount {
        let names: usize = self.names.iter().map(String::len).sum();
        let bytes = self.id.len() + self.ciphertext.len() + names + self.details.len();
        Amount { count: 1, bytes: bytes as u64 }
    }

    pub fn age(&self) -> Age {
        (Reverse((self.created_ms, self.created_index)), name_hash(&self.id))
    }
}

impl Amount {
    pub(crate) fn plus(self, other: Self) -> Self {
        Self { count: self.count + other.count, bytes: self.bytes + other.bytes }
    }

    pub(crate) fn minus(self, other: Self) -> Self {
        Self {
            count: self.count.saturating_sub(other.count),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }

    fn is_within(self, limit: Self) -> bool {
        self.count <= limit.count && self.bytes <= limit.bytes
    }
}

impl StoredKeys {
    pub fn count(&self) -> usize {
        self.by_id.len()
    }

    /// Returns the record, even if the key is destroyed or erased.
    pub fn get(&self, key: KeyId, id: &str) -> Option<&Arc<StoredKeyRecord>> {
        self.by_id.get(&(key, name_hash(id))).filter(|found| found.id == id)
    }

    /// Returns the stored keys of a KMS key that are not destroyed, newest first.
    pub fn live(&self, key: KeyId) -> impl Iterator<Item = &Arc<StoredKeyRecord>> {
        self.by_age.range((key, false, NEWEST)..=(key, false, OLDEST)).map(|(_, record)| record)
    }

    /// Returns the stored keys of a KMS key from `first` on: the live ones, and then the destroyed
    /// ones, each newest first.
    pub fn listed_from<'s>(
        &'s self,
        key: KeyId,
        first: Option<&StoredKeyRecord>,
    ) -> impl Iterator<Item = &'s Arc<StoredKeyRecord>> + use<'s> {
        let start = first.map_or((key, false, NEWEST), |one| (key, one.is_destroyed(), one.age()));
        self.by_age.range(start..=(key, true, OLDEST)).map(|(_, record)| record)
    }

    /// Returns the stored keys with a name: the live ones, and then the destroyed ones, each newest
    /// first.
    pub fn named<'s>(
        &'s self,
        key: KeyId,
        name: &str,
    ) -> impl Iterator<Item = &'s Arc<StoredKeyRecord>> + use<'s> {
        let name = name_hash(name);
        let range = (key, name, false, NEWEST)..=(key, name, true, OLDEST);
        self.by_name.range(range).map(|(_, record)| record)
    }

    /// Returns what a KMS key has, including the destroyed keys that can still be restored.
    pub fn amount_of(&self, key: KeyId) -> Amount {
        self.of_keys.get(&key).copied().unwrap_or_default()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<StoredKeyRecord>> {
        self.by_id.values()
    }

    /// Returns the KMS keys that have stored keys which are not erased.
    pub(crate) fn kms_keys(&self) -> impl Iterator<Item = KeyId> {
        self.of_keys.keys().copied()
    }

    /// Returns the destroyed and erased keys whose `due_ms` is `time` or earlier, earliest first.
    pub(crate) fn due_by(&self, time: UnixMillis) -> impl Iterator<Item = &Arc<StoredKeyRecord>> {
        self.by_due_time.values().take_while(move |record| record.due_ms <= time.0)
    }

    pub(crate) fn has_room_for(&self, key: KeyId, account: u64, more: Amount) -> bool {
        let of_account = self.of_accounts.get(&account).copied().unwrap_or_default();
        self.amount_of(key).plus(more).is_within(STORED_KEYS_PER_KEY)
            && of_account.plus(more).is_within(STORED_KEYS_PER_ACCOUNT)
    }

    /// The caller has removed any earlier version of the record.
    pub(crate) fn insert(&mut self, key: KeyId, record: Arc<StoredKeyRecord>) {
        let (age, is_destroyed) = (record.age(), record.is_destroyed());
        for name in &record.names {
            self.by_name.insert((key, name_hash(name), is_destroyed, age), record.clone());
        }
        self.by_age.insert((key, is_destroyed, age), record.clone());
        if is_destroyed {
            self.by_due_time.insert((record.due_ms, key, age.1), record.clone());
        }
        self.adjust_amounts(key, &record, Amount::plus);
        self.by_id.insert((key, age.1), record);
    }

    pub(crate) fn remove(&mut self, key: KeyId, id: &str) -> Option<Arc<StoredKeyRecord>> {
        let record = self.by_id.remove(&(key, name_hash(id)))?;
        let (age, is_destroyed) = (record.age(), record.is_destroyed());
        for name in &record.names {
            self.by_name.remove(&(key, name_hash(name), is_destroyed, age));
        }
        self.by_age.remove(&(key, is_destroyed, age));
        self.by_due_time.remove(&(record.due_ms, key, age.1));
        self.adjust_amounts(key, &record, Amount::minus);
        Some(record)
    }

    fn adjust_amounts(
        &mut self,
        key: KeyId,
        record: &StoredKeyRecord,
        adjust: fn(Amount, Amount) -> Amount,
    ) {
        let of_account = self.of_accounts.get(&record.account).copied().unwrap_or_default();
        self.of_accounts.insert_mut(record.account, adjust(of_account, record.amount()));
        if record.is_erased() {
            return;
        }
        match adjust(self.amount_of(key), record.amount()) {
            Amount { count: 0, .. } => _ = self.of_keys.remove_mut(&key),
            amount => self.of_keys.insert_mut(key, amount),
        }
    }
}
