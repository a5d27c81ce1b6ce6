//! The initial data of a development node: accounts, keys with fixed ids and material, and aliases.

use anyhow::{Context, Result, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::spec;
use keystead_region::accounts::NewAccount;
use keystead_types::{AccessKeyId, AccountId, AliasName, KeyId, KeySpec, KeyUsage, Origin};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Deserializer};

use super::predefined_key::PredefinedKey;

const DEFAULT_SECRET: &str = "test";

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Seed {
    #[serde(default, rename = "account")]
    pub accounts: Vec<AccountSeed>,
    #[serde(default, rename = "key")]
    pub keys: Vec<KeySeed>,
}

/// An account and the access key of its root user.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccountSeed {
    id: String,
    access_key_id: Option<String>,
    secret_access_key: Option<String>,
}

/// A key with a fixed id and material.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeySeed {
    pub account: Option<String>,
    pub id: String,
    /// Secrets in base64, oldest first, or a private key in PEM.
    #[serde(rename = "material", deserialize_with = "one_material")]
    pub materials: Vec<String>,
    #[serde(skip)]
    pub is_external: bool,
    #[serde(skip)]
    pub rotates: bool,
    pub spec: Option<String>,
    pub usage: Option<String>,
    #[serde(default)]
    pub description: String,
    #[serde(default)]
    pub aliases: Vec<String>,
}

fn one_material<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    String::deserialize(deserializer).map(|material| vec![material])
}

/// Parses an account given as `ID` or `ID:ACCESS_KEY:SECRET`.
pub fn parse_account(text: &str) -> Result<AccountSeed, String> {
    let mut parts = text.splitn(3, ':').map(str::to_owned);
    let seed = AccountSeed {
        id: parts.next().unwrap_or_default(),
        access_key_id: parts.next(),
        secret_access_key: parts.next(),
    };
    if seed.access_key_id.is_some() != seed.secret_access_key.is_some() {
        return Err("expected ID or ID:ACCESS_KEY:SECRET".into());
    }
    seed.parse_ids().map_err(|error| format!("{error:#}"))?;
    Ok(seed)
}

impl AccountSeed {
    fn parse_ids(&self) -> Result<(AccountId, AccessKeyId)> {
        // The account id is the default access key id, as in the AWS emulators.
        let access_key_id = self.access_key_id.as_ref().unwrap_or(&self.id);
        Ok((self.id.parse()?, access_key_id.parse()?))
    }

    pub fn to_new_account(&self) -> Result<NewAccount> {
        let (account, access_key_id) = self.parse_ids()?;
        let secret = self.secret_access_key.as_deref().unwrap_or(DEFAULT_SECRET);
        Ok(NewAccount { account, access_key_id, secret: secret.to_owned().into(), service: None })
    }
}

impl Seed {
    pub fn parse(text: &str) -> Result<Self> {
        toml::from_str(text).map_err(|error| {
            // Report only the line number. The full error quotes the line, which may hold key
            // material.
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let remark = keystead_files::text::remark_on_lookalike(text, before.len());
            anyhow!("line {}: {}{remark}", before.split('\n').count(), error.message())
        })
    }

    /// Returns the keys to create. Keys without an account belong to `owner`.
    pub fn to_keys(&self, owner: AccountId) -> Result<Vec<PredefinedKey>> {
        let new =
            |key: &KeySeed| key.to_new_key(owner).with_context(|| format!("seed key {}", key.id));
        self.keys.iter().map(new).collect()
    }
}

impl KeySeed {
    fn to_new_key(&self, owner: AccountId) -> Result<PredefinedKey> {
        let named: Option<KeySpec> = self.spec.as_deref().map(str::parse).transpose()?;
        let materials = self.materials.iter().map(|text| parse_material(text, named));
        let materials = materials.collect::<Result<Vec<_>>>()?;
        let spec =
            materials.first().map(KeyMaterial::spec).or(named).unwrap_or(KeySpec::SymmetricDefault);
        let usage = match &self.usage {
            Some(usage) => usage.parse()?,
            None if spec == KeySpec::SymmetricDefault => KeyUsage::EncryptDecrypt,
            None if spec::lookup(spec).has_public_key => KeyUsage::SignVerify,
            None => KeyUsage::GenerateVerifyMac,
        };
        let can_rotate = spec == KeySpec::SymmetricDefault && !self.is_external;
        ensure!(can_rotate || materials.len() <= 1, "this kind of key has only one key material");
        ensure!(
            spec::lookup(spec).usage(usage).is_some(),
            "{spec} keys cannot have the usage {usage}"
        );
        let aliases = self.aliases.iter().map(|name| name.parse::<AliasName>());
        Ok(PredefinedKey {
            account: self.account.as_deref().map_or(Ok(owner), str::parse)?,
            id: self.id.parse::<KeyId>().context("the id must be a UUID in lower case")?,
            spec,
            usage,
            origin: if self.is_external { Origin::External } else { Origin::AwsKms },
            materials,
            rotates: self.rotates && can_rotate,
            description: self.description.clone(),
            aliases: aliases.collect::<Result<_, _>>().context("write aliases as alias/NAME")?,
        })
    }
}

fn parse_material(text: &str, named: Option<KeySpec>) -> Result<KeyMaterial> {
    if text.contains("-----BEGIN") {
        let key = parse_private_key(text).context(
            "material is no unencrypted private key of a kind and size that KMS has; convert it \
            to PKCS#8 with `openssl pkey`",
        )?;
        ensure!(
            named.is_none_or(|spec| spec == key.spec()),
            "material has the spec {}",
            key.spec()
        );
        return Ok(key);
    }
    // The decoder's error would quote a character of the key.
    let bytes = STANDARD.decode(text.trim()).ok().context("material is not base64")?;
    let spec = named.unwrap_or(KeySpec::SymmetricDefault);
    ensure!(spec != KeySpec::SymmetricDefault || bytes.len() == 32, "material is not 32 bytes");
    KeyMaterial::from_fixture(spec, &bytes).with_context(|| format!("read material for {spec}"))
}

fn parse_private_key(pem: &str) -> Option<KeyMaterial> {
    let unindented: Vec<_> = pem.lines().map(str::trim).collect();
    let der = PrivateKeyDer::from_pem_slice(unindented.join("\n").as_bytes()).ok()?;
    let mut specs = KeySpec::ALL.iter().filter(|spec| spec::lookup(**spec).has_public_key);
    specs.find_map(|spec| KeyMaterial::from_fixture(*spec, der.secret_der()).ok())
}

#[cfg(test)]
mod tests;
