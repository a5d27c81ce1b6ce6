//! Reads the YAML seed file of local-kms, a third-party KMS emulator. Like local-kms, it ignores
//! unknown members.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::seed::{KeySeed, Seed};

/// `Keys` is a list in the oldest and the newest layout. Between them it is [`KeysByKind`].
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct File<Keys> {
    keys: Option<Keys>,
    aliases: Option<Vec<Alias>>,
}

/// For example `Symmetric`, then `Aes`.
type KeysByKind = BTreeMap<String, Option<BTreeMap<String, Option<Vec<Key>>>>>;

/// The newest layout has `KeyId` here, and the key material under `Material`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Key {
    key_id: Option<String>,
    metadata: Metadata,
    next_key_rotation: Option<String>,
    backing_keys: Option<Vec<String>>,
    private_key_pem: Option<String>,
    material: Option<Box<Self>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Metadata {
    key_id: Option<String>,
    key_spec: Option<String>,
    key_usage: Option<String>,
    origin: Option<String>,
    description: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Alias {
    alias_name: String,
    target_key_id: String,
}

pub fn is_yaml(path: &Path) -> bool {
    path.extension()
        .is_some_and(|end| ["yaml", "yml"].iter().any(|it| end.eq_ignore_ascii_case(it)))
}

pub fn parse(text: &str) -> Result<Seed> {
    let outline: File<IgnoredAny> = deserialize(text)?;
    let mut aliases = BTreeMap::<_, Vec<_>>::new();
    for Alias { alias_name, target_key_id } in outline.aliases.unwrap_or_default() {
        // The target may be an ARN.
        let id = target_key_id.rsplit('/').next().unwrap_or_default().to_owned();
        aliases
            .entry(id)
            .or_default()
            .push(format!("alias/{}", alias_name.trim_start_matches("alias/")));
    }
    let mut seed = Seed::default();
    for key in read_keys(text)? {
        let id =
            key.key_id.clone().or(key.metadata.key_id.clone()).context("a key has no KeyId")?;
        let aliases = aliases.remove(&id).unwrap_or_default();
        seed.keys.push(key.into_seed(id.clone(), aliases).with_context(|| format!("key {id}"))?);
    }
    if let Some((id, names)) = aliases.pop_first() {
        bail!("{} points to the key {id}, which is not in the file", names.join(", "));
    }
    Ok(seed)
}

fn read_keys(text: &str) -> Result<Vec<Key>> {
    if deserialize::<File<Vec<IgnoredAny>>>(text).is_ok() {
        return Ok(deserialize::<File<_>>(text)?.keys.unwrap_or_default());
    }
    let groups = deserialize::<File<KeysByKind>>(text)?.keys.unwrap_or_default().into_values();
    let mut keys = Vec::new();
    for (kind, of_kind) in groups.flatten().flatten() {
        for mut key in of_kind.unwrap_or_default() {
            if kind == "Hmac" {
                key.metadata.key_spec.get_or_insert_with(|| "HMAC_256".into());
            }
            keys.push(key);
        }
    }
    Ok(keys)
}

fn deserialize<T: DeserializeOwned>(text: &str) -> Result<T> {
    // The error omits the surrounding lines, because they contain key material.
    serde_saphyr::from_str(text).map_err(|error| anyhow!("{}", error.without_snippet()))
}

impl Key {
    fn into_seed(self, id: String, aliases: Vec<String>) -> Result<KeySeed> {
        let materials = self.material.as_deref().unwrap_or(&self).materials()?;
        let Metadata { key_spec: spec, key_usage: usage, origin, description, .. } = self.metadata;
        let is_external = match origin.as_deref() {
            None | Some("AWS_KMS") => false,
            Some("EXTERNAL") => true,
            Some(_) => bail!("Origin must be AWS_KMS or EXTERNAL"),
        };
        ensure!(
            is_external || !materials.is_empty(),
            "it needs either BackingKeys or PrivateKeyPem"
        );
        let (rotates, description) =
            (self.next_key_rotation.is_some(), description.unwrap_or_default());
        Ok(KeySeed {
            account: None,
            id,
            materials,
            is_external,
            rotates,
            spec,
            usage,
            description,
            aliases,
        })
    }

    fn materials(&self) -> Result<Vec<String>> {
        let mut materials = Vec::from_iter(self.private_key_pem.clone());
        for digits in self.backing_keys.iter().flatten() {
            let material =
                STANDARD.encode(hex::decode(digits).context("a backing key is not hexadecimal")?);
            materials.retain(|earlier| *earlier != material);
            materials.push(material);
        }
        Ok(materials)
    }
}

#[cfg(test)]
mod tests;
