//! Commands for custom key stores.

use keystead_types::AccountId;

use super::{OpResult, Refusal, done};
use crate::key_stores::{Backend, KeyStore};
use crate::limits::KEY_STORES_PER_ACCOUNT;
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, Connection, KeyStoreRecord, Reason};
use crate::transition::Transition;

pub(super) fn create(next: &mut Transition<'_>, op: &proto::CreateKeyStore) -> OpResult {
    let proto::CreateKeyStore { id, account, settings } = op.clone();
    let stores = next.view.key_stores();
    if stores.get(&id).is_some() {
        return Err(Reason::UniqueIdExists.into());
    }
    let owner = AccountId::from_number(account).and_then(|id| next.view.account(id));
    let owner = owner.ok_or(Reason::AccountNotFound)?.id;
    if stores.all().filter(|store| store.account == owner).count() >= KEY_STORES_PER_ACCOUNT {
        return Err(Reason::KeyStoreLimit.into());
    }
    let created_ms = next.view.clock.0;
    put(next, KeyStoreRecord { id, account, created_ms, settings, ..Default::default() })?;
    Ok(OutcomeResult::KeyStoreCreated(proto::KeyStoreCreated { id: op.id.clone() }))
}

pub(super) fn update(next: &mut Transition<'_>, at: u64, op: &proto::UpdateKeyStore) -> OpResult {
    let record = key_store_unless_stale(next, at, &op.id)?.to_record();
    put(next, KeyStoreRecord { settings: op.settings.clone(), ..record })
}

pub(super) fn set_connection(next: &mut Transition<'_>, op: &proto::SetConnection) -> OpResult {
    let record = key_store_unless_stale(next, op.revision, &op.id)?.to_record();
    let (connection, error_code) = (op.connection, op.error_code.clone());
    put(next, KeyStoreRecord { connection, error_code, ..record })
}

pub(super) fn delete(next: &mut Transition<'_>, at: u64, op: &proto::DeleteKeyStore) -> OpResult {
    key_store_unless_stale(next, at, &op.id)?;
    if next.view.key_stores().any_key_name(&op.id).is_some() {
        return Err(Reason::KeyStoreHasKeys.into());
    }
    next.remove_key_store(&op.id);
    Ok(done())
}

/// Checks that `account` may create this key in its custom key store.
pub(super) fn check_new_key(
    next: &Transition<'_>,
    at: u64,
    account: AccountId,
    key: &proto::StoredKey,
) -> Result<(), Refusal> {
    let store = key_store_unless_stale(next, at, &key.store_id)?;
    if store.account != account || store.connection != Connection::Connected {
        return Err(Reason::Malformed.into());
    }
    match next.view.key_stores().keys.contains(&key.index_entry()) {
        true => Err(Reason::ExternalKeyInUse.into()),
        false => Ok(()),
    }
}

/// Returns the key store, or `Stale` if it was changed or deleted after log index `since`.
fn key_store_unless_stale<'v>(
    next: &'v Transition<'_>,
    since: u64,
    id: &str,
) -> Result<&'v KeyStore, Refusal> {
    let store = next.view.key_stores().get(id).filter(|store| store.revision <= since);
    Ok(store.ok_or(Refusal::Stale)?)
}

fn put(next: &mut Transition<'_>, record: KeyStoreRecord) -> OpResult {
    let record = KeyStoreRecord { revision: next.index(), ..record };
    let store = KeyStore::from_record(record).ok_or(Reason::Malformed)?;
    let others = next.view.key_stores().all().filter(|other| other.id != store.id);
    if let Some(reason) = others.filter_map(|other| conflict_reason(&store, other)).min() {
        return Err(reason.into());
    }
    next.put_key_store(store);
    Ok(done())
}

/// Returns why two key stores cannot coexist. As in AWS, only stores of one account conflict.
fn conflict_reason(one: &KeyStore, other: &KeyStore) -> Option<Reason> {
    if one.account != other.account {
        return None;
    }
    if one.name == other.name {
        return Some(Reason::KeyStoreNameInUse);
    }
    match (&one.backend, &other.backend) {
        (Backend::Hsm(one), Backend::Hsm(other)) => {
            (one.cluster_id == other.cluster_id).then_some(Reason::HsmInUse)
        }
        (Backend::Proxy(one), Backend::Proxy(other)) => {
            let same_endpoint = one.endpoint.eq_ignore_ascii_case(&other.endpoint);
            if same_endpoint && one.path == other.path {
                Some(Reason::ProxyUriInUse)
            } else if one.vpc_service != other.vpc_service {
                same_endpoint.then_some(Reason::ProxyEndpointInUse)
            } else {
                (!one.vpc_service.is_empty()).then_some(Reason::VpcServiceInUse)
            }
        }
        _ => None,
    }
}
