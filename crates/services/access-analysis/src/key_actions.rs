//! The actions that a key supports.

use std::sync::Arc;

use keystead_auth::resource::{RequestedName, ResolvedTarget, Resource, key_arn};
use keystead_kms::actions::{all_actions, key_action};
use keystead_policy::actions::Keys;
use keystead_policy::{Action, action};
use keystead_state_machine::{Key, View};
use keystead_types::{KeySpec, KeyUsage, Region};

/// Returns the resource of a request for a key that has no optional parameters.
pub fn key_resource(region: &Region, action: Action, key: &Arc<Key>) -> Resource<'static> {
    let defaults = key_action(action).map(|known| known.default_conditions.clone());
    Resource {
        action,
        condition_values: defaults.unwrap_or_default(),
        authorising_grant: None,
        requested_name: RequestedName::Arn(key_arn(region, key).into()),
        owner: Some(key.account),
        resolved_target: ResolvedTarget::Key(key.clone()),
        days_without_key_usage: None,
    }
}

/// Returns the actions with which a request for the key can succeed, in any protocol.
pub(crate) fn actions_of(view: &View, key: &Key) -> Vec<Action> {
    // Transit finds a key as `alias/MOUNT/NAME`. The settings of any node may name the mount.
    let is_in_mount =
        view.aliases_of_key(key.id).any(|alias| alias.as_str().matches('/').count() > 1);
    let mut actions = actions_with_any_alias(key);
    actions.retain(|action| is_in_mount || is_made_for(key, *action));
    actions
}

/// Like [`actions_of`], whatever aliases the key will have.
pub(crate) fn actions_with_any_alias(key: &Key) -> Vec<Action> {
    let is_for_transit = |action: Action| {
        matches!(action.declaration().keys, Keys::ForMacs) && key.backing_key.is_none()
    };
    all_actions().filter(|action| is_made_for(key, *action) || is_for_transit(*action)).collect()
}

/// Returns the cryptographic operations that the key is made for.
pub(crate) fn uses_of(key: &Key) -> Vec<Action> {
    all_actions().filter(|action| action.is_use() && is_made_for(key, *action)).collect()
}

/// Returns the action of a group that makes the best example.
pub(crate) fn typical(key: Option<&Key>, actions: &[Action]) -> Action {
    const DESCRIBE: Action = action!("kms:DescribeKey");
    let rank = |&action: &Action| {
        let is_unusual = matches!(action.declaration().keys, Keys::WithStoredKeys)
            || key.is_some_and(|key| !is_made_for(key, action));
        let needs_more = key_action(action).is_some_and(|known| known.other_resource.is_some());
        (is_unusual, !action.is_use(), action != DESCRIBE, needs_more)
    };
    actions.iter().copied().min_by_key(rank).unwrap_or(DESCRIBE)
}

pub(crate) fn can_have_stored_keys(key: &Key) -> bool {
    key.spec == KeySpec::SymmetricDefault && !key.id.is_multi_region()
}

pub(crate) fn is_made_for(key: &Key, action: Action) -> bool {
    let is_symmetric = key.spec == KeySpec::SymmetricDefault;
    match action.declaration().keys {
        Keys::Any => true,
        Keys::Symmetric => is_symmetric,
        Keys::Usage(usage) => key.usage == usage,
        Keys::ForMacs => key.usage == KeyUsage::GenerateVerifyMac,
        Keys::WithPublicKey => !is_symmetric && key.usage != KeyUsage::GenerateVerifyMac,
        Keys::WithStoredKeys => can_have_stored_keys(key),
        Keys::WithVaultVersions => key.can_take_vault_versions() || key.can_take_signing_versions(),
    }
}
