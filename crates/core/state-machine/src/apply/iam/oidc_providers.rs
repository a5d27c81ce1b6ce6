//! Commands for OIDC providers. A provider's issuer never changes. Its other settings are checked
//! only when a token is exchanged for a session. Deleting a provider ends its sessions.

use keystead_types::{Issuer, OidcProviderId};

use super::entity::{self, put_oidc_provider_and_mark_stale};
use super::{OpResult, done, existing_account, parse, tags};
use crate::limits::{CLIENT_IDS_PER_PROVIDER, OIDC_PROVIDERS_PER_ACCOUNT};
use crate::model::OidcProvider;
use crate::proto::{self, EntityKind, EntityRef, Reason};
use crate::transition::Transition;

pub(crate) fn create(next: &mut Transition<'_>, op: &proto::CreateOidcProvider) -> OpResult {
    let (id, issuer): (OidcProviderId, Issuer) = (parse(&op.provider_id)?, parse(&op.issuer)?);
    let account = existing_account(next, op.account)?;
    if next.view.oidc_provider_by_issuer(account, &issuer).is_some() {
        return Err(Reason::OidcProviderExists.into());
    }
    if next.view.oidc_provider(&id).is_some() {
        return Err(Reason::UniqueIdExists.into());
    }
    if next.view.iam.oidc_providers.count_in_account(account) >= OIDC_PROVIDERS_PER_ACCOUNT {
        return Err(Reason::OidcProviderLimit.into());
    }
    let mut client_ids = Vec::new();
    op.client_ids.iter().try_for_each(|client_id| insert_client_id(&mut client_ids, client_id))?;
    let provider = OidcProvider {
        id,
        account,
        issuer,
        client_ids,
        thumbprints: op.thumbprints.clone(),
        tags: tags::initial_tags(next.view, EntityKind::OidcProvider, &op.tags)?,
        created: next.view.clock,
        rights_removed_at: 0,
    };
    put_oidc_provider_and_mark_stale(next, provider);
    Ok(done())
}

pub(crate) fn add_client_id(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::AddClientId,
) -> OpResult {
    let mut provider = entity::oidc_provider_unless_stale(next, at, op.account, &op.issuer)?;
    insert_client_id(&mut provider.client_ids, &op.client_id)?;
    put_oidc_provider_and_mark_stale(next, provider);
    Ok(done())
}

pub(crate) fn remove_client_id(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::RemoveClientId,
) -> OpResult {
    let mut provider = entity::oidc_provider_unless_stale(next, at, op.account, &op.issuer)?;
    provider.client_ids.retain(|client_id| *client_id != op.client_id);
    put_oidc_provider_and_mark_stale(next, provider);
    Ok(done())
}

pub(crate) fn put_thumbprints(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::PutThumbprints,
) -> OpResult {
    let mut provider = entity::oidc_provider_unless_stale(next, at, op.account, &op.issuer)?;
    provider.thumbprints = op.thumbprints.clone();
    put_oidc_provider_and_mark_stale(next, provider);
    Ok(done())
}

pub(super) fn delete(next: &mut Transition<'_>, at: u64, entity: &EntityRef) -> OpResult {
    let provider = entity::oidc_provider_unless_stale(next, at, entity.account, &entity.name)?;
    next.remove_oidc_provider(&provider);
    Ok(done())
}

fn insert_client_id(client_ids: &mut Vec<String>, client_id: &str) -> Result<(), Reason> {
    if client_id.is_empty() {
        return Err(Reason::Malformed);
    }
    if client_ids.iter().any(|known| known == client_id) {
        return Ok(());
    }
    if client_ids.len() >= CLIENT_IDS_PER_PROVIDER {
        return Err(Reason::ClientIdLimit);
    }
    client_ids.push(client_id.to_owned());
    Ok(())
}
