//! Chooses the version of a key that a request uses. AWS's API knows only the current material.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use keystead_api::{Error, ErrorCode, messages};
use keystead_auth::transit_input::TransitInput;
use keystead_crypto::material::KeyMaterial;
use keystead_policy::{Action, action};
use keystead_state_machine::{Key, Material};
use keystead_types::{KeySpec, Origin};

use super::{Call, Event};

/// Allows the transit API to encrypt with an older version, which a rotation may have replaced
/// because it had leaked. The name matches no usual pattern, such as `kms:Encrypt*`.
pub(crate) const CHOOSE_ENCRYPTION_VERSION: Action = action!("kms:ChooseEncryptionVersion");

/// Says which minimum version applies.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    /// For new signatures and MACs.
    Produce,
    /// For those that exist.
    Check,
}

pub(super) fn material(
    call: &Call<'_>,
    key: &Key,
    purpose: Purpose,
) -> Result<Arc<KeyMaterial>, Error> {
    call.region.material_for_use(&call.view, key, usable(call, key, purpose)?)
}

pub(super) fn usable<'k>(
    call: &Call<'_>,
    key: &'k Key,
    purpose: Purpose,
) -> Result<&'k Material, Error> {
    let record = selected(call, key, purpose)?;
    check_minimums(key, record, purpose)?;
    Ok(record)
}

fn check_minimums(key: &Key, record: &Material, purpose: Purpose) -> Result<(), Error> {
    refuse_retired(key, record)?;
    if purpose == Purpose::Produce && key.is_too_old_to_encrypt(record) {
        return Err(below_minimum("min_encryption_version", key.min_encryption_version()));
    }
    Ok(())
}

fn selected<'k>(call: &Call<'_>, key: &'k Key, purpose: Purpose) -> Result<&'k Material, Error> {
    let input = call.request.transit_input.as_deref();
    let Some(TransitInput::Version { number, used, .. }) = input else {
        return key.current_material().ok_or_else(messages::internal);
    };
    let (latest, _) = key.latest_version().ok_or_else(messages::internal)?;
    // Such a key never gets versions, but its signatures may have the number that it had in Vault.
    let is_imported = key.origin == Origin::External && key.spec != KeySpec::SymmetricDefault;
    let has_no_versions = is_imported && key.vault_versions().next().is_none();
    let number = number.filter(|_| !(has_no_versions && purpose == Purpose::Check));
    let number = number.map_or(latest, |asked| usize::try_from(asked).unwrap_or(usize::MAX));
    used.store(number, Ordering::Relaxed);
    numbered(key, number)
}

/// Returns the version that the request names for a new ciphertext, if it names one.
pub(super) fn chosen_for_encryption<'k>(
    call: &Call<'_>,
    key: &'k Key,
) -> Result<Option<&'k Material>, Error> {
    let Some(number) = encryption_version(call) else { return Ok(None) };
    let record = numbered(key, number)?;
    check_minimums(key, record, Purpose::Produce)?;
    if record.vault_version.is_some() {
        let text = format!("The key_version {number} is from Vault, so it only decrypts.");
        return Err(Error::new(ErrorCode::ValidationException, text));
    }
    Ok(Some(record))
}

/// Whether the request asks for a ciphertext under an older version than the latest.
pub(crate) fn asks_for_older_encryption(call: &Call<'_>) -> bool {
    encryption_version(call).is_some_and(|number| {
        let latest = call.last_target_key().and_then(|key| key.latest_version());
        latest.is_some_and(|(latest, _)| number < latest)
    })
}

fn encryption_version(call: &Call<'_>) -> Option<usize> {
    match call.request.transit_input.as_deref()? {
        TransitInput::EncryptionVersion(number) => Some(*number as usize),
        _ => None,
    }
}

fn numbered(key: &Key, number: usize) -> Result<&Material, Error> {
    key.version(number).ok_or_else(|| {
        let latest = key.latest_version().map_or(0, |(latest, _)| latest);
        let text = format!("The key has no key_version {number}. Its latest version is {latest}.");
        Error::new(ErrorCode::ValidationException, text)
    })
}

pub(super) fn refuse_retired(key: &Key, material: &Material) -> Result<(), Error> {
    match material.vault_version {
        Some(version) if material.is_retired => {
            let text = format!("The version {version} from Vault is retired.");
            Err(Error::new(ErrorCode::ValidationException, text))
        }
        _ if key.has_retired(material) => {
            Err(below_minimum("min_decryption_version", key.min_decryption_version()))
        }
        _ => Ok(()),
    }
}

/// The first words are Vault's, because its clients look for them.
fn below_minimum(setting: &str, minimum: usize) -> Error {
    let text = format!(
        "ciphertext or signature version is disallowed by policy (too old): this key_version is below \
         the {setting} of the key, which the transit API has set to {minimum}"
    );
    Error::new(ErrorCode::KMSInvalidStateException, text)
}

/// Notes that the request has used another version than the one that it names.
pub(super) fn note_used(call: &Call<'_>, number: usize) {
    if let Some(TransitInput::Version { used, .. }) = call.request.transit_input.as_deref() {
        used.store(number, Ordering::Relaxed);
    }
}

/// Names the key material in the audit record, unless AWS's API uses a key that has no other.
pub(super) fn record(call: &Call<'_>, event: &mut Event) {
    let Ok(key) = call.key(0) else { return };
    let used = match call.request.transit_input.as_deref() {
        Some(TransitInput::Version { used, .. }) => key.version(used.load(Ordering::Relaxed)),
        Some(TransitInput::EncryptionVersion(number)) => key.version(*number as usize),
        _ => key.current_material().filter(|_| key.materials.len() > 1),
    };
    if let Some(used) = used {
        event.additional_data_mut().key_material_id = Some(used.id.to_string());
    }
}
