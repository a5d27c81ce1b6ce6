//! Commands that create, update and delete aliases.

use keystead_types::{AccountId, AliasName};

use super::{
    OpResult, Refusal, customer_key_unless_stale, done, parse_key_id, refuse_pending_deletion,
};
use crate::model::{Alias, Key};
use crate::proto::{self, Reason};
use crate::quotas::Quotas;
use crate::transition::Transition;

pub(super) fn create(
    next: &mut Transition<'_>,
    at: u64,
    quotas: Quotas,
    op: &proto::CreateAlias,
) -> OpResult {
    let (account, name) = parse_account_and_name(op.account, &op.name)?;
    let target = validate_new_target(next, at, quotas, account, op.target.as_ref())?;
    if next.view.alias(account, &name).is_some() {
        return Err(Reason::AliasExists.into());
    }
    let created = next.view.clock;
    let alias = Alias { account, name, target: target.id, created, updated: created };
    mark_rights_removed(next, target);
    next.put_alias(alias);
    Ok(done())
}

/// Returns the alias that a new key gets, if any.
pub(super) fn of_new_key(
    next: &Transition<'_>,
    op: &proto::CreateKey,
) -> Result<Option<Alias>, Refusal> {
    if op.alias.is_empty() {
        return Ok(None);
    }
    let (account, name) = parse_account_and_name(op.account, &op.alias)?;
    if next.view.alias(account, &name).is_some() {
        return Err(Reason::AliasExists.into());
    }
    let (target, created) = (parse_key_id(op.key.as_ref())?, next.view.clock);
    Ok(Some(Alias { account, name, target, created, updated: created }))
}

pub(super) fn update(
    next: &mut Transition<'_>,
    at: u64,
    quotas: Quotas,
    op: &proto::UpdateAlias,
) -> OpResult {
    let (account, name) = parse_account_and_name(op.account, &op.name)?;
    let alias = next.view.alias(account, &name).cloned().ok_or(Reason::AliasNotFound)?;
    let old = target_unless_stale(next, at, &alias)?;
    let target = if parse_key_id(op.target.as_ref())? == old.id {
        refuse_pending_deletion(&old)?;
        old.id
    } else {
        let new = validate_new_target(next, at, quotas, account, op.target.as_ref())?;
        if old.usage != new.usage || key_type(&old) != key_type(&new) {
            return Err(Reason::AliasTargetMismatch.into());
        }
        let id = new.id;
        mark_rights_removed(next, old);
        mark_rights_removed(next, new);
        id
    };
    let updated = next.view.clock;
    next.put_alias(Alias { target, updated, ..alias });
    Ok(done())
}

pub(super) fn delete(next: &mut Transition<'_>, at: u64, op: &proto::DeleteAlias) -> OpResult {
    let (account, name) = parse_account_and_name(op.account, &op.name)?;
    let alias = next.view.alias(account, &name).cloned().ok_or(Reason::AliasNotFound)?;
    let old = target_unless_stale(next, at, &alias)?;
    mark_rights_removed(next, old);
    next.remove_alias(account, &name);
    Ok(done())
}

/// Returns the key that an alias points to. Changing the alias needs a permission on that key, so
/// this returns `Stale` if a right on the key was removed after the command was authorised.
fn target_unless_stale(next: &Transition<'_>, at: u64, alias: &Alias) -> Result<Key, Refusal> {
    let id = alias.target;
    let reference = proto::KeyRef { id: id.bytes().to_vec(), multi_region: id.is_multi_region() };
    customer_key_unless_stale(next, at, Some(&reference))
}

/// Returns the new target of an alias: a key in the same account that is not pending deletion and
/// is below its alias quota.
fn validate_new_target(
    next: &Transition<'_>,
    at: u64,
    quotas: Quotas,
    account: AccountId,
    key: Option<&proto::KeyRef>,
) -> Result<Key, Refusal> {
    let key = customer_key_unless_stale(next, at, key)?;
    if key.account != account {
        return Err(Reason::KeyNotFound.into());
    }
    refuse_pending_deletion(&key)?;
    if next.view.aliases_of_key(key.id).count() >= quotas.aliases_per_key {
        return Err(Reason::AliasLimit.into());
    }
    Ok(key)
}

/// Makes earlier authorisations on `key` stale. Policies can match aliases, so any alias change may
/// remove a permission. This also stops requests authorised on an alias's old target.
fn mark_rights_removed(next: &mut Transition<'_>, key: Key) {
    next.put_key(Key { rights_removed_at: next.index(), ..key });
}

/// Returns the key type (symmetric, HMAC or asymmetric). An alias cannot move to another type.
fn key_type(key: &Key) -> u8 {
    use keystead_types::KeySpec as Spec;
    match key.spec {
        Spec::SymmetricDefault => 0,
        Spec::Hmac224 | Spec::Hmac256 | Spec::Hmac384 | Spec::Hmac512 => 1,
        _ => 2,
    }
}

fn parse_account_and_name(account: u64, name: &str) -> Result<(AccountId, AliasName), Reason> {
    let account = AccountId::from_number(account).ok_or(Reason::Malformed)?;
    let name: AliasName = name.parse().map_err(|_| Reason::Malformed)?;
    if name.is_reserved() { Err(Reason::AliasReserved) } else { Ok((account, name)) }
}
