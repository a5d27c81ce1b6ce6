//! ListKeyAccess: the principals of one key.

use std::sync::Arc;

use keystead_access_analysis::{Actor, Analysis, Given};
use keystead_auth::json_service::Fault;
use keystead_review_api::{KeyAccess, ListKeyAccess, PrincipalAccess, Right, action};
use keystead_state_machine::Key;

use super::reviewer::Reviewer;
use super::supposed_policies;

pub(super) fn list(reviewer: &mut Reviewer<'_>, input: &ListKeyAccess) -> Result<KeyAccess, Fault> {
    let mut key = reviewer.require_key(action::LIST_KEY_ACCESS, &input.key_id)?;
    let supposed = input.supposing.clone().unwrap_or_default();
    if let Some(text) = &supposed.key_policy {
        key = supposed_policies::key_with(reviewer, &key, text)?;
    }
    let view = supposed.inline_policy.map(|policy| supposed_policies::view_with(reviewer, policy));
    let view = view.transpose()?;
    let analysis = reviewer.analysis_of(view.as_ref().unwrap_or(reviewer.view));
    let (principals, next_principal) =
        reviewer.page(analysis.actors_for(&[&key]), &input.marker, |actor| {
            rows(&analysis, actor, &key)
        })?;
    let is_complete = next_principal.is_none() && principals.iter().all(|one| !one.lacks_paths);
    Ok(KeyAccess { principals, is_complete, next_principal })
}

fn rows(analysis: &Analysis<'_>, actor: &Actor, key: &Arc<Key>) -> Vec<PrincipalAccess> {
    let rights = analysis.rights(actor, key, None, Given::NOTHING);
    let escalations = analysis.escalations(actor, key, None);
    let own = (!rights.is_empty() || !escalations.is_empty()).then(|| {
        let paths = analysis.paths_to(actor);
        PrincipalAccess {
            lacks_paths: paths.is_err(),
            assumed_by: paths.iter().flatten().map(|path| path.principal.clone()).collect(),
            paths: paths.into_iter().flatten().filter(|path| !path.is_direct()).collect(),
            escalations,
            ..row(actor, rights)
        }
    });
    let federated = analysis.federated_rights(actor, key, None, Given::NOTHING);
    let federated = federated.map(|(sessions, rights)| PrincipalAccess {
        assumed_by: vec![actor.name.clone()],
        ..row(&sessions, rights)
    });
    own.into_iter().chain(federated).collect()
}

fn row(actor: &Actor, rights: Vec<Right>) -> PrincipalAccess {
    let (principal, kind, created) = (actor.name.clone(), actor.kind, actor.created);
    PrincipalAccess { principal, kind, created, rights, ..PrincipalAccess::default() }
}
