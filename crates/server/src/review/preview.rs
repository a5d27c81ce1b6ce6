//! PreviewKeyPolicy: who would gain and who would lose which action.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use keystead_access::json_service::Fault;
use keystead_review_api::{AccessChange, Preview, PreviewKeyPolicy, action};
use keystead_state::Key;

use super::access::MAX_PRINCIPALS;
use super::candidates::{self, Candidate};
use super::mistakes::parse_key_policy;
use super::reviewer::Reviewer;
use super::rights::{Permissions, permissions};

pub(super) fn preview(
    reviewer: &mut Reviewer<'_>,
    input: &PreviewKeyPolicy,
) -> Result<Preview, Fault> {
    let old = reviewer.require_key(action::PREVIEW_KEY_POLICY, &input.key_id)?;
    let new = match parse_key_policy(reviewer, &input.policy) {
        Ok(policy) => Arc::new(Key { policy: policy.into(), ..Key::clone(&old) }),
        Err(mistake) => return Ok(Preview { mistake: Some(mistake), ..Preview::default() }),
    };
    let locks_out =
        reviewer.may("kms:PutKeyPolicy", &old) && !reviewer.may("kms:PutKeyPolicy", &new);
    let unknown_actions = Vec::from_iter(keystead_iam::declared::unknown_actions(&input.policy));
    let mut preview =
        Preview { locks_out, unknown_actions, is_complete: true, ..Preview::default() };
    for candidate in candidates::for_key(reviewer, &[&old, &new]) {
        if reviewer.is_at_limit() || preview.changes.len() >= MAX_PRINCIPALS {
            preview.is_complete = false;
            break;
        }
        let [before, after] = [&old, &new].map(|key| permissions(reviewer, &candidate, key));
        preview.changes.extend(reviewer.count(differences(&candidate, &before, &after)));
    }
    Ok(preview)
}

fn differences(
    candidate: &Candidate,
    before: &Permissions,
    after: &Permissions,
) -> Vec<AccessChange> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for action in BTreeSet::from_iter(before.keys().chain(after.keys())) {
        let [old, new] = [before, after].map(|all| all.get(action).map(|one| &one.conditions));
        if old != new {
            groups.entry((old, new)).or_default().push((*action).to_owned());
        }
    }
    let changes = groups.into_iter().map(|((before, after), actions)| AccessChange {
        principal: candidate.name.clone(),
        kind: candidate.kind,
        created: candidate.created,
        actions,
        before: before.cloned(),
        after: after.cloned(),
    });
    changes.collect()
}
