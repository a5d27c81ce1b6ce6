//! Builds `KeyMetadata` for CreateKey and DescribeKey. GetPublicKey uses some of the helpers too.

use keystead_api::{Wire, kms};
use keystead_crypto::spec;
use keystead_region::convert;
use keystead_state_machine::{Backend, Key, View};
use keystead_types::{KeyArn, KeyState, Origin, Region, UnixMillis};

pub(super) fn key_metadata(
    key: &Key,
    region: &Region,
    view: &View,
    wire: Wire,
) -> kms::KeyMetadata {
    let arn = KeyArn { region: region.clone(), account: key.account, id: key.id };
    let store = key.backing_key.as_ref().and_then(|stored| view.key_stores().get(&stored.store_id));
    let names = algorithm_names(key);
    kms::KeyMetadata {
        aws_account_id: Some(key.account.to_string()),
        key_id: Some(key.id.to_string()),
        arn: Some(arn.to_string()),
        creation_date: Some(convert::to_timestamp(key.created)),
        enabled: Some(key.state == KeyState::Enabled),
        description: Some(key.description.to_string()),
        key_usage: convert::enum_number(kms::KeyUsageType::from_text(key.usage.as_str())),
        key_state: convert::enum_number(kms::KeyState::from_text(key.state.as_str())),
        deletion_date: key.deletion_at.map(convert::to_timestamp),
        origin: convert::enum_number(kms::OriginType::from_text(key.origin.as_str())),
        key_manager: convert::enum_number(kms::KeyManagerType::from_text(key.manager.as_str())),
        customer_master_key_spec: customer_master_key_spec(key, wire),
        key_spec: convert::enum_number(kms::KeySpec::from_text(key.spec.as_str())),
        encryption_algorithms: enum_values(&names, kms::EncryptionAlgorithmSpec::from_text),
        signing_algorithms: enum_values(&names, kms::SigningAlgorithmSpec::from_text),
        mac_algorithms: enum_values(&names, kms::MacAlgorithmSpec::from_text),
        key_agreement_algorithms: enum_values(&names, kms::KeyAgreementAlgorithmSpec::from_text),
        encapsulation_algorithms: enum_values(&names, kms::EncapsulationAlgorithmSpec::from_text),
        multi_region: Some(key.id.is_multi_region()),
        current_key_material_id: current_material_id(key),
        expiration_model: convert::enum_number(expiration_model(key)),
        valid_to: earliest_expiry(key).map(convert::to_timestamp),
        multi_region_configuration: multi_region_configuration(key),
        pending_deletion_window_in_days: pending_window_days(key),
        custom_key_store_id: store.map(|store| store.id.clone()),
        cloud_hsm_cluster_id: store.and_then(|store| match &store.backend {
            Backend::Hsm(hsm) => Some(hsm.cluster_id.clone()),
            Backend::Proxy(_) => None,
        }),
        xks_key_configuration: key
            .xks_key_id()
            .map(|id| kms::XksKeyConfigurationType { id: Some(id.to_owned()) }),
    }
}

/// Lists the primary and the replicas of a multi-Region key.
fn multi_region_configuration(key: &Key) -> Option<kms::MultiRegionConfiguration> {
    let related_keys = key.multi_region.as_deref()?;
    let relative = |region: &Region| {
        let arn = KeyArn { region: region.clone(), account: key.account, id: key.id };
        kms::MultiRegionKey { arn: Some(arn.to_string()), region: Some(region.to_string()) }
    };
    let kind = match key.as_replica() {
        Some(_) => kms::MultiRegionKeyType::Replica,
        None => kms::MultiRegionKeyType::Primary,
    };
    Some(kms::MultiRegionConfiguration {
        multi_region_key_type: Some(kind.into()),
        primary_key: Some(relative(&related_keys.primary)),
        replica_keys: related_keys.replicas.iter().map(|one| relative(&one.region)).collect(),
    })
}

/// Returns the waiting period in days that starts when the last replica is deleted.
fn pending_window_days(key: &Key) -> Option<i32> {
    let waits = key.state == KeyState::PendingReplicaDeletion;
    waits.then(|| i32::try_from(key.pending_window_days).ok()).flatten()
}

/// Returns the key spec as the deprecated `CustomerMasterKeySpec`. The protos of gRPC's clients have
/// no number for the specs after SM2.
pub(super) fn customer_master_key_spec(key: &Key, wire: Wire) -> Option<i32> {
    let spec = kms::CustomerMasterKeySpec::from_text(key.spec.as_str());
    let is_known = |spec: &_| wire != Wire::Proto || *spec <= kms::CustomerMasterKeySpec::Sm2;
    convert::enum_number(spec.filter(is_known))
}

/// Returns the expiration model of an imported key; `None` while any key material is missing.
fn expiration_model(key: &Key) -> Option<kms::ExpirationModelType> {
    let imported = key.origin == Origin::External && key.has_all_material();
    imported.then(|| match earliest_expiry(key) {
        Some(_) => kms::ExpirationModelType::KeyMaterialExpires,
        None => kms::ExpirationModelType::KeyMaterialDoesNotExpire,
    })
}

/// Returns the earliest expiry among the key materials that ciphertexts may depend on. Returns
/// `None` while one of them is missing.
fn earliest_expiry(key: &Key) -> Option<UnixMillis> {
    let needed = key.materials.iter().filter(|material| material.is_permanent());
    needed.filter_map(|material| material.expires).min().filter(|_| key.has_all_material())
}

/// Returns the id of the current key material. Only keys that can rotate expose it.
fn current_material_id(key: &Key) -> Option<String> {
    let material = key.current_material().filter(|_| key.can_rotate())?;
    Some(material.id.to_string())
}

/// Returns the names of the algorithms for the key's spec and usage, in AWS's order.
pub(super) fn algorithm_names(key: &Key) -> Vec<&'static str> {
    spec::lookup(key.spec)
        .usage(key.usage)
        .map(spec::UsageAlgorithms::algorithm_names)
        .unwrap_or_default()
}

/// Converts algorithm names to the numbers of the API enum `E`. Skips names that `E` lacks.
pub(super) fn enum_values<E: Into<i32>>(names: &[&str], value: fn(&str) -> Option<E>) -> Vec<i32> {
    names.iter().filter_map(|name| value(name)).map(Into::into).collect()
}
