//! Commands that create and delete managed policies.

use keystead_types::{PolicyId, PolicyName};

use super::entity::{self, put_managed_policy_and_mark_stale};
use super::{OpResult, done, existing_account, parse, tags};
use crate::limits::POLICIES_PER_ACCOUNT;
use crate::model::{ManagedPolicy, PolicyVersion};
use crate::proto::{self, EntityKind, EntityRef, Reason};
use crate::transition::Transition;

pub(crate) fn create(next: &mut Transition<'_>, op: &proto::CreateManagedPolicy) -> OpResult {
    let id: PolicyId = parse(&op.policy_id)?;
    let (path, name): (_, PolicyName) = (parse(&op.path)?, parse(&op.name)?);
    if op.document.is_empty() {
        return Err(Reason::Malformed.into());
    }
    let account = existing_account(next, op.account)?;
    if next.view.managed_policy_named(account, &name).is_some() {
        return Err(Reason::ManagedPolicyExists.into());
    }
    if next.view.managed_policy(&id).is_some() {
        return Err(Reason::UniqueIdExists.into());
    }
    if next.view.iam.policies.count_in_account(account) >= POLICIES_PER_ACCOUNT {
        return Err(Reason::ManagedPolicyLimit.into());
    }
    let (created, tags) =
        (next.view.clock, tags::initial_tags(next.view, EntityKind::ManagedPolicy, &op.tags)?);
    let first = PolicyVersion { number: 1, policy: next.intern_policy_text(&op.document), created };
    let policy = ManagedPolicy {
        id,
        account,
        path,
        name,
        description: op.description.as_str().into(),
        created,
        updated: created,
        versions: vec![first],
        default_version: 1,
        highest_version_used: 1,
        tags,
        rights_removed_at: 0,
    };
    put_managed_policy_and_mark_stale(next, policy);
    Ok(done())
}

pub(super) fn delete(next: &mut Transition<'_>, at: u64, entity: &EntityRef) -> OpResult {
    let policy = entity::managed_policy_unless_stale(next, at, entity.account, &entity.name)?;
    if next.view.policy_uses(&policy.id).next().is_some() {
        return Err(Reason::ManagedPolicyInUse.into());
    }
    if policy.versions.len() > 1 {
        return Err(Reason::ManagedPolicyHasVersions.into());
    }
    next.remove_managed_policy(&policy);
    Ok(done())
}
