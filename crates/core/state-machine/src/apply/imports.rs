//! Commands that import key material, delete it, and remove it when it expires.

use keystead_types::{KeySpec, KeyState, MaterialId, Origin, UnixMillis};

use super::{
    OpResult, Refusal, customer_key_unless_stale, done, parse_key_id, refuse_pending_deletion,
};
use crate::model::{Key, Material, MaterialState};
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, ImportIntent, Reason};
use crate::records::enum_from_code;
use crate::transition::Transition;

pub(super) fn import(next: &mut Transition<'_>, at: u64, op: &proto::ImportMaterial) -> OpResult {
    let clock = next.view.clock;
    let mut key = external_key_unless_stale(next, at, op.key.as_ref())?;
    refuse_pending_deletion(&key)?;
    let material = parse_material(op, clock).ok_or(Reason::Malformed)?;
    if op.token_expires_ms <= clock.0 {
        return Err(Reason::ImportTokenExpired.into());
    }
    if material.expires.is_some_and(|expires| expires <= clock) {
        return Err(Reason::MaterialExpired.into());
    }
    let material_id = material.id.bytes().to_vec();
    let known = key.materials.iter().position(|one| one.id == material.id);
    let new = match op.intent() {
        ImportIntent::Unspecified => key.materials.is_empty(),
        ImportIntent::New => true,
        ImportIntent::Existing => false,
    };
    if new && key.awaits_successor() {
        // Another Region is taking over as the primary, and would not receive the new key material.
        return Err(Reason::KeyUpdating.into());
    }
    if new && key.as_replica().is_some() {
        // Only the primary can add key material. A replica can import only what the primary added.
        return Err(Reason::KeyNotPrimary.into());
    }
    match known {
        Some(place) if !new => reimport(&mut key.materials[place], material, op.description_given),
        None if new => add_material(&mut key, material)?,
        _ => return Err(Reason::MaterialMismatch.into()),
    }
    if key.state == KeyState::PendingImport && key.has_all_material() {
        key.state = KeyState::Enabled;
    }
    // A primary cannot rotate to this key material until its replicas have imported it too.
    next.update_material_propagation(&mut key);
    next.put_key(key);
    Ok(OutcomeResult::MaterialImported(proto::MaterialImported { material_id }))
}

pub(super) fn delete(next: &mut Transition<'_>, at: u64, op: &proto::DeleteMaterial) -> OpResult {
    let mut key = external_key_unless_stale(next, at, op.key.as_ref())?;
    let material = match op.material_id.as_slice() {
        [] => key.current_material(),
        id => {
            let id = MaterialId::new(id.try_into().map_err(|_| Reason::Malformed)?);
            let named = key.materials.iter().find(|material| material.id == id);
            Some(named.ok_or(Reason::MaterialNotFound)?)
        }
    };
    let Some((id, present)) = material.map(|material| (material.id, material.is_present())) else {
        // Nothing was ever imported.
        return Ok(OutcomeResult::MaterialDeleted(proto::MaterialDeleted::default()));
    };
    if present {
        key.remove_material(id);
        key.rights_removed_at = next.index();
        next.put_key(key);
    }
    let material_id = id.bytes().to_vec();
    Ok(OutcomeResult::MaterialDeleted(proto::MaterialDeleted { material_id }))
}

pub(super) fn expire(next: &mut Transition<'_>, op: &proto::ExpireMaterials) -> OpResult {
    // Parse all ids before the first change: a rejected command must change nothing.
    let ids = op.keys.iter().map(|key| parse_key_id(Some(key))).collect::<Result<Vec<_>, _>>()?;
    for id in ids {
        let Some(key) = next.key(&id) else { continue };
        let mut key = Key::clone(&key);
        if key.remove_expired_material(next.view.certain_clock()) {
            key.rights_removed_at = next.index();
            next.put_key(key);
        }
    }
    Ok(done())
}

/// Returns a copy of the key, with expired material removed. Rejects origins other than `EXTERNAL`.
fn external_key_unless_stale(
    next: &Transition<'_>,
    authorised_at: u64,
    key: Option<&proto::KeyRef>,
) -> Result<Key, Refusal> {
    let mut key = customer_key_unless_stale(next, authorised_at, key)?;
    // The versions of a signing key from Vault could not be imported again.
    let is_from_vault = key.transit.is_some() && key.vault_versions().next().is_some();
    if key.origin != Origin::External || is_from_vault {
        return Err(Reason::KeyNotImported.into());
    }
    if key.remove_expired_material(next.view.clock) {
        key.rights_removed_at = next.index();
    }
    Ok(key)
}

/// Parses the key material in the command, and gives it the state `PendingRotation`.
fn parse_material(op: &proto::ImportMaterial, created: UnixMillis) -> Option<Material> {
    let record = op.material.as_ref()?;
    let origin = enum_from_code(record.origin, Origin::from_code)?;
    if origin != Origin::External || record.wrapped.is_empty() {
        return None;
    }
    Some(Material {
        id: MaterialId::new(record.id.as_slice().try_into().ok()?),
        wrapped: record.wrapped.as_slice().into(),
        origin,
        state: MaterialState::PendingRotation,
        created,
        expires: record.expires_ms.map(UnixMillis),
        description: record.description.as_str().into(),
        rotation: None,
        vault_version: None,
        is_derived: false,
        is_retired: false,
    })
}

/// Restores previously imported key material, or updates its expiry or description.
fn reimport(known: &mut Material, again: Material, described: bool) {
    (known.wrapped, known.expires) = (again.wrapped, again.expires);
    if described {
        known.description = again.description;
    }
}

/// Adds key material. A key's first material becomes current; later material waits for a rotation.
fn add_material(key: &mut Key, material: Material) -> Result<(), Reason> {
    let mut materials = key.materials.to_vec();
    if materials.is_empty() {
        key.current_material = Some(0);
        materials.push(Material { state: MaterialState::Current, ..material });
    } else if key.spec != KeySpec::SymmetricDefault {
        return Err(Reason::MaterialMismatch);
    } else if materials.iter().any(|one| !one.is_permanent()) {
        return Err(Reason::MaterialPendingRotation);
    } else {
        materials.push(material);
    }
    key.materials = materials.into();
    Ok(())
}
