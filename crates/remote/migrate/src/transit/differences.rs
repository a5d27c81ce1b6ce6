//! What will differ for the clients of a key, once it has moved.

use serde_json::{Value, json};

use super::source::{DAY_SECONDS, SourceKey};

const OF_ALL_KEYS: &str = "\
- The keys will not be exportable, and say so. Remove `exportable` and `allow_plaintext_backup` from Terraform.
- The keys for HMAC do not move, so the HMACs of the old service do not verify.
- Vault's policies, its tokens and the settings of the mount are not copied.";
const OF_ENCRYPTION_KEYS: &str = "\
- The old versions only decrypt. A new version encrypts, in Keystead's format, which the old service cannot read.
- New ciphertexts are about 123 characters longer. Widen the columns that store them before you rewrap.
- A context is always bound to a new ciphertext, also without `derived`. Rewrap with the context that the application sends.";
const OF_SIGNING_KEYS: &str = "\
- Signing keys keep their versions and their public keys. Signatures with SHA-1 or SHA-3 do not verify.";

/// Returns the text below the table of the plan.
pub(super) fn of_keys(keys: &[&SourceKey]) -> String {
    let mut parts = vec!["This will differ for the clients:"];
    parts.extend(keys.iter().any(|key| !key.signs()).then_some(OF_ENCRYPTION_KEYS));
    parts.extend(keys.iter().any(|key| key.signs()).then_some(OF_SIGNING_KEYS));
    parts.extend([OF_ALL_KEYS, "The source is only read."]);
    parts.join("\n")
}

/// Returns the parameters with which Keystead stores what Vault fixed when it created the key.
pub(super) fn traits(key: &SourceKey, gives_up_convergence: bool) -> Value {
    json!({
        "type": key.key_type,
        "derived": key.is("derived"),
        "convergent_encryption": key.is("convergent_encryption"),
        "give_up_convergence": gives_up_convergence,
    })
}

/// Whether an import would change these in the key here. Release 0.4.0 has stored none of them.
pub(super) fn lacks_traits(key: &SourceKey, here: &Value, gives_up_convergence: bool) -> bool {
    let is_convergent = key.is("convergent_encryption");
    here["type"] != key.key_type
        || (here["derived"] == true) != key.is("derived")
        || (here["convergent_encryption"] == true) != is_convergent
        || (is_convergent && (here["gave_up_convergence"] == true) != gives_up_convergence)
}

/// Returns the notes for a key that gets versions.
pub(super) fn of_key(key: &SourceKey, gives_up_convergence: bool) -> Vec<String> {
    let mut notes = Vec::new();
    if key.is("convergent_encryption") {
        notes.push(match gives_up_convergence {
            true => "new ciphertexts are not convergent",
            false => "it is convergent, so it will only decrypt; see --give-up-convergence",
        });
    }
    match key.key_type.as_str() {
        "aes128-gcm96" | "chacha20-poly1305" | "xchacha20-poly1305" => {
            notes.push("new ciphertexts use AES-256");
        }
        kind if kind.starts_with("rsa") => notes.push("it will not decrypt: re-encrypt its data under a symmetric key while the old service runs"),
        _ => {}
    }
    notes.into_iter().map(str::to_owned).collect()
}

pub(super) fn of_rotation(key: &SourceKey) -> Option<String> {
    match key.usable_rotation_seconds() {
        period if period == key.rotation_seconds() => None,
        0 => Some("it will rotate only on demand".to_owned()),
        DAY_SECONDS => Some("it will rotate once a day".to_owned()),
        period => Some(format!("it will rotate every {} days", period / DAY_SECONDS)),
    }
}

/// A repeated run leaves the settings of an existing key as they are.
pub(super) fn of_settings(key: &SourceKey, here: &Value) -> Vec<String> {
    let names = [
        "auto_rotate_period",
        "deletion_allowed",
        "min_decryption_version",
        "min_encryption_version",
    ];
    let differing = names.into_iter().filter(|name| key.settings[name] != here[name]);
    let known = differing.filter(|name| !key.settings[name].is_null());
    known
        .map(|name| format!("{name} is {} here, and {} there", here[name], key.settings[name]))
        .collect()
}

/// Returns what new versions from the source do to a key for encryption that exists here.
pub(super) fn of_addition(key: &SourceKey, here: &Value) -> Vec<String> {
    let migrated = here["migrated_versions"].as_array().into_iter().flatten();
    let last_here = migrated.filter_map(Value::as_u64).max().unwrap_or_default();
    let last_there = key.versions.keys().last().map_or(0, |number| u64::from(*number));
    let mut notes = Vec::new();
    if last_there > last_here && !key.signs() {
        let (first, shift) = (last_here + 1, last_there - last_here);
        notes.push(format!(
            "the versions from {first} on that the key has here get numbers that are {shift} higher"
        ));
        // A minimum stays with its key material, unless it is only the key's oldest version.
        let minimum =
            here["min_decryption_version"].as_u64().filter(|minimum| *minimum > last_here.max(1));
        notes.extend(minimum.map(|minimum| {
            format!("min_decryption_version becomes {}, so the added versions decrypt only once you lower it", minimum + shift)
        }));
    }
    if key.is("derived") && here["derived"] != true {
        notes.push("it becomes derived, so each encryption will need a context".to_owned());
    }
    notes
}

#[cfg(test)]
mod tests;
