//! Decides what happens to each key of the transit engine.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use keystead_crypto::vault::VaultKey;
use keystead_state_machine::limits::{
    MAX_VAULT_VERSION, VAULT_VERSIONS_PER_KEY, VERSIONS_PER_KEY_PAIR,
};
use keystead_types::KeyArn;
use serde_json::Value;

use super::differences;
use super::source::{Source, SourceKey};
use super::target::{Target, TargetKey};
use crate::existing::{Candidate, ExistingKeys};
use crate::vault_api::{is_name, refusal_status};

pub(super) struct Step {
    pub name: String,
    /// `None` if the source does not describe the key.
    pub key: Option<SourceKey>,
    pub action: Action,
    pub notes: Vec<String>,
    /// The key that has the name here. No other existing key may get the versions.
    pub existing: Option<KeyArn>,
    /// Whether the key is new, or an earlier run has done nothing but create it.
    pub sets_settings: bool,
    pub gives_up_convergence: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Action {
    Copy,
    /// The key of this name here gets the versions that it lacks.
    Add,
    /// The key here has all versions.
    Keep,
    /// It is of a kind that cannot move, or it decrypts nothing.
    Skip,
    /// The source would not export the key.
    Unreadable,
    /// The name is taken, or Keystead could not decrypt the key's ciphertexts.
    Refused,
}

impl Action {
    pub fn name(self) -> &'static str {
        match self {
            Self::Copy => "copy",
            Self::Add => "add",
            Self::Keep => "keep",
            Self::Skip => "skip",
            Self::Unreadable => "unreadable",
            Self::Refused => "refused",
        }
    }
}

type Decision = (Action, Vec<String>);

fn because(action: Action, note: impl Into<String>) -> Decision {
    (action, vec![note.into()])
}

/// Plans for the keys that `selected` names, or for all if it is empty.
pub(super) async fn make(
    source: &Source,
    target: &Target,
    existing: &mut ExistingKeys,
    (selected, gives_up_convergence): (&[String], bool),
) -> Result<Vec<Step>> {
    let mut names = match selected {
        [] => source.names().await.context("list the keys of the old service")?,
        _ => selected.to_vec(),
    };
    names.sort();
    names.dedup();
    let mut steps = Vec::new();
    for name in names {
        ensure!(is_name(&name), "{name:?} is not the name of a transit key");
        let mut here = None;
        let (key, (action, notes)) = match source.key(&name).await {
            Ok(Some(key)) => {
                let decision =
                    decide((source, target), (&name, &key), gives_up_convergence, &mut here).await;
                (Some(key), decision.with_context(|| format!("read the key {name} in Keystead"))?)
            }
            Ok(None) => (None, because(Action::Unreadable, "the source has no such key")),
            Err(error) if is_refusal(&error) => {
                (None, because(Action::Unreadable, error.to_string()))
            }
            Err(error) => {
                return Err(error.context(format!("read the key {name} of the old service")));
            }
        };
        let signs = key.as_ref().is_some_and(SourceKey::signs);
        let action = match action {
            Action::Skip if !selected.is_empty() => Action::Refused,
            // Release 0.4.0 skipped all signing keys, and its runs must still succeed.
            Action::Unreadable | Action::Refused if signs && selected.is_empty() => Action::Skip,
            action => action,
        };
        let gives_up_convergence = gives_up_convergence || has_given_up(here.as_ref());
        let sets_settings = action == Action::Copy;
        let mut step =
            Step { name, key, action, notes, existing: None, sets_settings, gives_up_convergence };
        if let Some(here) = here.filter(|_| matches!(action, Action::Add | Action::Keep)) {
            use_existing(source, existing, here, &mut step).await?;
        }
        steps.push(step);
    }
    Ok(steps)
}

/// The versions of the key prove nothing: its creator can add false ones with the same numbers and times.
async fn use_existing(
    source: &Source,
    existing: &mut ExistingKeys,
    here: TargetKey,
    step: &mut Step,
) -> Result<()> {
    let original = source.original(&step.name);
    let would_change = step.action == Action::Add;
    let candidate = Candidate { arn: &here.arn, original: &original, would_change };
    let foreign = step.key.as_ref().and_then(|key| foreign_versions_note(key, &here.settings));
    if let Some(objection) = existing.objection(candidate).await? {
        step.action = Action::Refused;
        step.notes = vec![objection];
        step.notes.extend(foreign);
        return Ok(());
    }
    step.notes.extend(foreign);
    let is_untouched = here.settings["migrated_versions"].is_null();
    step.sets_settings = is_untouched && existing.is_own(&here.arn, &original).await?;
    if let Some(key) = step.key.as_ref().filter(|_| !step.sets_settings) {
        step.notes.extend(differences::of_settings(key, &here.settings));
    }
    step.existing = Some(here.arn);
    Ok(())
}

/// Whoever has added a version can forge ciphertexts, even without any right on the key.
fn foreign_versions_note(key: &SourceKey, here: &Value) -> Option<String> {
    let numbers = |name: &str| -> BTreeSet<u32> {
        serde_json::from_value(here[name].clone()).unwrap_or_default()
    };
    let decrypting = &numbers("migrated_versions") - &numbers("retired_versions");
    let oldest = here["min_decryption_version"].as_u64().unwrap_or_default();
    let foreign = decrypting.iter().filter(|number| !key.versions.contains_key(number));
    let foreign = foreign.filter(|number| u64::from(**number) >= oldest);
    let list = Vec::from_iter(foreign.map(u32::to_string)).join(", ");
    (!list.is_empty()).then(|| {
format!("the key here accepts versions that the source does not ({list}), and their holders can forge ciphertexts")
})
}

