//! Permissions boundaries of users and roles. Deleting a boundary also makes earlier authorisations
//! stale: another principal's policy may require it with `iam:PermissionsBoundary`.

use super::entity::{self, put_role_and_mark_stale, put_user_and_mark_stale};
use super::{OpResult, done};
use crate::proto;
use crate::transition::Transition;

pub(crate) fn put_for_user(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::PutPermissionsBoundary,
) -> OpResult {
    let mut user = entity::user_unless_stale(next, at, op.account, &op.user)?;
    let policy = entity::attachable_policy(next, at, op.account, &op.policy)?;
    if user.boundary.replace(policy) != Some(policy) {
        put_user_and_mark_stale(next, user);
    }
    Ok(done())
}

pub(crate) fn delete_for_user(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::DeletePermissionsBoundary,
) -> OpResult {
    let mut user = entity::user_unless_stale(next, at, op.account, &op.user)?;
    if user.boundary.take().is_some() {
        put_user_and_mark_stale(next, user);
    }
    Ok(done())
}

pub(crate) fn put_for_role(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::PutRoleBoundary,
) -> OpResult {
    let mut role = entity::role_unless_stale(next, at, op.account, &op.role)?;
    let policy = entity::attachable_policy(next, at, op.account, &op.policy)?;
    if role.boundary.replace(policy) != Some(policy) {
        put_role_and_mark_stale(next, role);
    }
    Ok(done())
}

pub(crate) fn delete_for_role(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::DeleteRoleBoundary,
) -> OpResult {
    let mut role = entity::role_unless_stale(next, at, op.account, &op.role)?;
    if role.boundary.take().is_some() {
        put_role_and_mark_stale(next, role);
    }
    Ok(done())
}
