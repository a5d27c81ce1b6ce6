//! Plans how the stored keys of another history join ours.
//!
//! A name or a path moves on to a salvaged key only if that history had our key for it, and replaced it.
//! Otherwise our clients may have begun to use our key, so they keep getting it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use keystead_types::KeyId;
use prost::Message;

use super::{Loss, missing_materials};
use crate::cluster_versions::{KMIP_CERTIFICATES_VERSION, SALVAGED_NAMES_VERSION};
use crate::proto::{
    self, KvDetails, NameCount, StoredKeyProtocol, StoredKeyRecord, StoredKeyUpdate,
};
use crate::stored_keys::{StoredKeys, may_share_name};
use crate::view::View;

const SALVAGED_BYTES_PER_COMMAND: usize = 128 * 1024;
/// The details of a certificate begin with KMIP's tag for such an object.
const KMIP_CERTIFICATE_TAG: [u8; 3] = [0x42, 0x00, 0x13];

/// A stored key that is live in the other history, and that a client does not get here as it did there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredKeyConflict {
    pub key: KeyId,
    pub id: String,
    pub kind: ConflictKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictKind {
    /// Each history has stored a key of its own under this id.
    OtherValue,
    Destroyed,
    /// It is missing here, and another stored key has got its name.
    NameTaken,
    /// It is missing here, and would displace a latest version of KV that its history never had.
    OtherLatest,
}

impl fmt::Display for StoredKeyConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stored key {:?} of key {} ", self.id, self.key)?;
        f.write_str(match self.kind {
            ConflictKind::OtherValue => {
                "has another value in the other history; only a separate restore of that can read it"
            }
            ConflictKind::Destroyed => {
                "is destroyed, but not in the other history; `keystead stored-key restore` keeps it"
            }
            ConflictKind::NameTaken => "has a name that another one has here; a client may get the wrong one",
            ConflictKind::OtherLatest => {
                "does not become the latest version, because this history has written the path too"
            }
        })
    }
}

impl StoredKeys {
    pub(crate) fn has_other_value(&self, key: KeyId, theirs: &StoredKeyRecord) -> bool {
        self.get(key, &theirs.id)
            .is_some_and(|own| !own.is_erased() && own.ciphertext != theirs.ciphertext)
    }

    pub(super) fn never_had(&self, key: KeyId, theirs: &StoredKeyRecord) -> bool {
        self.get(key, &theirs.id).is_none_or(|own| own.awaits_data_of(theirs))
    }

    pub(crate) fn name_count(&self, key: KeyId, name: &str) -> NameCount {
        NameCount { name: name.to_owned(), count: self.named(key, name).count() as u64 }
    }

    /// Returns a record with the names of an update.
    pub(crate) fn renamed(&self, key: KeyId, update: &StoredKeyUpdate) -> Option<StoredKeyRecord> {
        let old = StoredKeyRecord::clone(self.get(key, &update.id)?);
        let revision = old.revision.saturating_add(1);
        Some(StoredKeyRecord { names: update.names.clone(), revision, ..old })
    }

    /// Makes the changes of a command, as far as the plan of the next one depends on them.
    fn anticipate(&mut self, key: KeyId, command: &proto::SalvageKey) {
        let renamed = command.renamed.iter().filter_map(|update| self.renamed(key, update));
        let added = command.stored_keys.iter().map(|record| {
            let erased = self.get(key, &record.id).filter(|own| !own.awaits_data_of(record));
            let destroyed_ms = erased.map_or(0, |own| own.destroyed_ms);
            StoredKeyRecord { destroyed_ms, ..record.clone() }
        });
        for record in Vec::from_iter(renamed.chain(added)) {
            self.remove(key, &record.id);
            self.insert(key, Arc::new(record));
        }
    }
}

/// The stored keys of one KMS key in both histories.
struct Sides<'a> {
    key: KeyId,
    ours: &'a StoredKeys,
    theirs: &'a StoredKeys,
    /// For the paths seen so far: the number of our latest version, unless it was theirs too.
    forks: BTreeMap<String, Option<u32>>,
}

impl<'a> Sides<'a> {
    fn new(key: KeyId, ours: &'a StoredKeys, theirs: &'a StoredKeys) -> Self {
        Self { key, ours, theirs, forks: BTreeMap::new() }
    }

