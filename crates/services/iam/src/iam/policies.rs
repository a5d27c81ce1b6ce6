//! Managed policies.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use keystead_api::iam::{self, EntityType, PolicyScopeType, PolicyUsageType};
use keystead_api::query::{Fault, messages};
use keystead_audit::Parameters;
use keystead_crypto::random;
use keystead_policy::action;
use keystead_state_machine::proto::{self, outcome};
use keystead_state_machine::{ManagedPolicy, PolicyUse};
use keystead_types::{AccountId, InvalidIdentifier, PolicyId, PolicyName};

use super::call::{Call, ResourceExt};
use super::listing::{Listing, paged};
use super::{Change, Operation, Query, documents, names, operation, tags, to_response};

operation!(CreatePolicy: CreatePolicyRequest => CreatePolicyResponse, |this, call| {
    let path = names::parse_path(this.path.as_deref())?;
    call.resource_at_path("policy", path.as_str(), this.policy_name()).with_request_tags(&this.tags)
}, also |this, call| {
    let path = names::parse_path(this.path.as_deref()).ok()?;
    let policy = call.resource_at_path("policy", path.as_str(), this.policy_name());
    (!this.tags.is_empty()).then(|| policy.with_request_tags(&this.tags).with_action(action!("iam:TagPolicy")))
});

operation!(
    GetPolicy: GetPolicyRequest => GetPolicyResponse,
    DeletePolicy: DeletePolicyRequest => DeletePolicyResponse,
    ListEntitiesForPolicy: ListEntitiesForPolicyRequest => ListEntitiesForPolicyResponse,
    |this, call| call.policy_resource(this.policy_arn())?
);

operation!(ListPolicies: ListPoliciesRequest => ListPoliciesResponse, |this, call| {
    call.resource_at_path("policy", this.path_prefix.as_deref().unwrap_or("/"), "")
});

impl Change for iam::CreatePolicyRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let id = PolicyId::from_random(random::bytes().map_err(|_| messages::internal())?);
        Ok(proto::CreateManagedPolicy {
            policy_id: id.to_string(),
            account: call.account().number(),
            path: names::parse_path(self.path.as_deref())?.to_string(),
            name: names::validate_name::<PolicyName>(self.policy_name(), "policyName")?,
            description: self.description().to_owned(),
            document: documents::validate_managed_policy(self.policy_document())?,
            tags: tags::validated_tag_map(&self.tags, tags::CaseSensitivity::Sensitive)?,
        }
        .into())
    }

    fn respond(&self, call: Call<'_>, _: &outcome::Result) -> Result<Self::Output, Fault> {
        let name = self.policy_name().parse().map_err(|_| messages::internal())?;
        let policy = call.view.managed_policy_named(call.account(), &name);
        let policy = policy.ok_or_else(|| messages::policy_not_found(name))?;
        Ok(Self::Output { policy: Some(to_response::detailed_policy(call, policy)) })
    }

    fn audit_response(output: &Self::Output) -> Parameters {
        Parameters::from_message(output)
    }
}

impl Query for iam::GetPolicyRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let policy = call.policy(self.policy_arn())?;
        Ok(Self::Output { policy: Some(to_response::detailed_policy(call, policy)) })
    }
}

impl Query for iam::ListPoliciesRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let listing =
            Listing::new(call, Self::OPERATION, "", self.marker.as_deref(), self.max_items);
        let after: Option<PolicyCursor> = listing.previous_last_id()?;
        let wanted = |used: PolicyUse| matches_usage_filter(used, self.policy_usage_filter());
        let filtered = self.only_attached() || self.policy_usage_filter.is_some();
        let is_later = |policy: &&Arc<ManagedPolicy>| match &after {
            None => true,
            Some(PolicyCursor::Aws(last)) => policy.name.case_folded() > last.case_folded(),
            Some(PolicyCursor::Customer(_)) => false,
        };
        let own_after = match &after {
            Some(PolicyCursor::Customer(last)) => Some(last),
            _ => None,
        };
        let own = call.view.managed_policies_of(call.account(), own_after);
        let aws = call.view.aws_policies().filter(is_later);
        let policies = aws
            .filter(|_| self.scope() != PolicyScopeType::Local)
            .chain(own.filter(|_| self.scope() != PolicyScopeType::Aws))
            .filter(|policy| policy.path.as_str().starts_with(self.path_prefix()))
            .filter(|policy| {
                !filtered
                    || call.view.policy_uses_in_account(call.account(), &policy.id).any(wanted)
            });
        let page = listing.page(
            policies,
            |policy| marker_text(policy),
            |policy| to_response::policy_summary(call, policy),
        )?;
        Ok(paged!(page, policies))
    }
}

