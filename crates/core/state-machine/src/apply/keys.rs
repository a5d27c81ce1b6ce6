//! Commands that create, enable, disable and delete keys, and that change their descriptions.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_types::{
    AccountId, KeyArn, KeyManager, KeySpec, KeyState, KeyUsage, Origin, Region, UnixMillis,
};

use super::{
    OpResult, Refusal, aliases, customer_key_unless_stale, done, key_stores, parse_key_id,
    policies, regions, rotation,
};
use crate::apply::refuse_pending_deletion;
use crate::limits::TRANSIT_ROTATION_DAYS;
use crate::model::{Key, MultiRegion, Policy, RelatedKeysSecret};
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, Command, Reason};
use crate::quotas::Quotas;
use crate::records::{enum_from_code, read_material};
use crate::transition::Transition;
use crate::view::View;

pub(super) fn create(
    next: &mut Transition<'_>,
    command: &Command,
    quotas: Quotas,
    op: &proto::CreateKey,
) -> OpResult {
    let id = parse_key_id(op.key.as_ref())?;
    let account = AccountId::from_number(op.account).ok_or(Reason::Malformed)?;
    if next.view.account(account).is_none() {
        return Err(Reason::AccountNotFound.into());
    }
    if next.view.key(&id).is_some() {
        return Err(Reason::KeyExists.into());
    }
    if op.tags.len() > quotas.tags_per_key {
        return Err(Reason::TagLimit.into());
    }
    let of_service = next.view.account(account).is_some_and(|account| account.service.is_some());
    if !of_service && next.view.customer_key_count(account) >= quotas.keys_per_account {
        return Err(Reason::KeyLimit.into());
    }
    if let Some(stored) = &op.stored {
        key_stores::check_new_key(next, command.authorised_at, account, stored)?;
    }
    let region = next.view.region().cloned().ok_or(Reason::NotInitialised)?;
    // If the caller gave no policy, `op.policy` is the default policy and needs no validation.
    let given = match op.policy_given {
        true => Some(policies::parse_key_policy(next.view, &op.policy)?),
        false => None,
    };
    if let (Some(policy), Some(check)) = (&given, &op.lockout_check) {
        let arn = KeyArn { region: region.clone(), account, id };
        policies::refuse_lockout(next.view, command, check, &arn, policy)?;
    }
    let alias = aliases::of_new_key(next, op)?;
    let key = new_key(op, region, next.view.clock, || match given {
        Some(policy) => next.intern_policy(policy),
        None => next.intern_policy_text(&op.policy),
    })?;
    next.put_key(key);
    if let Some(alias) = alias {
        next.put_alias(alias);
    }
    Ok(OutcomeResult::KeyCreated(proto::KeyCreated { key: op.key.clone() }))
}

/// Returns the key that `op` creates if the state accepts it, but with an empty policy.
pub fn preview_key(view: &View, op: &proto::CreateKey) -> Option<Key> {
    let no_policy = || Arc::new(Policy::new("", BTreeMap::new()));
    new_key(op, view.region()?.clone(), view.clock, no_policy).ok()
}

/// Calls `policy` only if `op` is well formed.
fn new_key(
    op: &proto::CreateKey,
    region: Region,
    created: UnixMillis,
    policy: impl FnOnce() -> Arc<Policy>,
) -> Result<Key, Refusal> {
    let id = parse_key_id(op.key.as_ref())?;
    let account = AccountId::from_number(op.account).ok_or(Reason::Malformed)?;
    let material = match op.material.clone() {
        Some(record) => {
            let material = read_material(record).ok_or(Reason::Malformed)?;
            Some(crate::Material { created, rotation: None, ..material })
        }
        None => None,
    };
    let origin = enum_from_code(op.origin, Origin::from_code).ok_or(Reason::Malformed)?;
    let spec = enum_from_code(op.spec, KeySpec::from_code).ok_or(Reason::Malformed)?;
    let usage = enum_from_code(op.usage, KeyUsage::from_code).ok_or(Reason::Malformed)?;
    let family = RelatedKeysSecret::from_bytes(&op.family).ok_or(Reason::Malformed)?;
    let related = || Box::new(MultiRegion::new_primary(region, family));
    let can_rotate = spec == KeySpec::SymmetricDefault && origin == Origin::AwsKms;
    let rotation = match op.rotation_days {
        0 => None,
        days if can_rotate && TRANSIT_ROTATION_DAYS.contains(&days) => {
            Some(Box::new(rotation::schedule_from(created, days)))
        }
        _ => return Err(Reason::Malformed.into()),
    };
    let with_traits =
        |traits| Box::new(proto::TransitSettings { traits: Some(traits), ..Default::default() });
    Ok(Key {
        id,
        account,
        manager: KeyManager::Customer,
        spec,
        usage,
        origin,
        state: if material.is_some() { KeyState::Enabled } else { KeyState::PendingImport },
        description: op.description.as_str().into(),
        created,
        current_material: material.is_some().then_some(0),
        materials: material.into_iter().collect(),
        policy: policy(),
        tags: (&op.tags).into(),
        deletion_at: None,
        pending_window_days: 0,
        backing_key: op.stored.clone().map(Box::new),
        multi_region: id.is_multi_region().then(related),
        rotation,
        rights_removed_at: 0,
        tags_changed_at: 0,
        transit: op.traits.clone().map(with_traits),
    })
}

