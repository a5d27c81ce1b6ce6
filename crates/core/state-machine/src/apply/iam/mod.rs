//! Applies IAM commands, and checks whether a command's caller must be authorised again.
//!
//! Commands refer to entities by name, as requests do. Every change to an entity updates its
//! `rights_removed_at`. Even a new tag, name or path may remove a permission: policies match them.

pub(super) mod access_keys;
pub(super) mod accounts;
mod arguments;
pub(super) mod attachments;
mod author;
pub(super) mod boundaries;
mod entity;
pub(super) mod groups;
pub(super) mod inline;
pub(super) mod managed_policies;
pub(super) mod oidc_providers;
pub(super) mod roles;
pub(super) mod sessions;
pub(super) mod tags;
pub(super) mod users;
pub(super) mod versions;

use arguments::{check_not_stale, existing_account, parse};

use super::{OpResult, Refusal, done};
use crate::proto::{DeleteEntity, EntityKind, Reason, UpdateEntity};
use crate::transition::Transition;

pub(super) use author::check_author;

pub(super) fn update(next: &mut Transition<'_>, at: u64, op: &UpdateEntity) -> OpResult {
    let (new_name, new_path) = (op.new_name.as_deref(), op.new_path.as_deref());
    let entity = op.entity.as_ref().ok_or(Reason::Malformed)?;
    match entity.kind() {
        EntityKind::User => users::update(next, at, entity, new_name, new_path),
        EntityKind::Group => groups::update(next, at, entity, new_name, new_path),
        EntityKind::Role
        | EntityKind::ManagedPolicy
        | EntityKind::OidcProvider
        | EntityKind::Unspecified => Err(Reason::Malformed.into()),
    }
}

pub(super) fn delete(next: &mut Transition<'_>, at: u64, op: &DeleteEntity) -> OpResult {
    let entity = op.entity.as_ref().ok_or(Reason::Malformed)?;
    match entity.kind() {
        EntityKind::User => users::delete(next, at, entity),
        EntityKind::Group => groups::delete(next, at, entity),
        EntityKind::Role => roles::delete(next, at, entity),
        EntityKind::ManagedPolicy => managed_policies::delete(next, at, entity),
        EntityKind::OidcProvider => oidc_providers::delete(next, at, entity),
        EntityKind::Unspecified => Err(Reason::Malformed.into()),
    }
}
