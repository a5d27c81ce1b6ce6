//! Tags of users, roles, managed policies and OIDC providers. Tag keys are stored as given. Those
//! of users and roles are compared without regard to case.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::entity::{
    self, put_managed_policy_and_mark_stale, put_oidc_provider_and_mark_stale,
    put_role_and_mark_stale, put_user_and_mark_stale,
};
use super::{OpResult, done};
use crate::apply::Refusal;
use crate::cluster_versions::AWS_POLICY_RULES_VERSION;
use crate::limits::TAGS_PER_ENTITY;
use crate::proto::{self, EntityKind, EntityRef, Reason};
use crate::transition::Transition;
use crate::view::View;

type Tags = BTreeMap<String, String>;

pub(crate) fn tag(next: &mut Transition<'_>, at: u64, op: &proto::TagEntity) -> OpResult {
    change_tags(next, at, op.entity.as_ref(), |tags, case| add(tags, &op.tags, case))
}

pub(crate) fn untag(next: &mut Transition<'_>, at: u64, op: &proto::UntagEntity) -> OpResult {
    change_tags(next, at, op.entity.as_ref(), |tags, case| {
        op.tag_keys.iter().for_each(|name| remove(tags, name, case));
        Ok(())
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CaseSensitivity {
    Insensitive,
    Sensitive,
}

impl CaseSensitivity {
    fn for_kind(view: &View, kind: EntityKind) -> Self {
        match kind {
            EntityKind::User | EntityKind::Role => Self::Insensitive,
            _ if view.cluster_version() < AWS_POLICY_RULES_VERSION => Self::Insensitive,
            _ => Self::Sensitive,
        }
    }

    fn normalise(self, name: &str) -> Cow<'_, str> {
        match self {
            Self::Insensitive => name.to_ascii_lowercase().into(),
            Self::Sensitive => name.into(),
        }
    }
}

/// Validates and returns the tags of a new entity.
pub(super) fn initial_tags(view: &View, kind: EntityKind, tags: &Tags) -> Result<Tags, Reason> {
    let mut all = Tags::new();
    add(&mut all, tags, CaseSensitivity::for_kind(view, kind))?;
    Ok(all)
}

fn change_tags(
    next: &mut Transition<'_>,
    at: u64,
    entity: Option<&EntityRef>,
    change: impl FnOnce(&mut Tags, CaseSensitivity) -> Result<(), Reason>,
) -> OpResult {
    let entity = entity.ok_or(Reason::Malformed)?;
    let case = CaseSensitivity::for_kind(next.view, entity.kind());
    match entity.kind() {
        EntityKind::User => {
            let mut user = entity::user_unless_stale(next, at, entity.account, &entity.name)?;
            change(&mut user.tags, case)?;
            put_user_and_mark_stale(next, user);
        }
        EntityKind::Role => {
            let mut role = entity::role_unless_stale(next, at, entity.account, &entity.name)?;
            change(&mut role.tags, case)?;
            put_role_and_mark_stale(next, role);
        }
        EntityKind::ManagedPolicy => {
            let mut policy =
                entity::managed_policy_unless_stale(next, at, entity.account, &entity.name)?;
            change(&mut policy.tags, case)?;
            put_managed_policy_and_mark_stale(next, policy);
        }
        EntityKind::OidcProvider => {
            let mut provider =
                entity::oidc_provider_unless_stale(next, at, entity.account, &entity.name)?;
            change(&mut provider.tags, case)?;
            put_oidc_provider_and_mark_stale(next, provider);
        }
        EntityKind::Group | EntityKind::Unspecified => {
            return Err(Refusal::Rejected(Reason::Malformed));
        }
    }
    Ok(done())
}

fn add(tags: &mut Tags, new: &Tags, case: CaseSensitivity) -> Result<(), Reason> {
    let names: BTreeSet<_> = new.keys().map(|name| case.normalise(name)).collect();
    if names.len() < new.len() {
        return Err(Reason::DuplicateTagKeys);
    }
    tags.retain(|name, _| !names.contains(&case.normalise(name)));
    tags.extend(new.clone());
    if tags.len() > TAGS_PER_ENTITY { Err(Reason::EntityTagLimit) } else { Ok(()) }
}

fn remove(tags: &mut Tags, name: &str, case: CaseSensitivity) {
    tags.retain(|other, _| case.normalise(other) != case.normalise(name));
}
