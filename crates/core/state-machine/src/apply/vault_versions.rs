//! The commands that give a key the versions of a key in Vault, and retire them.

use keystead_types::{KeyState, Origin};

use super::{OpResult, customer_key_unless_stale, done, refuse_pending_deletion};
use crate::limits::VAULT_VERSIONS_PER_KEY;
use crate::model::{Material, MaterialState};
use crate::proto::{self, Reason};
use crate::records::read_material;
use crate::transition::Transition;

pub(super) fn add(next: &mut Transition<'_>, at: u64, op: &proto::AddVaultVersions) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    refuse_pending_deletion(&key)?;
    let signs = op.traits.is_some() && key.can_take_signing_versions();
    if !signs && !key.can_take_vault_versions() {
        return Err(Reason::Malformed.into());
    }
    let limit = if signs { key.version_limit() } else { VAULT_VERSIONS_PER_KEY };
    let mut current = key.current_material().map(|material| material.id);
    let (mut versions, own): (Vec<_>, Vec<_>) =
        key.materials.iter().cloned().partition(|material| material.vault_version.is_some());
    versions.sort_by_key(|material| material.vault_version);
    for record in &op.materials {
        let new = parse(record).ok_or(Reason::Malformed)?;
        match versions.binary_search_by_key(&new.vault_version, |known| known.vault_version) {
            Ok(place) if versions[place].id == new.id => {}
            Ok(_) => return Err(Reason::MaterialMismatch.into()),
            // The id of a private key does not depend on its version.
            Err(_) if signs && versions.iter().any(|known| known.id == new.id) => {
                return Err(Reason::MaterialMismatch.into());
            }
            Err(_) if versions.len() >= limit => {
                return Err(Reason::RotationLimit.into());
            }
            Err(place) => versions.insert(place, new),
        }
    }
    // A signing key has no material until now. AWS's API will use the newest of these versions.
    if let Some(newest) = versions.last_mut().filter(|_| signs && current.is_none()) {
        (newest.state, current) = (MaterialState::Current, Some(newest.id));
        if key.state == KeyState::PendingImport {
            key.state = KeyState::Enabled;
        }
    }
    if op.traits.is_some() {
        key.change_transit_settings(|settings| settings.traits.clone_from(&op.traits));
    }
    key.materials = versions.into_iter().chain(own).collect();
    let place = key.materials.iter().position(|material| Some(material.id) == current);
    key.current_material = place.and_then(|place| u32::try_from(place).ok());
    next.put_key(key);
    Ok(done())
}

pub(super) fn set_retired(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::SetMaterialsRetired,
) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    refuse_pending_deletion(&key)?;
    for id in &op.material_ids {
        let mut of_vault =
            key.materials.iter_mut().filter(|material| material.vault_version.is_some());
        let material = of_vault.find(|material| material.id.bytes()[..] == id[..]);
        material.ok_or(Reason::MaterialNotFound)?.is_retired = op.is_retired;
    }
    next.put_key(key);
    Ok(done())
}

fn parse(record: &proto::MaterialRecord) -> Option<Material> {
    let material = read_material(record.clone())?;
    let is_valid = material.vault_version.is_some()
        && material.origin == Origin::External
        && material.is_present();
    let state = MaterialState::NonCurrent;
    is_valid.then_some(Material {
        state,
        expires: None,
        rotation: None,
        is_retired: false,
        ..material
    })
}
