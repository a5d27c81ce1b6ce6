//! Commands for the inline policies of users, groups and roles.

use keystead_types::PolicyName;

use super::entity::PolicyHolder;
use super::{OpResult, done, parse};
use crate::model::policy_size;
use crate::proto::{self, Reason};
use crate::transition::Transition;

pub(crate) fn put(next: &mut Transition<'_>, at: u64, op: &proto::PutInlinePolicy) -> OpResult {
    let name: PolicyName = parse(&op.name)?;
    if op.document.is_empty() {
        return Err(Reason::Malformed.into());
    }
    let mut holder = PolicyHolder::find(next, at, op.entity.as_ref())?;
    let limit = holder.max_inline_policy_chars();
    let permissions = holder.permissions_mut();
    permissions.inline.remove(&name);
    if permissions.inline_size() + policy_size(&op.document) > limit {
        return Err(Reason::InlinePoliciesTooLong.into());
    }
    permissions.inline.insert(name, next.intern_policy_text(&op.document));
    holder.put_and_mark_stale(next);
    Ok(done())
}

pub(crate) fn delete(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::DeleteInlinePolicy,
) -> OpResult {
    let name: PolicyName = parse(&op.name)?;
    let mut holder = PolicyHolder::find(next, at, op.entity.as_ref())?;
    if holder.permissions_mut().inline.remove(&name).is_none() {
        return Err(Reason::InlinePolicyNotFound.into());
    }
    holder.put_and_mark_stale(next);
    Ok(done())
}