    /// Returns their record of the very same stored key.
    fn counterpart(&self, own: &StoredKeyRecord) -> Option<&'a Arc<StoredKeyRecord>> {
        self.theirs.get(self.key, &own.id).filter(|theirs| {
            match own.is_erased() || theirs.is_erased() {
                true => {
                    (own.created_ms, own.created_index) == (theirs.created_ms, theirs.created_index)
                        || own.awaits_data_of(theirs)
                        || theirs.awaits_data_of(own)
                }
                false => own.ciphertext == theirs.ciphertext,
            }
        })
    }

    /// Whether the stored key that was erased here under the id of this record was another one.
    fn has_erased_another(&self, record: &StoredKeyRecord) -> bool {
        let own = self.ours.get(self.key, &record.id);
        own.is_some_and(|own| own.is_erased() && self.counterpart(own).is_none())
    }

    fn would_displace_latest(&mut self, record: &StoredKeyRecord) -> bool {
        let Some((path, number)) = record.kv_version() else { return false };
        if !self.forks.contains_key(path) {
            let latest = self.ours.latest_kv_version(self.key, path);
            let unknown = latest.filter(|(_, own)| {
                self.counterpart(own).is_none_or(|theirs| theirs.kv_details().is_sidelined)
            });
            self.forks.insert(path.to_owned(), unknown.map(|(latest, _)| latest));
        }
        self.forks[path].is_some_and(|latest| latest < number)
    }

    /// Returns our live objects with this name, except those that also have it in their history.
    fn rivals(&self, name: &String) -> Vec<&'a Arc<StoredKeyRecord>> {
        if may_share_name(name) {
            return Vec::new();
        }
        let has_name =
            |theirs: &Arc<StoredKeyRecord>| !theirs.is_destroyed() && theirs.names.contains(name);
        let holders = self.ours.named(self.key, name).take_while(|own| !own.is_destroyed());
        holders
            .filter(|own| {
                own.kv_version().is_none() && !self.counterpart(own).is_some_and(has_name)
            })
            .collect()
    }

    fn is_outdated(&self, own: &StoredKeyRecord) -> bool {
        self.counterpart(own).is_some_and(|theirs| theirs.revision > own.revision)
    }

    /// Fits the stored keys of a command in with ours, and notes what that relies on.
    fn settle(&mut self, command: &mut proto::SalvageKey) {
        let (mut seen_names, mut renamed) = (BTreeSet::new(), BTreeMap::new());
        for record in &mut command.stored_keys {
            seen_names.extend(record.names.iter().filter(|name| !may_share_name(name)).cloned());
            let erased = self.ours.get(self.key, &record.id);
            if record.kv_version().is_some() {
                let details = record.kv_details();
                let is_sidelined = match erased {
                    Some(own) => own.kv_details().is_sidelined,
                    None => details.is_sidelined || self.would_displace_latest(record),
                };
                // A version that arrives destroyed must not make a deleted path exist again.
                let is_of_deleted_path = erased.is_some_and(|own| own.is_of_deleted_kv_path());
                record.details =
                    KvDetails { is_sidelined, is_of_deleted_path, ..details }.to_bytes();
                record.revision += u64::from(is_sidelined != details.is_sidelined);
            } else if erased.is_none() {
                record.names.retain(|name| self.take_name(name, &mut renamed));
            }
        }
        command.renamed = renamed.into_values().collect();
        command.name_counts =
            seen_names.iter().map(|name| self.ours.name_count(self.key, name)).collect();
    }

    /// Takes a name from our objects if their history has done so. Returns whether it is free now.
    fn take_name(&self, name: &String, renamed: &mut BTreeMap<String, StoredKeyUpdate>) -> bool {
        let rivals = self.rivals(name);
        if !rivals.iter().all(|own| self.is_outdated(own)) {
            return false;
        }
        for own in rivals {
            let update = renamed.entry(own.id.clone()).or_insert_with(|| StoredKeyUpdate {
                id: own.id.clone(),
                revision: own.revision,
                names: own.names.clone(),
                ..Default::default()
            });
            update.names.retain(|kept| kept != name);
        }
        true
    }

    fn conflict(&mut self, record: &StoredKeyRecord, settles_names: bool) -> Option<ConflictKind> {
        match self.ours.get(self.key, &record.id) {
            Some(own) if own.is_erased() => None,
            Some(own) if own.ciphertext != record.ciphertext => Some(ConflictKind::OtherValue),
            Some(own) => own.is_destroyed().then_some(ConflictKind::Destroyed),
            None if record.kv_version().is_some() => {
                self.would_displace_latest(record).then_some(ConflictKind::OtherLatest)
            }
            None => {
                let mut rivals = record.names.iter().flat_map(|name| self.rivals(name));
                let is_taken = rivals.any(|own| !settles_names || !self.is_outdated(own));
                is_taken.then_some(ConflictKind::NameTaken)
            }
        }
    }
}

impl View {
    fn settles_names(&self) -> bool {
        self.cluster_version() >= SALVAGED_NAMES_VERSION
    }

