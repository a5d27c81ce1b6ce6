//! Commands for automatic and on-demand key rotation.

use keystead_types::{KeyState, Origin, UnixMillis};

use super::{OpResult, customer_key_unless_stale, done, parse_key_id, refuse_pending_deletion};
use crate::apply::execution::refuse_until_full_sync;
use crate::limits::{MAX_ON_DEMAND_ROTATIONS, TRANSIT_ROTATION_DAYS};
use crate::model::{Key, Material, MaterialRotation, MaterialState, RotationSchedule};
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, Reason};
use crate::records::read_material;
use crate::transition::Transition;

const PERIOD_DAYS_RANGE: std::ops::RangeInclusive<u32> = 90..=2560;
/// An on-demand rotation is rejected if an automatic one is due within this time.
const MIN_ROTATION_GAP_MS: u64 = 20 * 60 * 1000;

pub(super) fn enable(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::EnableKeyRotation,
) -> OpResult {
    let mut key = auto_rotatable_key(next, at, op.key.as_ref())?;
    let periods = if op.has_transit_limits { TRANSIT_ROTATION_DAYS } else { PERIOD_DAYS_RANGE };
    if !periods.contains(&op.period_days) {
        return Err(Reason::Malformed.into());
    }
    key.rotation = Some(Box::new(schedule_from_now(next, op.period_days)));
    next.put_key(key);
    Ok(done())
}

pub(super) fn disable(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::DisableKeyRotation,
) -> OpResult {
    let mut key = auto_rotatable_key(next, at, op.key.as_ref())?;
    if key.rotation.take().is_some() {
        next.put_key(key);
    }
    Ok(done())
}

/// Rotates a key on demand. The schedule of automatic rotations does not change.
pub(super) fn rotate(next: &mut Transition<'_>, at: u64, op: &proto::RotateKey) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    let clock = next.view.clock;
    if key.remove_expired_material(clock) {
        key.rights_removed_at = next.index();
    }
    check_state_allows_rotation(&key)?;
    refuse_until_full_sync(next, &key)?;
    if op.has_transit_limits && key.can_get_transit_versions() {
        add_version(&mut key, op.material.as_ref(), clock)?;
        next.put_key(key);
        return Ok(done());
    }
    if !key.can_rotate() {
        return Err(Reason::Malformed.into());
    }
    if key.has_propagating_material() {
        return Err(Reason::MaterialSpreading.into());
    }
    if !op.has_transit_limits {
        check_limits_of_aws(&key, clock)?;
    } else if key.own_materials().count() >= key.version_limit() {
        return Err(Reason::RotationLimit.into());
    }
    let rotation = MaterialRotation { at: clock, on_demand: true };
    match key.origin {
        Origin::External => rotate_to_imported_material(&mut key, rotation)?,
        _ => add_current_material(&mut key, op.material.as_ref(), rotation)?,
    }
    next.put_key(key);
    Ok(done())
}

fn check_limits_of_aws(key: &Key, now: UnixMillis) -> Result<(), Reason> {
    if key.on_demand_rotation_count() >= MAX_ON_DEMAND_ROTATIONS {
        return Err(Reason::RotationLimit);
    }
    if key.next_rotation_at().is_some_and(|due| due <= now.plus(MIN_ROTATION_GAP_MS)) {
        return Err(Reason::RotationNear);
    }
    Ok(())
}

/// Adds a version to a key for signatures or MACs. AWS's API keeps using the current material.
fn add_version(
    key: &mut Key,
    material: Option<&proto::MaterialRecord>,
    created: UnixMillis,
) -> Result<(), Reason> {
    let is_new = |new: &Material| key.materials.iter().all(|known| known.id != new.id);
    let material = material.cloned().and_then(read_material);
    let material = material.filter(|new| new.is_present() && new.vault_version.is_none());
    let material = material.filter(is_new).ok_or(Reason::Malformed)?;
    if key.materials.len() >= key.version_limit() {
        return Err(Reason::RotationLimit);
    }
    let state = MaterialState::NonCurrent;
    let added = Material { created, state, rotation: None, expires: None, ..material };
    key.materials = key.materials.iter().cloned().chain([added]).collect();
    Ok(())
}

