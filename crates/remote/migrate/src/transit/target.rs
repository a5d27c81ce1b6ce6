//! Reads and creates transit keys in Keystead, and gives them their versions.

use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_aws_client::{Client, json_string_field};
use keystead_crypto::import::{WrappingAlgorithm, wrap};
use keystead_crypto::public_key::PublicKey;
use keystead_crypto::vault;
use keystead_crypto::vault_signing::{self, SigningVersion};
use keystead_types::{KeyArn, KeySpec};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::source::Exported;
use crate::vault_access;
use crate::vault_api::{Api, refusal_status};

/// Wrapped key material has at most 6,144 bytes.
const VERSIONS_PER_CALL: usize = 100;
const BYTES_PER_CALL: usize = 5600;
const OLD_NODE: &str =
    "a node before 0.5.0 cannot say which key gets the versions; upgrade the cluster";

pub(super) struct Target {
    api: Api,
}

pub(super) struct TargetKey {
    pub arn: KeyArn,
    /// The same members as the route `keys` has.
    pub settings: Value,
}

impl Target {
    /// Also checks that Keystead serves the mount to the caller.
    pub async fn connect(client: &Client, mount: &str) -> Result<Self> {
        let api = vault_access::keystead(client, mount).await?;
        let endpoint = &api.address;
        let listed = api.read("keys?list=true&limit=1").await;
        listed.map_err(|error| match refusal_status(&error) {
            Some(404) => error.context(format!(
                "{endpoint} does not serve the mount {mount}; declare it with `bao secrets enable -path={mount} transit`, or see transit.account and --to-transit"
            )),
            _ => error.context(format!("list the keys at {endpoint}")),
        })?;

        Ok(Self { api })
    }

    pub async fn key(&self, name: &str) -> Result<Option<TargetKey>> {
        match self.api.read(&format!("keys/{name}/migration")).await {
            Ok(Some(settings)) => Ok(Some(TargetKey { arn: key_arn(&settings)?, settings })),
            Ok(None) => Ok(None),
            Err(error) if refusal_status(&error) == Some(404) => {
                // A name that is too long has this status too, also on the route of all releases.
                self.api.read(&format!("keys/{name}")).await?;
                bail!(OLD_NODE)
            }
            Err(error) => Err(error),
        }
    }

    /// Fails if the name is taken. `traits` has the parameters that describe the key in Vault.
    pub async fn create(
        &self,
        name: &str,
        traits: &Value,
        (original, period): (&str, u64),
    ) -> Result<KeyArn> {
        let mut input = traits.clone();
        (input["original"], input["auto_rotate_period"]) = (original.into(), period.into());
        key_arn(&self.api.write(&format!("keys/{name}/migration/key"), &input).await?)
    }

    /// Fails if the name has moved to another key.
    pub async fn configure(
        &self,
        name: &str,
        key: &KeyArn,
        (setting, value): (&str, Value),
    ) -> Result<()> {
        let input = json!({ "key_arn": key.to_string(), setting: value });
        self.api.write(&format!("keys/{name}/config"), &input).await.map(drop)
    }

    /// Only the key `planned` can get the versions, even if the name moves during the import. They
    /// are wrapped for an import token, which no other key accepts.
    pub async fn import(
        &self,
        name: &str,
        planned: &KeyArn,
        (traits, versions): (&Value, Exported),
    ) -> Result<()> {
        let given =
            self.api.write(&format!("keys/{name}/migration/parameters"), &json!({})).await?;
        let actual = key_arn(&given)?;
        ensure!(
            actual == *planned,
            "the name has moved from the key {} to the key {}",
            planned.id,
            actual.id
        );
        let public_key = STANDARD.decode(json_string_field(&given, "public_key"))?;
        let public_key = PublicKey::parse(KeySpec::Rsa3072, &public_key)?;
        for bundle in bundles(versions)? {
            let wrapped = wrap(&public_key, WrappingAlgorithm::AesKeyWrapSha256, &bundle)?;
            let mut input = traits.clone();
            input["import_token"] = given["import_token"].clone();
            input["wrapped_versions"] = STANDARD.encode(wrapped).into();
            self.api.write(&format!("keys/{name}/migration/versions"), &input).await?;
        }
        Ok(())
    }
}

fn bundles(versions: Exported) -> Result<Vec<Zeroizing<Vec<u8>>>> {
    match versions {
        Exported::Symmetric(all) => {
            Ok(all.chunks(VERSIONS_PER_CALL).map(vault::encode_bundle).collect())
        }
        Exported::Signing(mut all) => {
            // AWS's API will use the newest version of the first call.
            all.reverse();
            let longest = all.iter().map(SigningVersion::encoded_len).max().unwrap_or(1);
            let some = all.chunks((BYTES_PER_CALL / longest).max(1));
            Ok(some.map(vault_signing::encode_bundle).collect::<Result<_, _>>()?)
        }
    }
}

fn key_arn(reply: &Value) -> Result<KeyArn> {
    Ok(reply["key_arn"].as_str().context(OLD_NODE)?.parse()?)
}