    /// A member that cannot read one object of KMIP fails each search that looks at it.
    fn is_too_old_for(&self, record: &StoredKeyRecord) -> bool {
        self.cluster_version() < KMIP_CERTIFICATES_VERSION
            && record.protocol() == StoredKeyProtocol::Kmip
            && record.details.starts_with(&KMIP_CERTIFICATE_TAG)
    }

    /// Returns the live stored keys of a KMS key in `other` that this state has never had. Only if
    /// nothing else of the key is missing, it returns those that are erased here. So no salvage of a
    /// loss brings back what was erased on purpose.
    pub(super) fn stored_keys_to_salvage<'v>(
        &self,
        other: &'v Self,
        key: KeyId,
    ) -> Vec<&'v Arc<StoredKeyRecord>> {
        let own = |theirs: &StoredKeyRecord| self.stored_keys.get(key, &theirs.id);
        let live = other.stored_keys.live(key);
        let missing = Vec::from_iter(live.filter(|record| self.stored_keys.never_had(key, record)));
        let has_all_material = self.key(&key).zip(other.key(&key)).is_some_and(|(ours, theirs)| {
            missing_materials(Some(ours), theirs, self.clock()).next().is_none()
        });
        if !missing.is_empty() || !has_all_material {
            return missing;
        }
        other
            .stored_keys
            .live(key)
            .filter(|one| own(one).is_some_and(|own| own.is_erased()))
            .collect()
    }

    /// Returns the ids of the live stored keys in `other` that cannot join the `expected` ones.
    pub(super) fn conflicting_stored_keys<'v>(
        &self,
        expected: &StoredKeys,
        other: &'v Self,
        key: KeyId,
    ) -> BTreeSet<&'v String> {
        let mut sides = Sides::new(key, expected, &other.stored_keys);
        let offered = self.stored_keys_to_salvage(other, key);
        let offered = BTreeSet::from_iter(offered.into_iter().map(|record| record.id.as_str()));
        let conflicting = other.stored_keys.live(key).filter(|record| {
            expected.has_other_value(key, record)
                || self.is_too_old_for(record)
                || (sides.has_erased_another(record) && !offered.contains(record.id.as_str()))
                || (!self.settles_names() && sides.would_displace_latest(record))
        });
        conflicting.map(|record| &record.id).collect()
    }

    /// Returns what a salvage of stored keys from `other` cannot put right.
    pub fn stored_key_conflicts(&self, other: &Self) -> Vec<StoredKeyConflict> {
        let mut conflicts = Vec::new();
        for key in other.stored_keys.kms_keys() {
            let mut sides = Sides::new(key, &self.stored_keys, &other.stored_keys);
            conflicts.extend(other.stored_keys.live(key).filter_map(|record| {
                let kind = sides.conflict(record, self.settles_names())?;
                Some(StoredKeyConflict { key, id: record.id.clone(), kind })
            }));
        }
        conflicts
    }

    /// Gives `expected` the changes that the salvage of a loss will make.
    pub fn expect_salvage(&self, expected: &mut StoredKeys, other: &Self, loss: &Loss) {
        self.with_missing_stored_keys(expected, other, loss.key.id, &proto::SalvageKey::default());
    }

    /// Returns the commands that add a key of `other` together with its stored keys. Each repeats
    /// `command`, which is the result of [`Self::salvage_command`], and has some of the stored keys.
    ///
    /// `expected` begins as the stored keys of this state, and gets the changes of the commands. So
    /// several histories can be salvaged after one comparison.
    pub fn with_missing_stored_keys(
        &self,
        expected: &mut StoredKeys,
        other: &Self,
        key: KeyId,
        command: &proto::SalvageKey,
    ) -> Vec<proto::SalvageKey> {
        let conflicting = self.conflicting_stored_keys(expected, other, key);
        let mut records = self.stored_keys_to_salvage(other, key);
        records.retain(|record| {
            !conflicting.contains(&record.id)
                && expected.get(key, &record.id).is_none_or(|own| own.is_erased())
        });
        let (mut records, mut commands) = (records.into_iter().peekable(), Vec::new());
        while commands.is_empty() || records.peek().is_some() {
            let (mut command, mut bytes) = (command.clone(), 0);
            while let Some(record) = records.next_if(|_| bytes < SALVAGED_BYTES_PER_COMMAND) {
                bytes += record.encoded_len();
                command.stored_keys.push(StoredKeyRecord::clone(record));
            }
            if self.settles_names() {
                Sides::new(key, expected, &other.stored_keys).settle(&mut command);
            }
            expected.anticipate(key, &command);
            commands.push(command);
        }
        commands
    }
}