/// Rotates the listed keys that still exist, are enabled and are due. Silently skips the others.
pub(super) fn rotate_due(next: &mut Transition<'_>, op: &proto::RotateDueKeys) -> OpResult {
    let clock = next.view.clock;
    let mut rotated: Vec<(_, Key)> = Vec::with_capacity(op.rotations.len());
    // Prepare all rotations before storing any: a rejected command must change nothing.
    for due in &op.rotations {
        let id = parse_key_id(due.key.as_ref())?;
        let is_due = |key: &Key| key.next_rotation_at().is_some_and(|due| due <= clock);
        let Some(key) = next.key(&id).filter(|key| is_due(key)) else { continue };
        if refuse_until_full_sync(next, &key).is_err() {
            continue;
        }
        if rotated.iter().any(|(_, other)| other.id == id) {
            continue;
        }
        let mut key = Key::clone(&key);
        let rotation = MaterialRotation { at: clock, on_demand: false };
        add_current_material(&mut key, due.material.as_ref(), rotation)?;
        let period_days = key.rotation.as_ref().map(|rotation| rotation.period_days);
        key.rotation = period_days.map(|days| Box::new(schedule_from_now(next, days)));
        rotated.push((due.key.clone(), key));
    }
    let mut keys = Vec::with_capacity(rotated.len());
    for (name, key) in rotated {
        next.put_key(key);
        keys.extend(name);
    }
    Ok(OutcomeResult::KeysRotated(proto::KeysRotated { keys }))
}

/// Returns the named key, if its automatic rotation can be configured.
fn auto_rotatable_key(
    next: &Transition<'_>,
    at: u64,
    key: Option<&proto::KeyRef>,
) -> Result<Key, super::Refusal> {
    let key = customer_key_unless_stale(next, at, key)?;
    check_state_allows_rotation(&key)?;
    refuse_until_full_sync(next, &key)?;
    if !key.can_rotate() || key.origin != Origin::AwsKms {
        return Err(Reason::Malformed.into());
    }
    Ok(key)
}

fn check_state_allows_rotation(key: &Key) -> Result<(), Reason> {
    refuse_pending_deletion(key)?;
    if key.as_replica().is_some() {
        return Err(Reason::KeyNotPrimary);
    }
    match key.state {
        KeyState::Disabled => Err(Reason::KeyDisabled),
        KeyState::PendingImport => Err(Reason::KeyPendingImport),
        // Rotation is shared by related keys, so it is frozen while a replica becomes the primary.
        KeyState::Updating if key.awaits_successor() => Err(Reason::KeyUpdating),
        _ => Ok(()),
    }
}

pub(super) fn schedule_from_now(next: &Transition<'_>, period_days: u32) -> RotationSchedule {
    schedule_from(next.view.clock, period_days)
}

pub(super) fn schedule_from(start: UnixMillis, period_days: u32) -> RotationSchedule {
    let period = u64::from(period_days) * UnixMillis::DAY_MS;
    RotationSchedule { period_days, next_at: start.plus(period) }
}

/// Adds key material and makes it current. Older material stays for decryption. If the key has
/// replicas, the new material is `Propagating` instead, until every replica has it.
fn add_current_material(
    key: &mut Key,
    material: Option<&proto::MaterialRecord>,
    rotation: MaterialRotation,
) -> Result<(), Reason> {
    let material = material.cloned().and_then(read_material).ok_or(Reason::Malformed)?;
    // Ciphertexts identify their key material by the first half of its id.
    let (prefix, _) = material.id.bytes().split_first_chunk().ok_or(Reason::Malformed)?;
    if !material.is_present() || key.material_by_prefix(prefix).is_some() {
        return Err(Reason::Malformed);
    }
    let spreads = key.as_primary().is_some_and(|related| !related.replicas.is_empty());
    let state = if spreads { MaterialState::Propagating } else { MaterialState::Current };
    let (created, origin) = (rotation.at, key.origin);
    let material = Material { created, origin, state, rotation: Some(rotation), ..material };
    if !spreads {
        demote_current_material(key);
        key.current_material = u32::try_from(key.materials.len()).ok();
    }
    let mut materials = std::mem::take(&mut key.materials).into_vec();
    materials.push(material);
    key.materials = materials.into();
    Ok(())
}

fn rotate_to_imported_material(key: &mut Key, rotation: MaterialRotation) -> Result<(), Reason> {
    let pending = key.materials.iter().position(|material| {
        material.state == MaterialState::PendingRotation && material.is_present()
    });
    let pending = pending.ok_or(Reason::NoPendingMaterial)?;
    demote_current_material(key);
    key.current_material = u32::try_from(pending).ok();
    let material = &mut key.materials[pending];
    material.state = MaterialState::Current;
    material.rotation = Some(rotation);
    Ok(())
}

fn demote_current_material(key: &mut Key) {
    for material in &mut key.materials {
        if material.state == MaterialState::Current {
            material.state = MaterialState::NonCurrent;
        }
    }
}
