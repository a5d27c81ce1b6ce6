//! Inline policies of users, groups and roles.

use keystead_api::iam;
use keystead_api::query::{Fault, encode_document, messages};
use keystead_crypto::digest::sha256;
use keystead_state_machine::{Permissions, proto};
use keystead_types::{PolicyName, lower_hex};

use super::call::Call;
use super::listing::{Listing, paged};
use super::{Change, Operation, Query, documents, names, operation};

operation!(
    PutUserPolicy: PutUserPolicyRequest => PutUserPolicyResponse,
    DeleteUserPolicy: DeleteUserPolicyRequest => DeleteUserPolicyResponse,
    |this, call| call.user_resource_with_boundary(this.user_name())
);

operation!(
    GetUserPolicy: GetUserPolicyRequest => GetUserPolicyResponse,
    ListUserPolicies: ListUserPoliciesRequest => ListUserPoliciesResponse,
    |this, call| call.user_resource(this.user_name())
);

operation!(
    PutGroupPolicy: PutGroupPolicyRequest => PutGroupPolicyResponse,
    GetGroupPolicy: GetGroupPolicyRequest => GetGroupPolicyResponse,
    ListGroupPolicies: ListGroupPoliciesRequest => ListGroupPoliciesResponse,
    DeleteGroupPolicy: DeleteGroupPolicyRequest => DeleteGroupPolicyResponse,
    |this, call| call.group_resource(this.group_name())
);

operation!(
    PutRolePolicy: PutRolePolicyRequest => PutRolePolicyResponse,
    DeleteRolePolicy: DeleteRolePolicyRequest => DeleteRolePolicyResponse,
    |this, call| call.role_resource_with_boundary(this.role_name())
);

operation!(
    GetRolePolicy: GetRolePolicyRequest => GetRolePolicyResponse,
    ListRolePolicies: ListRolePoliciesRequest => ListRolePoliciesResponse,
    |this, call| call.role_resource(this.role_name())
);

/// Implements the inline policy operations for one kind of entity.
macro_rules! inline_policies {
    (
        $name:ident, $reference:ident, $find:ident, $not_found:path;
        $put:ident $get:ident $list:ident $delete:ident
    ) => {
        impl Change for iam::$put {
            fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
                let entity = Some(call.$reference(self.$name())?);
                let document = documents::validate_identity_policy(self.policy_document())?;
                let name = names::validate_name::<PolicyName>(self.policy_name(), "policyName")?;
                if let Some(expected) = expected_version(call) {
                    check_version(&call.$find(self.$name())?.permissions, &name, expected)?;
                }
                Ok(proto::PutInlinePolicy { entity, name, document }.into())
            }
        }

        impl Query for iam::$get {
            fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
                let entity = call.$find(self.$name())?;
                let document = document(&entity.permissions, self.policy_name())
                    .ok_or_else(|| $not_found(self.policy_name()))?;
                Ok(Self::Output {
                    $name: Some(entity.name.to_string()),
                    policy_name: self.policy_name.clone(),
                    policy_document: Some(encode_document(document)),
                })
            }
        }

        impl Query for iam::$list {
            fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
                let entity = call.$find(self.$name())?;
                let (marker, max_items) = (self.marker.as_deref(), self.max_items);
                let listing = Listing::new(call, Self::OPERATION, entity.id, marker, max_items);
                let names = entity.permissions.inline.keys().map(ToString::to_string);
                Ok(paged!(listing.sorted_page(names, Clone::clone, |name| name)?, policy_names))
            }
        }

        impl Change for iam::$delete {
            fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
                let entity = Some(call.$reference(self.$name())?);
                let name = self.policy_name();
                let name = names::validate_name::<PolicyName>(name, "policyName")
                    .map_err(|_| $not_found(name))?;
                if let Some(expected) = expected_version(call) {
                    check_version(&call.$find(self.$name())?.permissions, &name, expected)?;
                }
                Ok(proto::DeleteInlinePolicy { entity, name }.into())
            }
        }
    };
}

inline_policies! {
    user_name, user_ref, user, messages::user_policy_not_found;
    PutUserPolicyRequest GetUserPolicyRequest ListUserPoliciesRequest DeleteUserPolicyRequest
}

inline_policies! {
    group_name, group_ref, group, messages::group_policy_not_found;
    PutGroupPolicyRequest GetGroupPolicyRequest ListGroupPoliciesRequest DeleteGroupPolicyRequest
}

inline_policies! {
    role_name, role_ref, role, messages::role_policy_not_found;
    PutRolePolicyRequest GetRolePolicyRequest ListRolePoliciesRequest DeleteRolePolicyRequest
}

fn document<'a>(permissions: &'a Permissions, name: &str) -> Option<&'a str> {
    Some(&permissions.inline.get(&name.parse().ok()?)?.text)
}

fn expected_version(call: Call<'_>) -> Option<&str> {
    call.request?.request.client.expected_policy.as_deref()
}

/// The version of an inline policy is the SHA-256 of its text, which is empty if there is no policy.
/// A change of the entity after this View makes the request stale, so it gets here again.
fn check_version(permissions: &Permissions, name: &str, expected: &str) -> Result<(), Fault> {
    let text = document(permissions, name).unwrap_or_default();
    if lower_hex(&sha256(text.as_bytes())) != expected {
        return Err(messages::inline_policy_changed(name));
    }
    Ok(())
}
