//! Attaching managed policies to users, groups and roles.

use std::sync::Arc;

use keystead_api::iam;
use keystead_api::query::{Fault, messages};
use keystead_policy::condition;
use keystead_state_machine::{ManagedPolicy, Permissions, proto};

use super::call::{Call, ResourceExt};
use super::listing::{Listing, paged};
use super::policies::marker_text;
use super::{Change, Operation, Query, operation, to_response};

operation!(
    AttachUserPolicy: AttachUserPolicyRequest => AttachUserPolicyResponse,
    DetachUserPolicy: DetachUserPolicyRequest => DetachUserPolicyResponse,
    |this, call| {
        let arn = call.canonical_policy_arn(this.policy_arn());
        call.user_resource_with_boundary(this.user_name()).with_condition_key(condition!("iam:PolicyARN"), arn)
    }
);

operation!(
    ListAttachedUserPolicies: ListAttachedUserPoliciesRequest => ListAttachedUserPoliciesResponse,
    |this, call| call.user_resource(this.user_name())
);

operation!(
    AttachGroupPolicy: AttachGroupPolicyRequest => AttachGroupPolicyResponse,
    DetachGroupPolicy: DetachGroupPolicyRequest => DetachGroupPolicyResponse,
    |this, call| {
        let arn = call.canonical_policy_arn(this.policy_arn());
        call.group_resource(this.group_name()).with_condition_key(condition!("iam:PolicyARN"), arn)
    }
);

operation!(
    ListAttachedGroupPolicies:
    ListAttachedGroupPoliciesRequest => ListAttachedGroupPoliciesResponse,
    |this, call| call.group_resource(this.group_name())
);

operation!(
    AttachRolePolicy: AttachRolePolicyRequest => AttachRolePolicyResponse,
    DetachRolePolicy: DetachRolePolicyRequest => DetachRolePolicyResponse,
    |this, call| {
        let arn = call.canonical_policy_arn(this.policy_arn());
        call.role_resource_with_boundary(this.role_name()).with_condition_key(condition!("iam:PolicyARN"), arn)
    }
);

operation!(
    ListAttachedRolePolicies: ListAttachedRolePoliciesRequest => ListAttachedRolePoliciesResponse,
    |this, call| call.role_resource(this.role_name())
);

/// Implements the attach, detach and list operations for one kind of entity.
macro_rules! impl_attachment_operations {
    ($name:ident, $reference:ident, $find:ident; $attach:ident $detach:ident $list:ident) => {
        impl Change for iam::$attach {
            fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
                let arn = self.policy_arn();
                call.policy_resource(arn)?;
                let entity = Some(call.$reference(self.$name())?);
                let policy = call.attachable_policy_name_or_arn(arn);
                let policy = policy.ok_or_else(|| messages::policy_not_attachable(arn))?;
                Ok(proto::AttachPolicy { entity, policy }.into())
            }
        }

        impl Change for iam::$detach {
            fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
                call.policy_resource(self.policy_arn())?;
                let entity = Some(call.$reference(self.$name())?);
                let arn = self.policy_arn();
                let policy = call.attachable_policy_name_or_arn(arn);
                let policy = policy.ok_or_else(|| messages::policy_not_found(arn))?;
                Ok(proto::DetachPolicy { entity, policy }.into())
            }
        }

        impl Query for iam::$list {
            fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
                let entity = call.$find(self.$name())?;
                let (marker, max_items) = (self.marker.as_deref(), self.max_items);
                let listing = Listing::new(call, Self::OPERATION, entity.id, marker, max_items);
                let policies = attached_policies(call, &entity.permissions)
                    .filter(|policy| policy.path.as_str().starts_with(self.path_prefix()));
                let page = listing.sorted_page(
                    policies,
                    |policy| marker_text(policy),
                    |policy| to_response::to_attached_policy(policy),
                )?;
                Ok(paged!(page, attached_policies))
            }
        }
    };
}

impl_attachment_operations! {
    user_name, user_ref, user;
    AttachUserPolicyRequest DetachUserPolicyRequest ListAttachedUserPoliciesRequest
}

impl_attachment_operations! {
    group_name, group_ref, group;
    AttachGroupPolicyRequest DetachGroupPolicyRequest ListAttachedGroupPoliciesRequest
}

impl_attachment_operations! {
    role_name, role_ref, role;
    AttachRolePolicyRequest DetachRolePolicyRequest ListAttachedRolePoliciesRequest
}

fn attached_policies<'v>(
    call: Call<'v>,
    permissions: &'v Permissions,
) -> impl Iterator<Item = &'v Arc<ManagedPolicy>> {
    permissions.attached.iter().filter_map(move |id| call.view.managed_policy(id))
}
