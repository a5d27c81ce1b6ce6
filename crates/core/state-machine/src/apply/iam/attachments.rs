//! Commands that attach managed policies to users, groups and roles, and detach them.

use super::entity::{self, PolicyHolder};
use super::{OpResult, done};
use crate::limits::MAX_ATTACHED_POLICIES;
use crate::proto::{self, Reason};
use crate::transition::Transition;

pub(crate) fn attach(next: &mut Transition<'_>, at: u64, op: &proto::AttachPolicy) -> OpResult {
    let mut holder = PolicyHolder::find(next, at, op.entity.as_ref())?;
    let policy = entity::attachable_policy(next, at, holder.account().number(), &op.policy)?;
    let attached = &mut holder.permissions_mut().attached;
    if attached.insert(policy) {
        if attached.len() > MAX_ATTACHED_POLICIES {
            return Err(Reason::AttachmentLimit.into());
        }
        holder.put_and_mark_stale(next);
    }
    Ok(done())
}

pub(crate) fn detach(next: &mut Transition<'_>, at: u64, op: &proto::DetachPolicy) -> OpResult {
    let mut holder = PolicyHolder::find(next, at, op.entity.as_ref())?;
    let policy = entity::attachable_policy(next, at, holder.account().number(), &op.policy)?;
    if !holder.permissions_mut().attached.remove(&policy) {
        return Err(Reason::PolicyNotAttached.into());
    }
    holder.put_and_mark_stale(next);
    Ok(done())
}
