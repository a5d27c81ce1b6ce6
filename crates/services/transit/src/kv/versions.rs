//! How a version of a path is named, stored and described.

use std::sync::Arc;

use keystead_state_machine::View;
use keystead_state_machine::kv::KV_DETAILS_VERSION;
use keystead_state_machine::proto::{
    ChangeStoredKeys, KvDetails, NewStoredKey, StoredKeyProtocol, StoredKeyRecord,
};
use keystead_stored_keys::KV_VERSION_MARK;
use keystead_types::kv_limits::MAX_VERSIONS;
use keystead_types::{KeyId, UnixMillis};
use serde_json::{Value, json};

use crate::fault::Fault;

/// Policies and audit records have this version for a step that looks for the latest.
pub(super) const LATEST: u32 = 0;

pub(super) fn id_of(path: &str, version: u32) -> String {
    format!("{path}{KV_VERSION_MARK}{version}")
}

/// Also finds a version that is hidden, destroyed or erased.
pub(super) fn find<'v>(
    view: &'v View,
    key: KeyId,
    path: &str,
    version: u32,
) -> Option<&'v Arc<StoredKeyRecord>> {
    let stored = view.stored_keys();
    match version {
        LATEST => stored.latest_kv_version(key, path).map(|(_, record)| record),
        _ => stored.get(key, &id_of(path, version)).filter(|record| record.kv_version().is_some()),
    }
}

/// Whether the path has a version, and was not deleted with its metadata since its last write. A
/// version that a salvage has put beside the others does not count.
pub(super) fn exists(view: &View, key: KeyId, path: &str) -> bool {
    let mut versions = view.stored_keys().kv_versions(key, path);
    versions.any(|(_, record)| !record.is_of_deleted_kv_path() && !record.kv_details().is_sidelined)
}

/// Returns the number that `cas` must have. That is 0 unless the path exists.
pub(super) fn latest_number(view: &View, key: KeyId, path: &str) -> u32 {
    if !exists(view, key, path) {
        return 0;
    }
    view.stored_keys().latest_kv_version(key, path).map_or(0, |(number, _)| number)
}

pub(super) fn check_room(view: &View, key: KeyId, path: &str) -> Result<(), Fault> {
    match view.stored_keys().kv_versions(key, path).count() {
        MAX_VERSIONS.. => {
            Err(Fault::invalid(format!("a path has at most {MAX_VERSIONS} versions")))
        }
        _ => Ok(()),
    }
}

/// A member of release 0.5.0 would ignore the details of a version.
pub(super) fn require_details(view: &View) -> Result<(), Fault> {
    require_cluster_version(view, KV_DETAILS_VERSION)
}

pub(super) fn require_cluster_version(view: &View, needed: u32) -> Result<(), Fault> {
    if view.cluster_version() >= needed {
        return Ok(());
    }
    Err(Fault::invalid(format!("this needs cluster version {needed}: upgrade all members first")))
}

pub(super) fn addition(
    path: &str,
    version: u32,
    ciphertext: &[u8],
    details: KvDetails,
) -> ChangeStoredKeys {
    let new = NewStoredKey {
        id: id_of(path, version),
        protocol: StoredKeyProtocol::Kv.into(),
        ciphertext: ciphertext.to_vec(),
        names: vec![path.to_owned()],
        details: details.to_bytes(),
    };
    ChangeStoredKeys { added: vec![new], ..Default::default() }
}

pub(super) fn created(record: &StoredKeyRecord) -> UnixMillis {
    match record.kv_details().original_ms {
        0 => UnixMillis(record.created_ms),
        original => UnixMillis(original),
    }
}

/// Returns the entry of a version in the metadata of its path.
pub(super) fn summary(record: &StoredKeyRecord) -> Value {
    let deletion_time = match record.kv_details().hidden_ms {
        0 => String::new(),
        hidden => UnixMillis(hidden).to_string(),
    };
    json!({
        "created_time": created(record).to_string(),
        "deletion_time": deletion_time,
        "destroyed": record.is_destroyed(),
    })
}

/// Returns the metadata that accompanies the data of a version.
pub(super) fn describe(record: &StoredKeyRecord) -> Value {
    let mut described = summary(record);
    described["custom_metadata"] = Value::Null;
    described["version"] = record.kv_version().map_or(0, |(_, number)| number).into();
    described
}
