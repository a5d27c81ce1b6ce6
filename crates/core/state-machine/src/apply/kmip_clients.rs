//! The commands that enrol and remove the certificates of KMIP clients.

use keystead_types::{AccountId, RoleId};

use super::{OpResult, Refusal, customer_key_unless_stale, done};
use crate::limits::KMIP_CLIENTS_PER_ACCOUNT;
use crate::model::Role;
use crate::proto::{self, KmipClientRecord, Reason};
use crate::transition::Transition;

pub(super) fn add(next: &mut Transition<'_>, at: u64, op: &proto::AddKmipClient) -> OpResult {
    let client = op.client.as_ref().ok_or(Reason::Malformed)?;
    let (account, fingerprint) = parse(client.account, &client.fingerprint)?;
    let key = customer_key_unless_stale(next, at, client.key.as_ref())?;
    let role = role_of(next, client).ok_or(Reason::RoleNotFound)?;
    if role.rights_removed_at > at {
        return Err(Refusal::Stale);
    }
    if role.account != account || key.account != account {
        return Err(Reason::Malformed.into());
    }
    if key.id.is_multi_region() {
        return Err(Reason::StoredKeyMultiRegion.into());
    }
    if next.view.kmip_client(account, fingerprint).is_some() {
        return Err(Reason::KmipClientExists.into());
    }
    if next.view.kmip_clients_of(account).count() >= KMIP_CLIENTS_PER_ACCOUNT {
        return Err(Reason::KmipClientLimit.into());
    }
    let created_ms = next.view.clock.0;
    next.add_kmip_client(fingerprint, KmipClientRecord { created_ms, ..client.clone() });
    Ok(done())
}

/// The change of the role makes the commands stale that the certificate has authorised.
pub(super) fn remove(next: &mut Transition<'_>, op: &proto::RemoveKmipClient) -> OpResult {
    let (account, fingerprint) = parse(op.account, &op.fingerprint)?;
    let client = next.view.kmip_client(account, fingerprint).ok_or(Reason::KmipClientNotFound)?;
    if let Some(role) = role_of(next, client) {
        next.put_role(Role { rights_removed_at: next.index(), ..role });
    }
    next.remove_kmip_client(op.account, fingerprint);
    next.remember_removed_kmip_clients(op.account, &[fingerprint]);
    Ok(done())
}

fn parse(account: u64, fingerprint: &[u8]) -> Result<(AccountId, [u8; 32]), Reason> {
    AccountId::from_number(account).zip(fingerprint.try_into().ok()).ok_or(Reason::Malformed)
}

fn role_of(next: &Transition<'_>, client: &KmipClientRecord) -> Option<Role> {
    let id: RoleId = client.role_id.parse().ok()?;
    next.view.role(&id).map(|role| Role::clone(role))
}
