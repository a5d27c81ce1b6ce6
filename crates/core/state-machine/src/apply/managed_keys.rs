//! AWS managed keys: one per account and service, usable only through that service. They cannot be
//! changed, and they rotate every year.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_types::{
    AccountId, AliasName, KeyId, KeyManager, KeySpec, KeyState, KeyUsage, Origin, UnixMillis,
};

use super::{OpResult, parse_key_id, rotation};
use crate::model::{Alias, Key, Material, MaterialState, Pairs, Policy};
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, Reason};
use crate::records::read_material;
use crate::transition::Transition;

const ROTATION_PERIOD_DAYS: u32 = 365;

pub(super) fn create(next: &mut Transition<'_>, op: &proto::CreateManagedKey) -> OpResult {
    let key = Key::aws_managed(op).ok_or(Reason::Malformed)?;
    let name = managed_key_alias(&op.service).ok_or(Reason::Malformed)?;
    let material = op.material.clone().and_then(read_material);
    let material = material.filter(Material::is_present).ok_or(Reason::Malformed)?;
    if next.view.account(key.account).is_none() {
        return Err(Reason::AccountNotFound.into());
    }
    if let Some(first) = next.view.alias(key.account, &name) {
        return Ok(key_created_outcome(first.target));
    }
    if next.view.key(&key.id).is_some() {
        return Err(Reason::KeyExists.into());
    }
    let (id, account, now) = (key.id, key.account, next.view.clock);
    let (origin, state) = (key.origin, MaterialState::Current);
    let material = Material { created: now, origin, state, rotation: None, ..material };
    let key = Key {
        created: now,
        materials: Box::new([material]),
        current_material: Some(0),
        policy: next.intern_policy_text(&op.policy),
        rotation: Some(Box::new(rotation::schedule_from_now(next, ROTATION_PERIOD_DAYS))),
        ..key
    };
    next.put_key(key);
    next.put_alias(Alias { account, name, target: id, created: now, updated: now });
    Ok(key_created_outcome(id))
}

impl Key {
    /// Returns the AWS managed key that `op` would create, without key material or creation time,
    /// so that policies can be evaluated before the key exists. `None` if `op` is malformed.
    pub fn aws_managed(op: &proto::CreateManagedKey) -> Option<Self> {
        Some(Self {
            id: parse_key_id(op.key.as_ref()).ok().filter(|id| !id.is_multi_region())?,
            account: AccountId::from_number(op.account)?,
            manager: KeyManager::Aws,
            spec: KeySpec::SymmetricDefault,
            usage: KeyUsage::EncryptDecrypt,
            origin: Origin::AwsKms,
            state: KeyState::Enabled,
            description: op.description.as_str().into(),
            created: UnixMillis::default(),
            materials: Box::default(),
            current_material: None,
            policy: Arc::new(Policy::new(&op.policy, BTreeMap::new())),
            tags: Pairs::default(),
            deletion_at: None,
            pending_window_days: 0,
            backing_key: None,
            multi_region: None,
            rotation: None,
            rights_removed_at: 0,
            tags_changed_at: 0,
            transit: None,
        })
    }
}

/// Returns `alias/aws/<service>`, or `None` unless `service` matches `[a-z0-9-]+`.
fn managed_key_alias(service: &str) -> Option<AliasName> {
    let allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    let named = !service.is_empty() && service.bytes().all(allowed);
    named.then(|| format!("{}{service}", AliasName::RESERVED_PREFIX).parse().ok())?
}

fn key_created_outcome(id: KeyId) -> OutcomeResult {
    let key = proto::KeyRef { id: id.bytes().to_vec(), multi_region: id.is_multi_region() };
    OutcomeResult::KeyCreated(proto::KeyCreated { key: Some(key) })
}
