//! Reads the YAML seed file of local-kms, a third-party KMS emulator.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use super::seed::{KeySeed, Seed};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "PascalCase")]
struct LocalKmsSeedFile {
    /// The keys, nested by kind (such as `Symmetric`, then `Aes`). We ignore the kind, because the
    /// key material implies it.
    keys: BTreeMap<String, BTreeMap<String, Vec<Key>>>,
    aliases: Vec<Alias>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct Key {
    metadata: Metadata,
    #[serde(default)]
    backing_keys: Vec<String>,
    private_key_pem: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct Metadata {
    key_id: String,
    key_spec: Option<String>,
    key_usage: Option<String>,
    description: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct Alias {
    alias_name: String,
    target_key_id: String,
}

pub fn is_yaml(path: &Path) -> bool {
    path.extension()
        .is_some_and(|end| ["yaml", "yml"].iter().any(|it| end.eq_ignore_ascii_case(it)))
}

pub fn parse(text: &str) -> Result<Seed> {
    // The error omits the surrounding lines, because they contain key material.
    let file: LocalKmsSeedFile =
        serde_saphyr::from_str(text).map_err(|error| anyhow!("{}", error.without_snippet()))?;
    let mut aliases = BTreeMap::<_, Vec<_>>::new();
    for alias in file.aliases {
        aliases.entry(alias.target_key_id).or_default().push(alias.alias_name);
    }
    let mut seed = Seed::default();
    for key in file.keys.into_values().flat_map(BTreeMap::into_values).flatten() {
        let material =
            key_material(&key).with_context(|| format!("key {}", key.metadata.key_id))?;
        let Metadata { key_id: id, key_spec: spec, key_usage: usage, description } = key.metadata;
        let (aliases, description) =
            (aliases.remove(&id).unwrap_or_default(), description.unwrap_or_default());
        seed.keys.push(KeySeed { account: None, id, material, spec, usage, description, aliases });
    }
    if let Some((id, names)) = aliases.pop_first() {
        bail!("{} points to the key {id}, which is not in the file", names.join(", "));
    }
    Ok(seed)
}

/// Returns the key material. Uses only the last backing key: older keys could only decrypt old
/// ciphertexts of local-kms, whose format Keystead cannot read.
fn key_material(key: &Key) -> Result<String> {
    match (key.backing_keys.last(), &key.private_key_pem) {
        (Some(digits), None) => {
            Ok(STANDARD.encode(hex::decode(digits).context("a backing key is not hexadecimal")?))
        }
        (None, Some(pem)) => Ok(pem.clone()),
        _ => bail!("it needs either BackingKeys or PrivateKeyPem"),
    }
}