pub(super) fn enable(next: &mut Transition<'_>, at: u64, op: &proto::EnableKey) -> OpResult {
    set_state(next, at, op.key.as_ref(), KeyState::Enabled)
}

pub(super) fn disable(next: &mut Transition<'_>, at: u64, op: &proto::DisableKey) -> OpResult {
    set_state(next, at, op.key.as_ref(), KeyState::Disabled)
}

fn set_state(
    next: &mut Transition<'_>,
    at: u64,
    key: Option<&proto::KeyRef>,
    state: KeyState,
) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, key)?;
    refuse_pending_deletion(&key)?;
    match key.state {
        KeyState::PendingImport => return Err(Reason::KeyPendingImport.into()),
        KeyState::Creating => return Err(Reason::KeyCreating.into()),
        KeyState::Updating => return Err(Reason::KeyUpdating.into()),
        _ => {}
    }
    // CancelKeyDeletion leaves a key Disabled even if it lacks key material. Enabling such a key
    // makes it PendingImport.
    let lacks_material = state == KeyState::Enabled && !key.has_all_material();
    let state = if lacks_material { KeyState::PendingImport } else { state };
    if key.state != state {
        if state == KeyState::Disabled {
            key.rights_removed_at = next.index();
        }
        key.state = state;
        next.put_key(key);
    }
    Ok(done())
}

pub(super) fn update_description(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::UpdateKeyDescription,
) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    refuse_pending_deletion(&key)?;
    key.description = op.description.as_str().into();
    next.put_key(key);
    Ok(done())
}

pub(super) fn schedule_deletion(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::ScheduleKeyDeletion,
) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    refuse_pending_deletion(&key)?;
    if key.state == KeyState::Updating {
        return Err(Reason::KeyUpdating.into());
    }
    if key.as_primary().is_some_and(|related| !related.replicas.is_empty()) {
        // The deletion window starts when the last replica is deleted.
        key.state = KeyState::PendingReplicaDeletion;
        key.pending_window_days = op.window_days;
        key.rights_removed_at = next.index();
        next.put_key(key);
        return Ok(done());
    }
    let deletion_at = next.view.clock.plus(u64::from(op.window_days) * UnixMillis::DAY_MS);
    key.state = KeyState::PendingDeletion;
    key.deletion_at = Some(deletion_at);
    key.rights_removed_at = next.index();
    next.put_key(key);
    Ok(OutcomeResult::DeletionScheduled(proto::DeletionScheduled { deletion_ms: deletion_at.0 }))
}

pub(super) fn cancel_deletion(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::CancelKeyDeletion,
) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    if !matches!(key.state, KeyState::PendingDeletion | KeyState::PendingReplicaDeletion) {
        return Err(Reason::KeyNotPendingDeletion.into());
    }
    if next.view.is_deletion_due(&key) {
        // The deletion window has ended, so the key counts as deleted although it is still stored.
        return Err(Reason::KeyNotFound.into());
    }
    key.state = KeyState::Disabled;
    (key.deletion_at, key.pending_window_days) = (None, 0);
    next.put_key(key);
    Ok(done())
}

pub(super) fn delete_due(next: &mut Transition<'_>, op: &proto::DeleteDueKeys) -> OpResult {
    // Parse all ids before the first deletion: a rejected command must change nothing.
    let ids = op.keys.iter().map(|key| parse_key_id(Some(key))).collect::<Result<Vec<_>, _>>()?;
    for id in ids {
        if let Some(key) = next.key(&id).filter(|key| next.view.is_deletion_due(key)) {
            next.remove_key(&key);
            regions::notify_replica_deleted(next, &key);
        }
    }
    Ok(done())
}
