//! Commands that create and remove grants.

use std::sync::Arc;

use keystead_policy::NamedPrincipal;

use super::{OpResult, done, key_unless_stale, policies};
use crate::model::{Grant, GrantPrincipal};
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, Reason};
use crate::quotas::Quotas;
use crate::records::read_grant;
use crate::transition::Transition;

pub(super) fn create(
    next: &mut Transition<'_>,
    at: u64,
    quotas: Quotas,
    op: &proto::CreateGrant,
) -> OpResult {
    let grant = op.grant.clone().and_then(read_grant).ok_or(Reason::Malformed)?;
    let reference =
        proto::KeyRef { id: grant.key.bytes().to_vec(), multi_region: grant.key.is_multi_region() };
    let key = key_unless_stale(next, at, Some(&reference))?;
    crate::apply::refuse_pending_deletion(&key)?;
    let grantee = resolve_principal(next, grant.grantee)?;
    let retiring = match grant.retiring_principal {
        Some(retiring) => Some(resolve_principal(next, retiring)?),
        None => None,
    };
    let grant = Grant { grantee, retiring_principal: retiring, created: next.view.clock, ..grant };
    let id = match find_equivalent(next, &grant) {
        Some(id) => id,
        None if next.view.grant(&grant.id).is_some() => return Err(Reason::Malformed.into()),
        None if next.view.grant_count(grant.key) >= quotas.grants_per_key => {
            return Err(Reason::GrantLimit.into());
        }
        None => {
            let id = grant.id;
            next.put_grant(grant);
            id
        }
    };
    Ok(OutcomeResult::GrantCreated(proto::GrantCreated { grant_id: id.bytes().to_vec() }))
}

pub(super) fn remove(next: &mut Transition<'_>, at: u64, op: &proto::RemoveGrant) -> OpResult {
    let mut key = key_unless_stale(next, at, op.key.as_ref())?;
    let id = op.grant_id.as_slice().try_into().map_err(|_| Reason::Malformed)?;
    let grant = next.view.grant(&keystead_types::GrantId::new(id)).cloned();
    let grant = grant.filter(|grant| grant.key == key.id).ok_or(Reason::GrantNotFound)?;
    next.remove_grant(&grant);
    key.rights_removed_at = next.index();
    next.put_key(key);
    Ok(done())
}

/// Returns an existing grant with the same name and contents. Unnamed grants never match.
fn find_equivalent(next: &Transition<'_>, grant: &Grant) -> Option<keystead_types::GrantId> {
    if grant.name.is_empty() {
        return None;
    }
    next.view.equivalent_grant(grant).map(|other| other.id)
}

/// Binds a user or role to its current unique id. Rejects a principal that does not exist.
fn resolve_principal(
    next: &Transition<'_>,
    principal: Arc<GrantPrincipal>,
) -> Result<Arc<GrantPrincipal>, Reason> {
    let resolved = match policies::resolve_principal(next.view, &principal.resolved) {
        Some(Some((_, id))) => NamedPrincipal::UniqueId(id),
        Some(None) => return Ok(principal),
        None => return Err(Reason::GrantPrincipal),
    };
    Ok(Arc::new(GrantPrincipal { name: principal.name.clone(), resolved }))
}
