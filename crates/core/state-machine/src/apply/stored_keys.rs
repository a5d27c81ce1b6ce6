//! The commands that add, change and erase stored keys.

use std::collections::BTreeSet;

use keystead_types::{KeyId, UnixMillis};

use super::execution::refuse_unusable;
use super::{OpResult, Refusal, customer_key_unless_stale, done};
use crate::cluster_versions::{KV_DELETION_VERSION, KV_DETAILS_VERSION, SALVAGED_NAMES_VERSION};
use crate::limits::{
    DELETION_RECORD_RETENTION_MS, STORED_KEY_BYTES, STORED_KEY_ID_BYTES, STORED_KEY_WAITING_DAYS,
};
use crate::model::Key;
use crate::proto::{self, Reason, StoredKeyProtocol, StoredKeyRecord};
use crate::stored_keys::Amount;
use crate::transition::Transition;

/// This bounds the cost of one command.
const ERASED_PER_COMMAND: usize = 1000;

pub(super) fn change(next: &mut Transition<'_>, at: u64, op: &proto::ChangeStoredKeys) -> OpResult {
    let key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    let updated_ids = || op.updated.iter().map(|one| &one.id);
    let ids = BTreeSet::from_iter(op.added.iter().map(|one| &one.id).chain(updated_ids()));
    if ids.len() < op.added.len() + op.updated.len() {
        return Err(Reason::Malformed.into());
    }
    let added = op.added.iter().map(|new| new_record(next, &key, new));
    let added = added.collect::<Result<Vec<_>, _>>()?;
    let updated = op.updated.iter().map(|update| updated_record(next, &key, update));
    let updated = updated.collect::<Result<Vec<_>, _>>()?;
    for name in &op.free_names {
        let mut holders =
            next.view.stored_keys.named(key.id, name).take_while(|one| !one.is_destroyed());
        if holders.any(|holder| !ids.contains(&holder.id)) {
            return Err(Reason::StoredKeyNameTaken.into());
        }
    }
    check_room(next, &key, added.iter().chain(&updated))?;
    added.into_iter().for_each(|record| next.add_stored_key(key.id, record));
    updated.into_iter().for_each(|record| next.put_stored_key(key.id, record));
    Ok(done())
}

fn new_record(
    next: &Transition<'_>,
    key: &Key,
    new: &proto::NewStoredKey,
) -> Result<StoredKeyRecord, Refusal> {
    refuse_unusable(key)?;
    if key.id.is_multi_region() {
        return Err(Reason::StoredKeyMultiRegion.into());
    }
    let has_kv_details = has_kv_details(next, new.protocol());
    let is_only_number = new.ciphertext.is_empty();
    if (is_only_number && !has_kv_details) || !(1..=STORED_KEY_ID_BYTES).contains(&new.id.len()) {
        return Err(Reason::Malformed.into());
    }
    let old = next.view.stored_keys.get(key.id, &new.id);
    if old.is_some_and(|old| !(has_kv_details && old.is_erased() && old.kv_details().awaits_data)) {
        return Err(Reason::StoredKeyExists.into());
    }
    let (destroyed_ms, due_ms) = match is_only_number {
        true => (next.view.clock.0.max(1), next.view.clock.plus(DELETION_RECORD_RETENTION_MS).0),
        false => (0, 0),
    };
    Ok(StoredKeyRecord {
        key: Some(key.id.into()),
        account: key.account.number(),
        id: new.id.clone(),
        protocol: new.protocol,
        ciphertext: new.ciphertext.clone(),
        names: new.names.clone(),
        details: new.details.clone(),
        created_ms: next.view.clock.0,
        created_index: next.index(),
        revision: 1,
        destroyed_ms,
        due_ms,
        ..StoredKeyRecord::default()
    })
}

fn has_kv_details(next: &Transition<'_>, protocol: StoredKeyProtocol) -> bool {
    protocol == StoredKeyProtocol::Kv && next.view.cluster_version() >= KV_DETAILS_VERSION
}

fn updated_record(
    next: &Transition<'_>,
    key: &Key,
    update: &proto::StoredKeyUpdate,
) -> Result<StoredKeyRecord, Refusal> {
    let old = next.view.stored_keys.get(key.id, &update.id);
    // The deletion of a path in KV also marks the versions that are erased.
    let may_be_erased = |old: &StoredKeyRecord| {
        update.is_destroyed
            && old.protocol() == StoredKeyProtocol::Kv
            && next.view.cluster_version() >= KV_DELETION_VERSION
    };
    let old = old.filter(|old| old.revision == update.revision);
    let old = old.filter(|old| !old.is_erased() || may_be_erased(old));
    let old = old.ok_or(Refusal::Stale)?;
    let (destroyed_ms, due_ms) = match (update.is_destroyed, old.is_destroyed()) {
        (false, _) => (0, 0),
        (true, true) => (old.destroyed_ms, old.due_ms),
        (true, false) => waiting_period(next.view.clock),
    };
    Ok(StoredKeyRecord {
        names: update.names.clone(),
        details: update.details.clone(),
        revision: old.revision + 1,
        destroyed_ms,
        due_ms,
        ..StoredKeyRecord::clone(old)
    })
}

