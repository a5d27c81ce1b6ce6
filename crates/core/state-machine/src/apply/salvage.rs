//! The operator's command that adds a key, key material or stored keys from another history of
//! the cluster.

use std::sync::Arc;

use keystead_types::{AliasName, KeyManager, KeyState};

use super::{OpResult, Refusal, done, stored_keys};
use crate::model::{Alias, Key, Material, MaterialState, MultiRegion, Policy};
use crate::proto::{self, Reason};
use crate::records::read_key;
use crate::salvage::{Obstacle, missing_materials};
use crate::transition::Transition;

pub(super) fn add_key(next: &mut Transition<'_>, op: &proto::SalvageKey) -> OpResult {
    let (record, policy) = op.key.clone().zip(op.policy.clone()).ok_or(Reason::Malformed)?;
    let policy = Arc::new(Policy::new(&policy.text, policy.principals));
    let theirs = read_key(record, policy).ok_or(Reason::Malformed)?;
    let aliases = op.aliases.iter().map(|name| name.parse().map_err(|_| Reason::Malformed));
    let aliases: Vec<AliasName> = aliases.collect::<Result<_, _>>()?;
    if next.view.erasures().last_deletion(&theirs.id).is_some_and(|it| it.index > op.compared_at) {
        return Err(Refusal::Stale);
    }
    if let Some(obstacle) = Obstacle::find(next.view, &theirs) {
        return Err(obstacle.reason().into());
    }
    let id = theirs.id;
    if stored_keys::is_salvage_stale(next, id, op) {
        return Err(Refusal::Stale);
    }
    match next.key(&id) {
        Some(ours) => add_materials(next, &ours, &theirs),
        None => add_whole_key(next, theirs, aliases)?,
    }
    if let Some(key) = next.key(&id) {
        stored_keys::salvage(next, &key, op);
    }
    Ok(done())
}

/// This history may have disabled the key before it lost it, so the key arrives disabled. Nobody can
/// disable or enable an AWS managed key.
fn add_whole_key(
    next: &mut Transition<'_>,
    mut key: Key,
    aliases: Vec<AliasName>,
) -> Result<(), Refusal> {
    let region = next.view.region().cloned().ok_or(Reason::NotInitialised)?;
    if key
        .backing_key
        .as_ref()
        .is_some_and(|it| next.view.key_stores().keys.contains(&it.index_entry()))
    {
        return Err(Reason::ExternalKeyInUse.into());
    }
    let (id, account, now) = (key.id, key.account, next.view.clock);
    key.remove_expired_material(now);
    let policy =
        next.intern_policy(Policy::new(&key.policy.text, key.policy.principal_ids.clone()));
    next.put_key(Key {
        state: if key.manager == KeyManager::Aws { KeyState::Enabled } else { KeyState::Disabled },
        policy,
        deletion_at: None,
        pending_window_days: 0,
        multi_region: key
            .multi_region
            .map(|it| Box::new(MultiRegion::new_primary(region, it.secret))),
        // The log indexes of the other history mean nothing here.
        rights_removed_at: next.index(),
        tags_changed_at: 0,
        ..key
    });
    for name in aliases {
        if next.view.alias(account, &name).is_none() {
            next.put_alias(Alias { account, name, target: id, created: now, updated: now });
        }
    }
    Ok(())
}

/// The current material stays current. A key that was waiting for material becomes disabled.
fn add_materials(next: &mut Transition<'_>, ours: &Key, theirs: &Key) {
    let current = ours.current_material().or(theirs.current_material()).map(|one| one.id);
    let mut materials = ours.materials.to_vec();
    if materials.is_empty() {
        // The key needs the entry of its current material, even if the bytes are gone.
        let erased =
            |one: &Material| Material { wrapped: Box::default(), expires: None, ..one.clone() };
        materials.extend(theirs.materials.iter().filter(|one| one.is_permanent()).map(erased));
    }
    let mut missing = missing_materials(Some(ours), theirs, next.view.clock).peekable();
    if missing.peek().is_none() {
        return;
    }
    for material in missing {
        if let Some(known) = materials.iter_mut().find(|known| known.id == material.id) {
            (known.wrapped, known.expires) = (material.wrapped.clone(), material.expires);
            continue;
        }
        let before = materials.iter().position(|one| one.created > material.created);
        let before = before.filter(|_| !ours.can_get_transit_versions());
        let added = Material { state: MaterialState::NonCurrent, ..material.clone() };
        materials.insert(before.unwrap_or(materials.len()), added);
    }
    let place = materials.iter().position(|one| Some(one.id) == current);
    let current_material = place.and_then(|place| u32::try_from(place).ok());
    let state = if ours.state == KeyState::PendingImport { KeyState::Disabled } else { ours.state };
    next.put_key(Key { materials: materials.into(), current_material, state, ..ours.clone() });
}
