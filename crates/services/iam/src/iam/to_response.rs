//! Converts stored users, roles, groups and policies to the types of the IAM API's responses.

use keystead_api::query::encode_document;
use keystead_api::{Timestamp, iam};
use keystead_region::policy_text;
use keystead_state_machine::{Group, ManagedPolicy, PolicyUse, PolicyVersion, Role, User, View};
use keystead_types::{PolicyId, UnixMillis};

use super::call::Call;
use super::tags;

/// Converts a time to whole seconds, as IAM reports it.
pub(super) fn to_timestamp(time: UnixMillis) -> Option<Timestamp> {
    Some(Timestamp { nanos: 0, ..keystead_region::convert::to_timestamp(time) })
}

/// Converts a user for a list response.
pub(super) fn user_summary(user: &User) -> iam::User {
    iam::User {
        path: Some(user.path.to_string()),
        user_name: Some(user.name.to_string()),
        user_id: Some(user.id.to_string()),
        arn: Some(user.arn().to_string()),
        create_date: to_timestamp(user.created),
        ..Default::default()
    }
}

/// Converts a user, including its tags and its permissions boundary.
pub(super) fn detailed_user(view: &View, shown: &User) -> iam::User {
    iam::User {
        permissions_boundary: to_attached_boundary(view, shown.boundary),
        tags: tags::to_list(&shown.tags),
        ..user_summary(shown)
    }
}

/// Converts a role for a list response.
pub(super) fn role_summary(view: &View, role: &Role) -> iam::Role {
    iam::Role {
        path: Some(role.path.to_string()),
        role_name: Some(role.name.to_string()),
        role_id: Some(role.id.to_string()),
        arn: Some(role.arn().to_string()),
        create_date: to_timestamp(role.created),
        assume_role_policy_document: Some(encode_document(&policy_text::policy_with_current_arns(
            view,
            &role.trust_policy,
        ))),
        description: Some(role.description.to_string()).filter(|text| !text.is_empty()),
        max_session_duration: i32::try_from(role.max_session_seconds).ok(),
        ..Default::default()
    }
}

/// Converts a role, including its tags and its permissions boundary.
pub(super) fn detailed_role(view: &View, shown: &Role) -> iam::Role {
    iam::Role {
        permissions_boundary: to_attached_boundary(view, shown.boundary),
        tags: tags::to_list(&shown.tags),
        ..role_summary(view, shown)
    }
}

pub(super) fn to_attached_boundary(
    view: &View,
    id: Option<PolicyId>,
) -> Option<iam::AttachedPermissionsBoundary> {
    let policy = view.managed_policy(&id?)?;
    Some(iam::AttachedPermissionsBoundary {
        permissions_boundary_type: Some(
            iam::PermissionsBoundaryAttachmentType::PermissionsBoundaryPolicy.into(),
        ),
        permissions_boundary_arn: Some(policy.arn().to_string()),
    })
}

/// Returns when a role was last used. The result is empty if the role was never used.
pub(super) fn role_last_used(call: Call<'_>, role: &Role) -> iam::RoleLastUsed {
    match call.region.last_identity_use(&role.id.to_string()) {
        Some(last) => iam::RoleLastUsed {
            last_used_date: to_timestamp(last.used_at),
            region: Some(call.region.name().to_string()),
        },
        None => iam::RoleLastUsed::default(),
    }
}

pub(super) fn group_summary(group: &Group) -> iam::Group {
    iam::Group {
        path: Some(group.path.to_string()),
        group_name: Some(group.name.to_string()),
        group_id: Some(group.id.to_string()),
        arn: Some(group.arn().to_string()),
        create_date: to_timestamp(group.created),
    }
}

/// Converts a managed policy for a list response. Counts only its uses in the caller's account.
pub(super) fn policy_summary(call: Call<'_>, policy: &ManagedPolicy) -> iam::Policy {
    let (boundaries, attachments): (Vec<_>, Vec<_>) = call
        .view
        .policy_uses_in_account(call.account(), &policy.id)
        .partition(PolicyUse::is_boundary);
    iam::Policy {
        policy_name: Some(policy.name.to_string()),
        policy_id: Some(policy.id.to_string()),
        arn: Some(policy.arn().to_string()),
        path: Some(policy.path.to_string()),
        default_version_id: Some(format!("v{}", policy.default_version)),
        attachment_count: i32::try_from(attachments.len()).ok(),
        permissions_boundary_usage_count: i32::try_from(boundaries.len()).ok(),
        is_attachable: Some(true),
        create_date: to_timestamp(policy.created),
        update_date: to_timestamp(policy.updated),
        ..Default::default()
    }
}

/// Converts a managed policy, including its description and its tags.
pub(super) fn detailed_policy(call: Call<'_>, shown: &ManagedPolicy) -> iam::Policy {
    let description = Some(shown.description.to_string()).filter(|text| !text.is_empty());
    iam::Policy { description, tags: tags::to_list(&shown.tags), ..policy_summary(call, shown) }
}

/// Converts a policy version, without its document.
pub(super) fn version_summary(
    policy: &ManagedPolicy,
    version: &PolicyVersion,
) -> iam::PolicyVersion {
    iam::PolicyVersion {
        document: None,
        version_id: Some(format!("v{}", version.number)),
        is_default_version: Some(version.number == policy.default_version),
        create_date: to_timestamp(version.created),
    }
}

pub(super) fn to_attached_policy(policy: &ManagedPolicy) -> iam::AttachedPolicy {
    iam::AttachedPolicy {
        policy_name: Some(policy.name.to_string()),
        policy_arn: Some(policy.arn().to_string()),
    }
}