/// Whether the error concerns one key, and not the server.
fn is_refusal(error: &anyhow::Error) -> bool {
    matches!(refusal_status(error), Some(400 | 403 | 404))
}

/// A later run without the option does not stop the key from encrypting.
fn has_given_up(here: Option<&TargetKey>) -> bool {
    here.is_some_and(|here| here.settings["gave_up_convergence"] == true)
}

/// Sets `here` to the key that has the name in Keystead.
async fn decide(
    (source, target): (&Source, &Target),
    (name, key): (&str, &SourceKey),
    gives_up_convergence: bool,
    here: &mut Option<TargetKey>,
) -> Result<Decision> {
    if let Some(decision) = obstacle(key) {
        return Ok(decision);
    }
    let (mut action, mut notes) = match target.key(name).await {
        Ok(Some(found)) => compare(key, &here.insert(found).settings),
        Ok(None) => (Action::Copy, Vec::from_iter(differences::of_rotation(key))),
        Err(error) if is_refusal(&error) => because(Action::Refused, error.to_string()),
        Err(error) => return Err(error),
    };
    let gives_up = gives_up_convergence || has_given_up(here.as_ref());
    let lacks_traits = |here: &TargetKey| differences::lacks_traits(key, &here.settings, gives_up);
    if action == Action::Keep && here.as_ref().is_some_and(lacks_traits) {
        action = Action::Add;
        notes.push("the copy gets the settings type, derived and convergent_encryption".into());
    }
    if !matches!(action, Action::Copy | Action::Add) {
        return Ok((action, notes));
    }
    if !key.is("exportable") {
        return Ok(because(Action::Unreadable, "it is not exportable"));
    }
    if !source.may_export(name, key).await {
        return Ok(because(Action::Unreadable, "the token may not export it"));
    }
    notes.extend(here.iter().flat_map(|here| differences::of_addition(key, &here.settings)));
    notes.extend(differences::of_key(key, gives_up));
    Ok((action, notes))
}

fn obstacle(key: &SourceKey) -> Option<Decision> {
    let is_old = (key.is("derived") && key.settings["kdf"] != "hkdf_sha256")
        || key.settings["convergent_encryption_version"] == 1;
    let limit = if key.signs() { VERSIONS_PER_KEY_PAIR } else { VAULT_VERSIONS_PER_KEY };
    if !VaultKey::supports(&key.key_type) && !key.signs() {
        Some(because(
            Action::Skip,
            "only keys for symmetric encryption and for signatures can move",
        ))
    } else if key.signs() && key.is("derived") {
        Some(because(Action::Skip, "Keystead has no derived signing keys"))
    } else if let Some(number) = key.missing_version().filter(|_| !key.is("soft_deleted")) {
        Some(because(Action::Unreadable, format!("the source does not list its version {number}")))
    } else if key.is("soft_deleted") || key.versions.is_empty() {
        Some(because(Action::Skip, "it decrypts nothing at the source"))
    } else if is_old {
        Some(because(Action::Refused, "it has the derivation or the nonces of Vault 0.6.1"))
    } else if key.versions.keys().any(|number| *number > MAX_VAULT_VERSION) {
        Some(because(Action::Refused, format!("it has a version above {MAX_VAULT_VERSION}")))
    } else if key.versions.len() > limit {
        let note = format!(
            "it has more than {limit} versions; rewrap its data, and raise min_decryption_version"
        );
        Some(because(Action::Refused, note))
    } else {
        None
    }
}

/// Tells the versions of two keys with one name apart by their times of creation.
fn compare(key: &SourceKey, here: &Value) -> Decision {
    let is_same_kind = match key.signs() {
        true => here["type"] == key.key_type && here["imported_key"] == true,
        false => here["supports_encryption"] == true && here["imported_key"] != true,
    };
    if !is_same_kind {
        return because(Action::Refused, "a key of another kind has the name here");
    }
    let migrated = here["migrated_versions"].as_array().map_or(&[][..], Vec::as_slice);
    let known = key.versions.iter().filter(|(number, _)| migrated.contains(&Value::from(**number)));
    if known.clone().any(|(number, created)| here["keys"][number.to_string()] != *created) {
        return because(
            Action::Refused,
            "the key of this name here has the versions of another key",
        );
    }
    let shared = known.count();
    let has_own_versions = here["keys"].as_object().is_some_and(|all| all.len() > migrated.len());
    if key.signs() && has_own_versions && shared < key.versions.len() {
        return because(
            Action::Refused,
            "the key here has versions of its own, with the same numbers",
        );
    }
    let (action, mut notes) = match key.versions.len() - shared {
        0 => (Action::Keep, Vec::new()),
        _ if migrated.is_empty() => {
            because(Action::Add, "a key has the name here; it gets the old versions")
        }
        _ if shared == 0 => because(
            Action::Add,
            "the key here has none of these versions, so it may be the copy of another key",
        ),
        lacking => because(Action::Add, format!("the copy lacks {lacking} of them")),
    };
    if let Some(retired) = here["retired_versions"].as_array() {
        notes.push(format!("versions that stay retired here: {}", retired.len()));
    }
    notes.extend(here["key_state"].as_str().map(|state| format!("the key here is {state}")));
    (if here["soft_deleted"] == true { Action::Refused } else { action }, notes)
}

#[cfg(test)]
mod tests;
