//! Commands for managed policy versions. Only the default version affects permissions.

use super::entity::{self, put_managed_policy_and_mark_stale};
use super::{OpResult, done};
use crate::limits::MAX_POLICY_VERSIONS;
use crate::model::PolicyVersion;
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, Reason};
use crate::transition::Transition;

pub(crate) fn create(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::CreatePolicyVersion,
) -> OpResult {
    if op.document.is_empty() {
        return Err(Reason::Malformed.into());
    }
    let mut policy = entity::managed_policy_unless_stale(next, at, op.account, &op.policy)?;
    if policy.versions.len() >= MAX_POLICY_VERSIONS {
        return Err(Reason::PolicyVersionLimit.into());
    }
    // Version numbers are never reused, so a policy is limited to about four billion versions.
    let number = policy.highest_version_used.checked_add(1).ok_or(Reason::PolicyVersionLimit)?;
    let created = next.view.clock;
    policy.highest_version_used = number;
    policy.updated = created;
    policy.versions.push(PolicyVersion {
        number,
        policy: next.intern_policy_text(&op.document),
        created,
    });
    if op.set_as_default {
        policy.default_version = number;
        put_managed_policy_and_mark_stale(next, policy);
    } else {
        next.put_managed_policy(policy);
    }
    Ok(OutcomeResult::PolicyVersionCreated(proto::PolicyVersionCreated { version: number }))
}

pub(crate) fn delete(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::DeletePolicyVersion,
) -> OpResult {
    let mut policy = entity::managed_policy_unless_stale(next, at, op.account, &op.policy)?;
    if policy.version(op.version).is_none() {
        return Err(Reason::PolicyVersionNotFound.into());
    }
    if policy.default_version == op.version {
        return Err(Reason::PolicyVersionIsDefault.into());
    }
    policy.versions.retain(|version| version.number != op.version);
    policy.updated = next.view.clock;
    next.put_managed_policy(policy);
    Ok(done())
}

pub(crate) fn set_default(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::SetDefaultPolicyVersion,
) -> OpResult {
    let mut policy = entity::managed_policy_unless_stale(next, at, op.account, &op.policy)?;
    if policy.version(op.version).is_none() {
        return Err(Reason::PolicyVersionNotFound.into());
    }
    if policy.default_version != op.version {
        policy.default_version = op.version;
        policy.updated = next.view.clock;
        put_managed_policy_and_mark_stale(next, policy);
    }
    Ok(done())
}
