//! PreviewKeyPolicy and PreviewKeyChange: who would gain and who would lose which action.

use std::sync::Arc;

use keystead_access_analysis::KeyVersion;
use keystead_auth::json_service::Fault;
use keystead_policy::action;
use keystead_region::region::RegionServer;
use keystead_review_api::{Preview, PreviewKeyChange, PreviewKeyPolicy, action};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, outcome};
use keystead_state_machine::{Key, View};
use keystead_types::{AliasName, GrantId};

use super::mistakes::parse_key_policy;
use super::reviewer::Reviewer;

pub(super) fn of_policy(
    reviewer: &mut Reviewer<'_>,
    input: &PreviewKeyPolicy,
) -> Result<Preview, Fault> {
    let old = reviewer.require_key(action::PREVIEW_KEY_POLICY, &input.key_id)?;
    let new = match parse_key_policy(reviewer, &input.policy) {
        Ok(policy) => Arc::new(Key { policy: policy.into(), ..Key::clone(&old) }),
        Err(mistake) => return Ok(Preview { mistake: Some(mistake), ..Preview::default() }),
    };
    let locks_out = reviewer.may(action!("kms:PutKeyPolicy"), &old)
        && !reviewer.may(action!("kms:PutKeyPolicy"), &new);
    let unknown_actions = Vec::from_iter(keystead_iam::declared::unknown_actions(&input.policy));
    let may_allow_more_later =
        input.marker.is_empty() && reviewer.analysis().may_allow_more_later(&old, &new);
    let new = KeyVersion { view: reviewer.view, key: &new };
    Ok(Preview {
        locks_out,
        unknown_actions,
        unknown_condition_keys: Vec::from_iter(keystead_iam::declared::unknown_condition_keys(
            &input.policy,
        )),
        may_allow_more_later,
        ..compare(reviewer, &old, new, &input.marker)?
    })
}

/// Applies the real command to a copy of the state.
pub(super) fn of_change(
    reviewer: &mut Reviewer<'_>,
    input: &PreviewKeyChange,
) -> Result<Preview, Fault> {
    let old = reviewer.require_key(action::PREVIEW_KEY_POLICY, &input.key_id)?;
    let view = view_after(reviewer, input, &old)?;
    let new = KeyVersion { view: &view, key: view.key(&old.id).unwrap_or(&old) };
    let locks_out =
        loses_the_policy(reviewer, [KeyVersion { view: reviewer.view, key: &old }, new]);
    Ok(Preview { locks_out, ..compare(reviewer, &old, new, &input.marker)? })
}

/// A caller who may not list aliases gets the same answer whether or not another key has the name.
fn view_after(reviewer: &Reviewer<'_>, input: &PreviewKeyChange, key: &Key) -> Result<View, Fault> {
    let refused = |why: &str| invalid(format!("{} would fail: {why}.", input.operation));
    let apply = |view: &View, operation| -> Result<View, Fault> {
        match RegionServer::preview(view, &reviewer.region.system_command(operation)?) {
            Some((_, outcome::Result::Rejected(no))) => Err(refused(&no.reason().to_string())),
            Some((view, _)) => Ok(view),
            None => Err(refused("the cluster does not support it")),
        }
    };
    let (view, operation) = (reviewer.view, operation(input, key)?);
    let is_of_alias = matches!(operation, Operation::CreateAlias(_) | Operation::DeleteAlias(_));
    if !is_of_alias || reviewer.may_in_account(action!("kms:ListAliases"), "*") {
        return apply(view, operation);
    }
    // No command removes the alias of an AWS managed key, so its existence would show.
    if input.name.starts_with(AliasName::RESERVED_PREFIX) {
        return Err(refused("the name is reserved"));
    }
    let deletion = proto::DeleteAlias { account: key.account.number(), name: input.name.clone() };
    let without_alias =
        apply(view, Operation::DeleteAlias(deletion)).unwrap_or_else(|_| view.clone());
    match operation {
        Operation::CreateAlias(_) => apply(&without_alias, operation),
        _ => Ok(without_alias),
    }
}

/// Whether the caller can change the key's policy now, and in no request afterwards.
fn loses_the_policy(reviewer: &Reviewer<'_>, versions: [KeyVersion<'_>; 2]) -> bool {
    let caller = reviewer.principal().and_then(|own| reviewer.own_actor(&own.to_string()).ok());
    let changes = caller.map(|actor| reviewer.analysis().changes(&actor, versions));
    changes.iter().flatten().any(|change| {
        change.after.is_none() && change.actions.iter().any(|it| it == "kms:PutKeyPolicy")
    })
}

fn operation(input: &PreviewKeyChange, key: &Key) -> Result<Operation, Fault> {
    let (name, account, key) = (input.name.clone(), key.account.number(), Some(key.id.into()));
    Ok(match input.operation.as_str() {
        "TagResource" => {
            let tags = [(name, input.value.clone())].into();
            Operation::TagKey(proto::TagKey { key, tags, ignores_tags: false })
        }
        "UntagResource" => {
            Operation::UntagKey(proto::UntagKey { key, tag_keys: vec![name], ignores_tags: false })
        }
        "CreateAlias" => Operation::CreateAlias(proto::CreateAlias { account, name, target: key }),
        "DeleteAlias" => Operation::DeleteAlias(proto::DeleteAlias { account, name }),
        "RevokeGrant" => {
            let id: GrantId =
                name.parse().map_err(|_| invalid("Name is no grant id.".to_owned()))?;
            Operation::RemoveGrant(proto::RemoveGrant { key, grant_id: id.bytes().to_vec() })
        }
        _ => return Err(invalid("This operation has no preview.".to_owned())),
    })
}

fn invalid(text: String) -> Fault {
    Fault::new("ValidationException", text)
}

fn compare(
    reviewer: &Reviewer<'_>,
    old: &Arc<Key>,
    new: KeyVersion<'_>,
    marker: &str,
) -> Result<Preview, Fault> {
    let (analysis, versions) =
        (reviewer.analysis(), [KeyVersion { view: reviewer.view, key: old }, new]);
    let mut with_hidden_policies = Vec::new();
    let (changes, next_principal) =
        reviewer.page(analysis.actors_for(&[old, new.key]), marker, |actor| {
            if analysis.may_change_unseen(actor, versions) {
                with_hidden_policies.push(reviewer.count(actor.name.clone()));
            }
            let mut changes = analysis.changes(actor, versions);
            let paths = if changes.is_empty() { Ok(Vec::new()) } else { analysis.paths_to(actor) };
            for change in &mut changes {
                change.assumed_by.extend(paths.iter().flatten().map(|path| path.principal.clone()));
                change.lacks_paths = paths.is_err();
            }
            changes
        })?;
    let is_complete = next_principal.is_none();
    Ok(Preview {
        changes,
        with_hidden_policies,
        is_complete,
        next_principal,
        compares_all_requests: true,
        ..Preview::default()
    })
}
