//! Reads and lists keys.

use keystead_api::kms;
use keystead_kms::operations::list_aliases::ListAliases;
use keystead_state_machine::proto::TransitTraits;
use keystead_state_machine::{Key, Material};
use keystead_types::{KeySpec, KeyState, KeyUsage};
use serde_json::{Value, json};

use super::lookup::find_to_read;
use super::public_keys::{self, PublicKeys};
use crate::call::{Call, KeyName, Output};
use crate::fault::Fault;
use crate::key_types::type_of;
use crate::mounts::name_of;
use crate::parameters;

/// With the value `true`, this tag lets the transit API delete the key.
pub(super) const DELETION_TAG: &str = "transit:deletion_allowed";
pub(super) const DAY_SECONDS: u64 = 86_400;
/// The memory of one listed name, besides three copies of its text.
const LISTED_BYTES: usize = 96;

pub(super) fn may_be_deleted(key: &Key) -> bool {
    key.tags.iter().any(|tag| tag == (DELETION_TAG, "true"))
}

/// Fails for a caller of another account, whose CreateKey and ListAliases concern that account.
pub(super) async fn require_owner(call: &Call<'_>) -> Result<(), Fault> {
    let is_owner = call.identify().await?.principal.account() == call.services.mounts.account;
    let text =
        "permission denied: only the account of the mount can create, list and delete its keys";
    is_owner.then_some(()).ok_or_else(|| Fault::new(403, text))
}

pub(crate) async fn read(call: &Call<'_>, name: KeyName<'_>) -> Result<Output, Fault> {
    let key = find_to_read(call, &name).await?;
    Ok(describe(&name, &key, &public_keys::of(call, &name, &key).await?))
}

pub(super) fn describe(name: &KeyName<'_>, key: &Key, public_keys: &PublicKeys) -> Output {
    description(name, key, public_keys).into()
}

pub(super) fn description(name: &KeyName<'_>, key: &Key, public_keys: &PublicKeys) -> Value {
    let is_symmetric = key.spec == KeySpec::SymmetricDefault;
    // A key that release 0.4.0 has moved has no traits, but its versions tell this one.
    let traits = key.transit_traits().cloned().unwrap_or_else(|| TransitTraits {
        is_derived: key.materials.iter().any(|material| material.is_derived),
        ..TransitTraits::default()
    });
    let kind = Some(&*traits.key_type).filter(|kind| !kind.is_empty());
    let kind = kind.unwrap_or(type_of(key.spec.as_str()));
    let oldest = key.min_decryption_version();
    let version = |number: usize, material: &Material| match key.usage {
        KeyUsage::SignVerify => json!({
            "certificate_chain": "",
            "creation_time": material.created.to_string(),
            "name": kind.replace("ecdsa-p", "P-"),
            "public_key": public_keys.get(&number).map_or("", String::as_str),
        }),
        _ => material.created.seconds().into(),
    };
    let versions = key.versions_so_far().filter(|(number, _)| *number >= oldest);
    let versions = versions.map(|(number, it)| (number.to_string(), version(number, it)));
    let period = key.rotation.as_ref().map_or(0, |it| u64::from(it.period_days) * DAY_SECONDS);
    let (member, value) = match key.spec.as_str().strip_prefix("HMAC_").map(str::parse::<u32>) {
        Some(Ok(bits)) => ("key_size", Value::from(bits / 8)),
        _ => ("keys", versions.collect()),
    };
    let mut data = json!({
        "name": name.name,
        "type": kind,
        member: value,
        "latest_version": key.latest_version().map_or(0, |(number, _)| number),
        "auto_rotate_period": period,
        "deletion_allowed": may_be_deleted(key),
        "imported_key": key.origin.as_str() == "EXTERNAL",
        "supports_encryption": is_symmetric,
        "supports_decryption": is_symmetric,
        "supports_derivation": is_symmetric,
        "supports_signing": key.usage == KeyUsage::SignVerify,
        "soft_deleted": key.deletion_at.is_some(),
        "derived": traits.is_derived,
        "exportable": false,
        "allow_plaintext_backup": false,
        "min_available_version": 0,
        "min_decryption_version": oldest,
        "min_encryption_version": key.min_encryption_version(),
    });
    if traits.is_derived {
        data["kdf"] = "hkdf_sha256".into();
        data["convergent_encryption"] = traits.is_convergent.into();
    }
    if traits.is_convergent {
        data["gave_up_convergence"] = traits.gave_up_convergence.into();
    }
    let migrated = Vec::from_iter(key.materials.iter().filter_map(|it| it.vault_version));
    if !migrated.is_empty() {
        data["migrated_versions"] = json!(migrated);
    }
    let retired = key.vault_versions().filter(|(_, material)| material.is_retired);
    let retired = Vec::from_iter(retired.map(|(number, _)| number));
    if !retired.is_empty() {
        data["retired_versions"] = json!(retired);
    }
    if key.state != KeyState::Enabled {
        data["key_state"] = key.state.as_str().into();
    }
    data
}

/// The part of the list of keys that a request asks for.
pub(crate) struct Page {
    after: Option<String>,
    limit: Option<u32>,
}

impl Page {
    pub fn read(given: parameters::ListKeys) -> Result<Self, Fault> {
        let limit = given.limit.number()?.filter(|limit| *limit > 0);
        Ok(Self { after: given.after.text()?, limit })
    }
}

/// One call checks the permission, which covers all aliases of the account.
pub(crate) async fn require_listing(call: &Call<'_>) -> Result<(), Fault> {
    require_owner(call).await?;
    let input = kms::ListAliasesRequest { limit: Some(1), ..Default::default() };
    call.invoke::<ListAliases>(input).await?;
    Ok(())
}

pub(crate) async fn list(
    call: &Call<'_>,
    mount: &str,
    Page { after, limit }: Page,
) -> Result<Output, Fault> {
    require_listing(call).await?;
    let view = call.services.region.view();
    let aliases = view.aliases_of(call.services.mounts.account, None);
    let names = aliases.filter_map(|alias| name_of(mount, &alias.name));
    let names = names.filter(|name| Some(name) > after.as_ref());
    let names = Vec::from_iter(names.take(limit.map_or(usize::MAX, |limit| limit as usize)));
    (call.services.reserve)(names.iter().map(|name| LISTED_BYTES + 3 * name.len()).sum())?;
    if names.is_empty() { Err(Fault::new(404, "")) } else { Ok(json!({ "keys": names }).into()) }
}
