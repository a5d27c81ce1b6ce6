//! Vault's deletion of a path with its metadata. It destroys the versions, so it can be undone for 30 days.

use keystead_state_machine::View;
use keystead_state_machine::kv::KV_DELETION_VERSION;
use keystead_state_machine::proto::{
    ChangeStoredKeys, KvDetails, StoredKeyRecord, StoredKeyUpdate,
};
use keystead_stored_keys::{Scope, Step, action, update_of};
use keystead_types::KeyId;

use super::versions::{self, LATEST, id_of};
use crate::call::Output;
use crate::fault::Fault;

/// The audit record of a change names each version, and has room for so many.
const VERSIONS_PER_CHANGE: usize = 400;

/// The caller has passed the read barrier.
pub(super) async fn delete_path(scope: &Scope<'_>, path: &str) -> Result<Output, Fault> {
    let id = id_of(path, LATEST);
    let has_any = |kind| !remaining(&scope.own_view(), scope.key, path, kind).is_empty();
    let has_live = has_any(Kind::Live);
    if has_live {
        mark_all(scope, &id, path, Kind::Live).await?;
    }
    // The request is authorised and recorded even if the path is missing.
    if !has_live || has_any(Kind::Destroyed) {
        mark_all(scope, &id, path, Kind::Destroyed).await?;
    }
    Ok(Output::None)
}

/// The versions that a step of the deletion covers. They have audit records of their own, because the
/// way back from an intrusion must restore only those that were live.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Live,
    Destroyed,
}

async fn mark_all(scope: &Scope<'_>, id: &str, path: &str, kind: Kind) -> Result<(), Fault> {
    let event_name = if kind == Kind::Live { "DestroyKvVersions" } else { "DeleteKvMetadata" };
    let step = Step { event_name, action: action::DESTROY, id };
    while scope.change(step, &|view| plan(view, scope.key, path, kind)).await? {}
    Ok(())
}

/// Returns the versions that no earlier deletion has covered. The lowest come first, so a deletion
/// that stops halfway leaves the latest version.
fn remaining<'v>(view: &'v View, key: KeyId, path: &str, kind: Kind) -> Vec<&'v StoredKeyRecord> {
    let mut versions = Vec::from_iter(view.stored_keys().kv_versions(key, path));
    versions.retain(|(_, record)| {
        !record.is_of_deleted_kv_path() && record.is_destroyed() == (kind == Kind::Destroyed)
    });
    versions.sort_unstable_by_key(|(number, _)| *number);
    versions.into_iter().map(|(_, record)| &**record).collect()
}

/// Returns the next change, and whether further versions remain after it.
fn plan(
    view: &View,
    key: KeyId,
    path: &str,
    kind: Kind,
) -> Result<(ChangeStoredKeys, bool), Fault> {
    versions::require_cluster_version(view, KV_DELETION_VERSION)?;
    let records = remaining(view, key, path, kind);
    let updates = records.iter().take(VERSIONS_PER_CHANGE).map(|record| {
        let details = KvDetails { is_of_deleted_path: true, ..record.kv_details() }.to_bytes();
        StoredKeyUpdate { details, is_destroyed: true, ..update_of(record) }
    });
    let change = ChangeStoredKeys { updated: updates.collect(), ..Default::default() };
    Ok((change, records.len() > VERSIONS_PER_CHANGE))
}
