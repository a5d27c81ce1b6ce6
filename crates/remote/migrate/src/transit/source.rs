//! Reads the keys of Vault or OpenBao. This file has the only calls to it, and they change nothing.
//! The route `backup` would: it notes each backup in the key.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{Method, Uri};
use keystead_aws_client::json_string_field;
use keystead_crypto::vault::VaultKey;
use keystead_crypto::vault_signing::SigningVersion;
use keystead_types::UnixMillis;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::vault_api::Api;
use crate::{vault_access, vault_list};

pub(super) const DAY_SECONDS: u64 = 86_400;
const SIGNING_TYPES: [&str; 7] =
    ["ecdsa-p256", "ecdsa-p384", "ecdsa-p521", "ed25519", "rsa-2048", "rsa-3072", "rsa-4096"];

/// The versions of a key, with their key material.
pub(super) enum Exported {
    /// Each has its time of creation.
    Symmetric(Vec<(u64, VaultKey)>),
    Signing(Vec<SigningVersion>),
}

pub(super) struct Source {
    api: Api,
    namespace: String,
}

pub(super) struct SourceKey {
    pub key_type: String,
    /// The versions that decrypt, with their times of creation in Unix seconds.
    pub versions: BTreeMap<u32, u64>,
    /// The reply of the route `keys`.
    pub settings: Value,
}

impl SourceKey {
    pub fn is(&self, flag: &str) -> bool {
        self.settings[flag] == true
    }

    pub fn version_range(&self) -> String {
        let mut numbers = self.versions.keys();
        match (numbers.next(), numbers.next_back()) {
            (Some(first), Some(last)) => format!("{first} to {last}"),
            (first, _) => first.map(u32::to_string).unwrap_or_default(),
        }
    }

    /// Returns a version that decrypts at the source, but that its reply does not describe.
    pub fn missing_version(&self) -> Option<u32> {
        let number = |name: &str| u32::try_from(self.settings[name].as_u64()?).ok();
        let first = number("min_decryption_version")?.max(1);
        (first..=number("latest_version")?).find(|version| !self.versions.contains_key(version))
    }

    pub fn rotation_seconds(&self) -> u64 {
        self.settings["auto_rotate_period"].as_u64().unwrap_or_default()
    }

    pub fn signs(&self) -> bool {
        SIGNING_TYPES.contains(&self.key_type.as_str())
    }

    fn export_path(&self, name: &str) -> String {
        format!("export/{}-key/{name}", if self.signs() { "signing" } else { "encryption" })
    }

    /// Returns the nearest period that Keystead allows, or 0 if the key will not rotate.
    pub fn usable_rotation_seconds(&self) -> u64 {
        match self.rotation_seconds() {
            seconds if seconds == 0 || self.signs() => 0,
            seconds => (seconds / DAY_SECONDS).clamp(1, 2560) * DAY_SECONDS,
        }
    }
}

impl Source {
    pub fn new(address: &Uri, mount: &str) -> Result<Self> {
        let (api, namespace) = vault_access::old_service(address, mount)?;
        Ok(Self { api, namespace })
    }

    /// Names a key among those of all services. The ids of existing copies depend on this text.
    pub fn original(&self, name: &str) -> String {
        [&self.api.address, self.namespace.trim_matches('/'), &self.api.mount, name].join(" ")
    }

    pub fn what_to_allow(&self) -> String {
        let mount = &self.api.mount;
        format!(
            "At the source, the token needs `list` on {mount}/keys, and `read` on {mount}/keys/NAME and \
             {mount}/export/encryption-key/NAME or signing-key/NAME.\nEach key must be exportable, which cannot be undone: \
             bao write {mount}/keys/NAME/config exportable=true"
        )
    }

    pub async fn names(&self) -> Result<Vec<String>> {
        let names = vault_list::read(&self.api, "keys").await?.names;
        // The source keeps its own key for imports in the folder `import/`.
        Ok(names.into_iter().filter(|name| !name.ends_with('/')).collect())
    }

    pub async fn key(&self, name: &str) -> Result<Option<SourceKey>> {
        let Some(settings) = self.api.read(&format!("keys/{name}")).await? else { return Ok(None) };
        let first = settings["min_decryption_version"].as_u64().unwrap_or_default();
        let versions = settings["keys"].as_object().into_iter().flatten();
        let versions = versions.filter_map(|(number, created)| {
            let number = number.parse().ok().filter(|number| u64::from(*number) >= first);
            let of_signing_key = || created["creation_time"].as_str()?.parse::<UnixMillis>().ok();
            number.zip(created.as_u64().or_else(|| of_signing_key().map(UnixMillis::seconds)))
        });
        let (key_type, versions) =
            (json_string_field(&settings, "type").to_owned(), versions.collect());
        Ok(Some(SourceKey { key_type, versions, settings }))
    }

    /// Returns false if the source says that the token lacks the permission. This exports nothing.
    pub async fn may_export(&self, name: &str, key: &SourceKey) -> bool {
        let path = format!("{}/{}", self.api.mount, key.export_path(name));
        let input = json!({ "paths": [path] }).to_string().into();
        let Ok(reply) = self.api.call(Method::POST, "sys/capabilities-self", input).await else {
            return true;
        };
        let allows = |capability: &Value| capability == "read" || capability == "root";
        reply[&path].as_array().is_none_or(|capabilities| capabilities.iter().any(allows))
    }

    /// Returns all versions that decrypt or verify.
    pub async fn export(&self, name: &str) -> Result<Exported> {
        // The key may have rotated since the plan.
        let key = self.key(name).await?.context("the key is gone")?;
        let exported = self.api.read(&key.export_path(name)).await?.context("the key is gone")?;
        let lacks = |number| format!("the source sent no key for version {number}");
        let bytes_of =
            |number: u32| decode(json_string_field(&exported["keys"], &number.to_string()));
        if key.signs() {
            let versions = key.versions.iter().map(|(&number, &created)| {
                let private_key = bytes_of(number);
                ensure!(!private_key.is_empty(), lacks(number));
                Ok(SigningVersion { created, number, private_key })
            });
            return versions.collect::<Result<_>>().map(Exported::Signing);
        }
        let versions = key.versions.iter().map(|(&number, &created)| {
            let version =
                VaultKey::new(&key.key_type, key.is("derived"), number, &bytes_of(number));
            Ok((created, version.with_context(|| lacks(number))?))
        });
        versions.collect::<Result<_>>().map(Exported::Symmetric)
    }
}

/// Reads base64, which may be in PEM. Returns nothing for other text: the error of a decoder would
/// quote a byte of the key.
fn decode(text: &str) -> Zeroizing<Vec<u8>> {
    let mut joined = Zeroizing::new(String::with_capacity(text.len()));
    joined.extend(text.lines().filter(|line| !line.starts_with("-----")));
    Zeroizing::new(STANDARD.decode(&*joined).unwrap_or_default())
}