/// Only the growth of a change counts, so the stored keys of a full KMS key can still be destroyed.
fn check_room<'r>(
    next: &Transition<'_>,
    key: &Key,
    records: impl Iterator<Item = &'r StoredKeyRecord>,
) -> Result<(), Reason> {
    let (stored, mut more) = (&next.view.stored_keys, Amount::default());
    for record in records {
        if record.amount().bytes > STORED_KEY_BYTES {
            return Err(Reason::StoredKeyTooLarge);
        }
        let old = stored.get(key.id, &record.id).map(|old| old.amount());
        more = more.plus(record.amount().minus(old.unwrap_or_default()));
    }
    match more == Amount::default() || stored.has_room_for(key.id, key.account.number(), more) {
        true => Ok(()),
        false => Err(Reason::StoredKeyLimit),
    }
}

pub(super) fn erase_due(next: &mut Transition<'_>) -> OpResult {
    let due = next.view.stored_keys_due(next.view.clock).take(ERASED_PER_COMMAND);
    for record in Vec::from_iter(due.cloned()) {
        let Some(id) = record.key_id() else { continue };
        let has_kv_details = has_kv_details(next, record.protocol());
        let due_ms = next.view.clock.plus(DELETION_RECORD_RETENTION_MS).0;
        match next.key(&id) {
            // The record stays, so that no salvage takes the key for one that was lost.
            Some(key) if !record.is_erased() => {
                let erased = StoredKeyRecord {
                    ciphertext: Vec::new(),
                    details: if has_kv_details { record.details.clone() } else { Vec::new() },
                    revision: record.revision + 1,
                    due_ms,
                    ..StoredKeyRecord::clone(&record)
                };
                next.put_stored_key(id, erased);
                next.record_erased_stored_key(&key);
            }
            Some(_) if has_kv_details && next.view.stored_keys.ends_kv_path(id, &record) => {
                next.put_stored_key(
                    id,
                    StoredKeyRecord { due_ms, ..StoredKeyRecord::clone(&record) },
                );
            }
            _ => next.remove_stored_key(id, &record.id),
        }
    }
    Ok(done())
}

/// After a restore, people need time to find the destroyed keys that they want to keep.
pub(super) fn reprieve_until(next: &mut Transition<'_>, time: UnixMillis) {
    let due = next.view.stored_keys.due_by(time).filter(|record| !record.is_erased());
    for record in Vec::from_iter(due.cloned()) {
        let Some(key) = record.key_id() else { continue };
        let due_ms = next.view.postponed(UnixMillis(record.due_ms)).max(time).0;
        next.put_stored_key(key, StoredKeyRecord { due_ms, ..StoredKeyRecord::clone(&record) });
    }
}

/// Whether clients have changed the stored keys that a salvage concerns since it was planned.
pub(super) fn is_salvage_stale(next: &Transition<'_>, key: KeyId, op: &proto::SalvageKey) -> bool {
    let stored = &next.view.stored_keys;
    let has_changed = |update: &proto::StoredKeyUpdate| {
        stored.get(key, &update.id).is_none_or(|own| own.revision != update.revision)
    };
    next.view.cluster_version() >= SALVAGED_NAMES_VERSION
        && (op.stored_keys.iter().any(|theirs| stored.has_other_value(key, theirs))
            || op.renamed.iter().any(has_changed)
            || op.name_counts.iter().any(|seen| *seen != stored.name_count(key, &seen.name)))
}

/// Adds the stored keys of another history whose ids are free here. No limit holds them back. One that
/// was erased here arrives destroyed, so that it is erased again unless a user restores it.
pub(super) fn salvage(next: &mut Transition<'_>, key: &Key, op: &proto::SalvageKey) {
    for update in &op.renamed {
        if let Some(renamed) = next.view.stored_keys.renamed(key.id, update) {
            next.put_stored_key(key.id, renamed);
        }
    }
    for record in
        op.stored_keys.iter().filter(|one| one.key_id() == Some(key.id) && !one.is_erased())
    {
        let mut record = StoredKeyRecord { account: key.account.number(), ..record.clone() };
        match next.view.stored_keys.get(key.id, &record.id) {
            None => {}
            Some(own) if own.awaits_data_of(&record) => record.revision = own.revision + 1,
            Some(own) if own.is_erased() => {
                (record.destroyed_ms, record.due_ms) = waiting_period(next.view.clock);
                record.revision = own.revision + 1;
            }
            Some(_) => continue,
        }
        next.add_stored_key(key.id, record);
    }
}

/// Returns when a waiting period that begins now begins and ends.
fn waiting_period(now: UnixMillis) -> (u64, u64) {
    (now.0.max(1), now.plus(STORED_KEY_WAITING_DAYS * UnixMillis::DAY_MS).0)
}
