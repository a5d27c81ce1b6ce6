//! Vault's deletion of a path with its metadata. It destroys the versions, so it can be undone for 30 days.

use keystead_state_machine::View;
use keystead_state_machine::kv::KV_DELETION_VERSION;
use keystead_state_machine::proto::{ChangeStoredKeys, KvDetails, StoredKeyUpdate};
use keystead_stored_keys::{Scope, Step, action, update_of};
use keystead_types::KeyId;

use super::versions::{self, LATEST, id_of};
use crate::call::Output;
use crate::fault::Fault;

/// The audit record of a change names each version, and has room for so many.
const VERSIONS_PER_CHANGE: usize = 400;

/// The caller has passed the read barrier. A version that is written after that stays.
pub(super) async fn delete_path(scope: &Scope<'_>, path: &str) -> Result<Output, Fault> {
    let (live, destroyed) = remaining_numbers(&scope.own_view(), scope.key, path);
    // The way back from an intrusion restores only the versions in records of the first kind.
    let destructions = live.chunks(VERSIONS_PER_CHANGE).map(|some| ("DestroyKvVersions", some));
    let marks = destroyed.chunks(VERSIONS_PER_CHANGE).map(|some| ("DeleteKvMetadata", some));
    let mut changes = Vec::from_iter(destructions.chain(marks));
    if changes.is_empty() {
        // The request is authorised and recorded although the path is missing.
        changes.push(("DeleteKvMetadata", &[]));
    }
    let id = id_of(path, LATEST);
    for (event_name, numbers) in changes {
        let step = Step { event_name, action: action::DESTROY, id: &id };
        scope.change(step, &|view| plan(view, scope.key, path, numbers).map(|it| (it, ()))).await?;
    }
    Ok(Output::None)
}

/// Returns the live and the destroyed versions that no earlier deletion has covered. The lowest come
/// first, so a deletion that stops halfway leaves the latest version.
fn remaining_numbers(view: &View, key: KeyId, path: &str) -> (Vec<u32>, Vec<u32>) {
    let mut live = Vec::new();
    let mut destroyed = Vec::new();
    for (number, record) in view.stored_keys().kv_versions(key, path) {
        if !record.is_destroyed() {
            live.push(number);
        } else if !record.is_of_deleted_kv_path() {
            destroyed.push(number);
        }
    }
    live.sort_unstable();
    (live, destroyed)
}

fn plan(view: &View, key: KeyId, path: &str, numbers: &[u32]) -> Result<ChangeStoredKeys, Fault> {
    versions::require_cluster_version(view, KV_DELETION_VERSION)?;
    let records = numbers.iter().filter_map(|number| versions::find(view, key, path, *number));
    let updates = records.filter(|record| !record.is_of_deleted_kv_path()).map(|record| {
        let details = KvDetails { is_of_deleted_path: true, ..record.kv_details() }.to_bytes();
        StoredKeyUpdate { details, is_destroyed: true, ..update_of(record) }
    });
    Ok(ChangeStoredKeys { updated: updates.collect(), ..Default::default() })
}
