//! Converts the state machine's rejections to IAM errors.

use keystead_api::query::{Fault, messages};
use keystead_state_machine::limits;
use keystead_state_machine::proto::Reason;
use serde::Serialize;
use serde_json::Value;

/// A request as JSON. It supplies the entity names that error messages quote.
struct RequestNames(Value);

impl RequestNames {
    /// Tries the request fields `members` in order, and returns the first value found, or "".
    fn first_of(&self, members: &[&str]) -> &str {
        let found = members.iter().find_map(|member| self.0.get(member)?.as_str());
        found.unwrap_or_default()
    }

    fn user(&self) -> &str {
        self.first_of(&["UserName"])
    }

    fn group(&self) -> &str {
        self.first_of(&["GroupName"])
    }

    fn role(&self) -> &str {
        self.first_of(&["RoleName"])
    }

    fn policy(&self) -> &str {
        self.first_of(&["PolicyArn", "PermissionsBoundary"])
    }

    fn is_about_group(&self) -> bool {
        self.0.get("GroupName").is_some()
    }

    fn is_about_role(&self) -> bool {
        self.0.get("RoleName").is_some()
    }
}

/// Returns the error for a request that the state machine rejected.
pub(super) fn to_fault(reason: Reason, request: &impl Serialize) -> Fault {
    let names = RequestNames(serde_json::to_value(request).unwrap_or_default());
    match reason {
        Reason::UserExists => messages::user_exists(names.first_of(&["NewUserName", "UserName"])),
        Reason::UserNotFound => messages::user_not_found(names.user()),
        Reason::UserHasAccessKeys => messages::user_has_access_keys(),
        Reason::UserInGroups | Reason::GroupHasMembers => messages::entity_has_memberships(),
        Reason::GroupExists => {
            messages::group_exists(names.first_of(&["NewGroupName", "GroupName"]))
        }
        Reason::GroupNotFound => messages::group_not_found(names.group()),
        Reason::RoleExists => messages::role_exists(names.role()),
        Reason::RoleNotFound => messages::role_not_found(names.role()),
        Reason::OidcProviderExists => messages::oidc_provider_exists(names.first_of(&["Url"])),
        Reason::OidcProviderNotFound => {
            messages::oidc_provider_not_found(names.first_of(&["OpenIDConnectProviderArn"]))
        }
        Reason::PolicyMalformed => messages::malformed_policy("it is no trust policy"),
        Reason::PolicyPrincipal => messages::invalid_principal(),
        Reason::ManagedPolicyExists => messages::policy_exists(names.first_of(&["PolicyName"])),
        Reason::ManagedPolicyNotFound | Reason::PolicyNotAttached => {
            messages::policy_not_found(names.policy())
        }
        Reason::ManagedPolicyInUse => messages::policy_still_attached(),
        Reason::ManagedPolicyHasVersions => messages::policy_has_versions(),
        Reason::PolicyVersionNotFound => {
            messages::policy_version_not_found(names.policy(), names.first_of(&["VersionId"]))
        }
        Reason::PolicyVersionIsDefault => messages::cannot_delete_default_version(),
        Reason::HasInlinePolicies => messages::entity_has_inline_policies(),
        Reason::HasAttachedPolicies => messages::entity_has_attachments(),
        Reason::InlinePolicyNotFound if names.is_about_group() => {
            messages::group_policy_not_found(names.first_of(&["PolicyName"]))
        }
        Reason::InlinePolicyNotFound if names.is_about_role() => {
            messages::role_policy_not_found(names.first_of(&["PolicyName"]))
        }
        Reason::InlinePolicyNotFound => {
            messages::user_policy_not_found(names.first_of(&["PolicyName"]))
        }
        Reason::DuplicateTagKeys => messages::duplicate_tags(),
        Reason::AccessKeyNotFound => {
            messages::access_key_not_found(names.first_of(&["AccessKeyId"]))
        }
        _ => quota_error(reason, &names),
    }
}

fn quota_error(reason: Reason, names: &RequestNames) -> Fault {
    match reason {
        Reason::UserLimit => messages::quota_exceeded("UsersPerAccount", limits::USERS_PER_ACCOUNT),
        Reason::GroupLimit => {
            messages::quota_exceeded("GroupsPerAccount", limits::GROUPS_PER_ACCOUNT)
        }
        Reason::GroupsPerUserLimit => {
            messages::quota_exceeded("GroupsPerUser", limits::GROUPS_PER_USER)
        }
        Reason::RoleLimit => messages::quota_exceeded("RolesPerAccount", limits::ROLES_PER_ACCOUNT),
        Reason::OidcProviderLimit => messages::quota_exceeded(
            "OpenIdConnectProvidersPerAccount",
            limits::OIDC_PROVIDERS_PER_ACCOUNT,
        ),
        Reason::ClientIdLimit => messages::quota_exceeded(
            "ClientIdsPerOpenIdConnectProvider",
            limits::CLIENT_IDS_PER_PROVIDER,
        ),
        Reason::ManagedPolicyLimit => {
            messages::quota_exceeded("PoliciesPerAccount", limits::POLICIES_PER_ACCOUNT)
        }
        Reason::PolicyVersionLimit => messages::too_many_versions(limits::MAX_POLICY_VERSIONS),
        Reason::AttachmentLimit => {
            let quota = match (names.is_about_group(), names.is_about_role()) {
                (true, _) => "PoliciesPerGroup",
                (_, true) => "PoliciesPerRole",
                _ => "PoliciesPerUser",
            };
            messages::quota_exceeded(quota, limits::MAX_ATTACHED_POLICIES)
        }
        Reason::AccessKeyLimit => {
            messages::quota_exceeded("AccessKeysPerUser", limits::ACCESS_KEYS_PER_OWNER)
        }
        Reason::EntityTagLimit => messages::too_many_tags(),
        Reason::InlinePoliciesTooLong if names.is_about_group() => {
            let entity = format_args!("group {}", names.group());
            messages::inline_policies_too_large(entity, limits::MAX_GROUP_INLINE_CHARS)
        }
        Reason::InlinePoliciesTooLong if names.is_about_role() => {
            let entity = format_args!("role {}", names.role());
            messages::inline_policies_too_large(entity, limits::MAX_ROLE_INLINE_CHARS)
        }
        Reason::InlinePoliciesTooLong => {
            let entity = format_args!("user {}", names.user());
            messages::inline_policies_too_large(entity, limits::MAX_USER_INLINE_CHARS)
        }
        // IAM operations never cause the other reasons.
        _ => messages::internal(),
    }
}
