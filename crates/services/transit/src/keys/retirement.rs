//! The routes that retire versions from Vault, and reinstate them.

use keystead_api::kms;
use keystead_auth::transit_input::TransitInput;
use keystead_kms::operations::vault_retirement::{ReinstateVaultVersions, RetireVaultVersions};
use serde_json::Value;

use super::lookup::{arn_of, find, stored};
use super::public_keys::PublicKeys;
use super::reading::describe;
use crate::call::{Call, KeyName, Output};
use crate::fault::Fault;
use crate::parameters;

pub(crate) struct Retirement {
    is_retired: bool,
    versions: Vec<u32>,
}

impl Retirement {
    pub fn read(is_retired: bool, given: parameters::Retirement) -> Result<Self, Fault> {
        let versions: Option<Vec<u32>> = match given.versions.value()?.unwrap_or_default() {
            Value::Array(items) => items.iter().map(number).collect(),
            Value::String(text) => text.split(',').map(|item| item.trim().parse().ok()).collect(),
            single => number(&single).map(|version| vec![version]),
        };
        match versions {
            Some(versions) if !versions.is_empty() => Ok(Self { is_retired, versions }),
            _ => Err(Fault::invalid("versions must be a list of one or more version numbers")),
        }
    }

    pub async fn run(self, call: &Call<'_>, name: KeyName<'_>) -> Result<Output, Fault> {
        let key = find(call, &name).await?;
        let key_id = arn_of(call, &key);
        let versions = TransitInput::Versions(self.versions);
        if self.is_retired {
            call.services.mounts.earlier.check_wider_use("retiring versions")?;
            let input = kms::DisableKeyRequest { key_id };
            call.invoke_with::<RetireVaultVersions>(input, versions).await?;
        } else {
            let input = kms::EnableKeyRequest { key_id };
            call.invoke_with::<ReinstateVaultVersions>(input, versions).await?;
        }
        Ok(describe(&name, &*stored(call, &key.id.to_string())?, &PublicKeys::new()))
    }
}

fn number(value: &Value) -> Option<u32> {
    match value {
        Value::String(text) => text.parse().ok(),
        other => other.as_u64()?.try_into().ok(),
    }
}
