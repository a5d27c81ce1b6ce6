//! Commands for the access keys of users and account roots.

use keystead_types::{AccessKeyId, AccountId, UserId};

use super::{OpResult, done, entity, existing_account, parse};
use crate::apply::Refusal;
use crate::cluster_versions::SESSION_CUTOFF_VERSION;
use crate::limits::ACCESS_KEYS_PER_OWNER;
use crate::model::AccessKey;
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, Reason};
use crate::transition::Transition;

pub(crate) fn create(next: &mut Transition<'_>, at: u64, op: &proto::CreateAccessKey) -> OpResult {
    let id: AccessKeyId = parse(&op.access_key_id)?;
    let (account, user) = resolve_owner(next, at, op.account, &op.user)?;
    if next.view.access_key(&id).is_some() {
        return Err(Reason::AccessKeyExists.into());
    }
    if next.view.access_keys_of(account, user.as_ref()).count() >= ACCESS_KEYS_PER_OWNER {
        return Err(Reason::AccessKeyLimit.into());
    }
    let (created, version) = (next.view.clock, next.index());
    next.put_access_key(AccessKey {
        id,
        account,
        user,
        encrypted_secret: op.sealed_secret.clone(),
        created,
        active: true,
        rights_removed_at: 0,
        version,
    });
    let access_key_id = op.access_key_id.clone();
    Ok(OutcomeResult::AccessKeyCreated(proto::AccessKeyCreated { access_key_id }))
}

pub(crate) fn update(next: &mut Transition<'_>, at: u64, op: &proto::UpdateAccessKey) -> OpResult {
    let mut key = find_owned_key(next, at, op.account, &op.user, &op.access_key_id)?;
    if key.active != op.active {
        if !op.active {
            key.rights_removed_at = next.index();
            // Sessions record `version`, so a new one keeps them invalid if the key is reactivated.
            if next.view.cluster_version() >= SESSION_CUTOFF_VERSION {
                key.version = next.index();
            }
        }
        key.active = op.active;
        next.put_access_key(key);
    }
    Ok(done())
}

pub(crate) fn delete(next: &mut Transition<'_>, at: u64, op: &proto::DeleteAccessKey) -> OpResult {
    let key = find_owned_key(next, at, op.account, &op.user, &op.access_key_id)?;
    next.remove_access_key(&key);
    Ok(done())
}

/// Returns an access key of the named owner. Another owner's key counts as not found.
fn find_owned_key(
    next: &Transition<'_>,
    at: u64,
    account: u64,
    user: &str,
    id: &str,
) -> Result<AccessKey, Refusal> {
    let id: AccessKeyId = parse(id)?;
    let owner = resolve_owner(next, at, account, user)?;
    let key = next.view.access_key(&id).filter(|key| (key.account, key.user) == owner);
    Ok(key.map(|key| AccessKey::clone(key)).ok_or(Reason::AccessKeyNotFound)?)
}

fn resolve_owner(
    next: &Transition<'_>,
    at: u64,
    number: u64,
    user: &str,
) -> Result<(AccountId, Option<UserId>), Refusal> {
    if user.is_empty() {
        return Ok((existing_account(next, number)?, None));
    }
    let user = entity::user_unless_stale(next, at, number, user)?;
    Ok((user.account, Some(user.id)))
}
