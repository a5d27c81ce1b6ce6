//! Builds the IAM requests that bring users, groups, roles and policies to their declared state.

use std::collections::BTreeMap;

use keystead_api::iam;

use super::step::{Entity, EntityKind};
use crate::iam::OperatorRequest;

type Request = Box<dyn OperatorRequest>;

/// Builds the user, group or role variant of a request. Other kinds get the user variant.
macro_rules! entity_request {
    ($entity:expr; $user:ident $group:ident $role:ident { $($member:ident: $value:expr),* }) => {{
        let name = Some($entity.name.clone());
        match $entity.kind {
            EntityKind::Group => Box::new(iam::$group { group_name: name, $($member: $value),* }),
            EntityKind::Role => Box::new(iam::$role { role_name: name, $($member: $value),* }),
            EntityKind::User | EntityKind::Policy | EntityKind::OidcProvider | EntityKind::Account => {
                Box::new(iam::$user { user_name: name, $($member: $value),* }) as Request
            }
        }
    }};
}

/// Builds the user or role variant of a request.
macro_rules! user_or_role_request {
    ($entity:expr; $user:ident $role:ident { $($member:ident: $value:expr),* }) => {{
        let name = Some($entity.name.clone());
        match $entity.kind {
            EntityKind::Role => Box::new(iam::$role { role_name: name, $($member: $value),* }),
            _ => Box::new(iam::$user { user_name: name, $($member: $value),* }) as Request,
        }
    }};
}

pub(super) fn put_inline_policy(of: &Entity, name: &str, document: &str) -> Request {
    entity_request!(of; PutUserPolicyRequest PutGroupPolicyRequest PutRolePolicyRequest {
        policy_name: Some(name.to_owned()),
        policy_document: Some(document.to_owned())
    })
}

pub(super) fn delete_inline_policy(of: &Entity, name: &str) -> Request {
    entity_request!(of; DeleteUserPolicyRequest DeleteGroupPolicyRequest DeleteRolePolicyRequest {
        policy_name: Some(name.to_owned())
    })
}

pub(super) fn attach_policy(to: &Entity, policy_arn: String) -> Request {
    entity_request!(to; AttachUserPolicyRequest AttachGroupPolicyRequest AttachRolePolicyRequest {
        policy_arn: Some(policy_arn.clone())
    })
}

pub(super) fn detach_policy(from: &Entity, policy_arn: String) -> Request {
    entity_request!(from; DetachUserPolicyRequest DetachGroupPolicyRequest DetachRolePolicyRequest {
        policy_arn: Some(policy_arn.clone())
    })
}

pub(super) fn put_boundary(of: &Entity, policy_arn: String) -> Request {
    user_or_role_request!(of; PutUserPermissionsBoundaryRequest PutRolePermissionsBoundaryRequest {
        permissions_boundary: Some(policy_arn)
    })
}

pub(super) fn delete_boundary(of: &Entity) -> Request {
    user_or_role_request!(of; DeleteUserPermissionsBoundaryRequest DeleteRolePermissionsBoundaryRequest {})
}

/// Builds the request that sets tags. `arn` is given only for a managed policy or an OIDC provider.
pub(super) fn tag(entity: &Entity, arn: Option<String>, set: &BTreeMap<String, String>) -> Request {
    let tags = to_iam_tags(set);
    match arn {
        Some(_) if entity.kind == EntityKind::OidcProvider => {
            let open_id_connect_provider_arn = arn;
            Box::new(iam::TagOpenIdConnectProviderRequest { open_id_connect_provider_arn, tags })
        }
        Some(_) => Box::new(iam::TagPolicyRequest { policy_arn: arn, tags }),
        None => user_or_role_request!(entity; TagUserRequest TagRoleRequest { tags: tags }),
    }
}

/// Builds the request that removes tags. `arn` is as in [`tag`].
pub(super) fn untag(entity: &Entity, arn: Option<String>, tag_keys: Vec<String>) -> Request {
    match arn {
        Some(_) if entity.kind == EntityKind::OidcProvider => {
            let open_id_connect_provider_arn = arn;
            let request =
                iam::UntagOpenIdConnectProviderRequest { open_id_connect_provider_arn, tag_keys };
            Box::new(request)
        }
        Some(_) => Box::new(iam::UntagPolicyRequest { policy_arn: arn, tag_keys }),
        None => {
            user_or_role_request!(entity; UntagUserRequest UntagRoleRequest { tag_keys: tag_keys })
        }
    }
}

pub(super) fn delete(entity: &Entity) -> Request {
    entity_request!(entity; DeleteUserRequest DeleteGroupRequest DeleteRoleRequest {})
}

pub(super) fn to_iam_tags(set: &BTreeMap<String, String>) -> Vec<iam::Tag> {
    let tag = |(key, value): (&String, &String)| iam::Tag {
        key: Some(key.clone()),
        value: Some(value.clone()),
    };
    set.iter().map(tag).collect()
}