/// The last policy of a page. AWS managed policies are listed before the account's own.
enum PolicyCursor {
    Aws(PolicyName),
    Customer(PolicyName),
}

const AWS_MARKER_PREFIX: &str = "aws:";

/// Returns the text that names a policy in a paging marker. No policy name contains the prefix.
pub(super) fn marker_text(policy: &ManagedPolicy) -> String {
    let prefix = if policy.account == AccountId::AWS { AWS_MARKER_PREFIX } else { "" };
    format!("{prefix}{}", policy.name)
}

impl FromStr for PolicyCursor {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.strip_prefix(AWS_MARKER_PREFIX) {
            Some(name) => name.parse().map(Self::Aws),
            None => text.parse().map(Self::Customer),
        }
    }
}

impl Change for iam::DeletePolicyRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let entity = Some(call.policy_ref(self.policy_arn())?);
        Ok(proto::DeleteEntity { entity }.into())
    }
}

/// An entity that uses a policy.
enum PolicyEntity {
    User(iam::PolicyUser),
    Group(iam::PolicyGroup),
    Role(iam::PolicyRole),
}

impl Query for iam::ListEntitiesForPolicyRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let policy = call.policy(self.policy_arn())?;
        let listing =
            Listing::new(call, Self::OPERATION, policy.id, self.marker.as_deref(), self.max_items);
        let uses = call.view.policy_uses_in_account(call.account(), &policy.id);
        let uses = uses.filter(|used| matches_usage_filter(*used, self.policy_usage_filter()));
        // The map lists a user or role once, even if the policy is both attached and its boundary.
        let holders: BTreeMap<_, _> =
            uses.filter_map(|used| self.matching_entity(call, used)).collect();
        let page =
            listing.sorted_page(holders.into_iter(), |(id, _)| id.clone(), |(_, holder)| holder)?;
        let mut output = Self::Output {
            is_truncated: Some(page.next_marker.is_some()),
            marker: page.next_marker,
            ..Default::default()
        };
        for holder in page.items {
            match holder {
                PolicyEntity::User(user) => output.policy_users.push(user),
                PolicyEntity::Group(group) => output.policy_groups.push(group),
                PolicyEntity::Role(role) => output.policy_roles.push(role),
            }
        }
        Ok(output)
    }
}

trait EntityFilter {
    /// Returns the entity that uses the policy, with its id, if it passes the request's filters.
    fn matching_entity(&self, call: Call<'_>, used: PolicyUse) -> Option<(String, PolicyEntity)>;
}

impl EntityFilter for iam::ListEntitiesForPolicyRequest {
    fn matching_entity(&self, call: Call<'_>, used: PolicyUse) -> Option<(String, PolicyEntity)> {
        let wanted = |kind, path: &str| {
            let filter = self.entity_filter();
            (filter == EntityType::Unspecified || filter == kind)
                && path.starts_with(self.path_prefix())
        };
        match used {
            PolicyUse::User(id) | PolicyUse::UserBoundary(id) => {
                let user = call.view.user(&id)?;
                let shown = iam::PolicyUser {
                    user_name: Some(user.name.to_string()),
                    user_id: Some(id.to_string()),
                };
                wanted(EntityType::User, user.path.as_str())
                    .then(|| (id.to_string(), PolicyEntity::User(shown)))
            }
            PolicyUse::Group(id) => {
                let group = call.view.group(&id)?;
                let shown = iam::PolicyGroup {
                    group_name: Some(group.name.to_string()),
                    group_id: Some(id.to_string()),
                };
                wanted(EntityType::Group, group.path.as_str())
                    .then(|| (id.to_string(), PolicyEntity::Group(shown)))
            }
            PolicyUse::Role(id) | PolicyUse::RoleBoundary(id) => {
                let role = call.view.role(&id)?;
                let shown = iam::PolicyRole {
                    role_name: Some(role.name.to_string()),
                    role_id: Some(id.to_string()),
                };
                wanted(EntityType::Role, role.path.as_str())
                    .then(|| (id.to_string(), PolicyEntity::Role(shown)))
            }
        }
    }
}

fn matches_usage_filter(used: PolicyUse, filter: PolicyUsageType) -> bool {
    match filter {
        PolicyUsageType::PermissionsPolicy => !used.is_boundary(),
        PolicyUsageType::PermissionsBoundary => used.is_boundary(),
        PolicyUsageType::Unspecified => true,
    }
}
