//! Reads stored keys as the versions of a path in a KV mount. See design decision 14.

use std::sync::Arc;

use keystead_types::KeyId;
use prost::Message;

pub use crate::cluster_versions::{KV_DELETION_VERSION, KV_DETAILS_VERSION};
use crate::proto::{KvDetails, StoredKeyProtocol, StoredKeyRecord};
use crate::stored_keys::StoredKeys;

/// The id of a version in a KV mount is its path, this, and its number.
pub const KV_VERSION_MARK: &str = "?version=";

impl KvDetails {
    pub fn to_bytes(self) -> Vec<u8> {
        self.encode_to_vec()
    }
}

impl StoredKeyRecord {
    /// Returns the path and the number, or `None` for a stored key of another protocol.
    pub fn kv_version(&self) -> Option<(&str, u32)> {
        let (path, number) = self.id.rsplit_once(KV_VERSION_MARK)?;
        (self.protocol() == StoredKeyProtocol::Kv).then_some((path, number.parse().ok()?))
    }

    /// Returns empty details for a stored key of another protocol.
    pub fn kv_details(&self) -> KvDetails {
        match self.protocol() {
            StoredKeyProtocol::Kv => KvDetails::decode(&self.details[..]).unwrap_or_default(),
            _ => KvDetails::default(),
        }
    }

    /// Returns whether `DELETE metadata/PATH` has destroyed this version, and it is still destroyed.
    pub fn is_of_deleted_kv_path(&self) -> bool {
        self.is_destroyed() && self.kv_details().is_of_deleted_path
    }

    /// Returns the details for the restored stored key. A later destruction deletes no path.
    pub fn details_when_restored(&self) -> Vec<u8> {
        let details = self.kv_details();
        if details.is_of_deleted_path {
            KvDetails { is_of_deleted_path: false, ..details }.to_bytes()
        } else {
            self.details.clone()
        }
    }

    /// Whether only the number of this version was imported, and `other` is the same version of the
    /// old server. No erased record has details before cluster version 13.
    pub(crate) fn awaits_data_of(&self, other: &Self) -> bool {
        let details = self.kv_details();
        self.is_erased()
            && details.awaits_data
            && details.original_ms == other.kv_details().original_ms
    }
}

impl StoredKeys {
    /// Returns the versions of a path with their numbers, also the destroyed and erased ones.
    pub fn kv_versions<'s>(
        &'s self,
        key: KeyId,
        path: &str,
    ) -> impl Iterator<Item = (u32, &'s Arc<StoredKeyRecord>)> + use<'s> {
        self.named(key, path).filter_map(|record| Some((record.kv_version()?.1, record)))
    }

    /// Returns the version that a read without a number means. It may be hidden or destroyed.
    pub fn latest_kv_version(
        &self,
        key: KeyId,
        path: &str,
    ) -> Option<(u32, &Arc<StoredKeyRecord>)> {
        self.kv_versions(key, path)
            .max_by_key(|(number, record)| (!record.kv_details().is_sidelined, *number))
    }

    /// Whether, without this record, an older version would be the latest or a number be used again.
    pub(crate) fn ends_kv_path(&self, key: KeyId, record: &StoredKeyRecord) -> bool {
        record.kv_version().is_some_and(|(path, own_number)| {
            self.kv_versions(key, path)
                .all(|(number, other)| number <= own_number || other.kv_details().is_sidelined)
        })
    }
}
