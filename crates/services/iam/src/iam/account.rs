//! GetAccountSummary and GetAccountAuthorizationDetails.

use std::str::FromStr;
use std::sync::Arc;

use keystead_api::iam::{self, EntityType};
use keystead_api::query::{Fault, FaultCode, encode_document};
use keystead_region::paging::PageByteCounter;
use keystead_region::policy_text;
use keystead_region::use_source::UsesOf;
use keystead_state_machine::{Group, ManagedPolicy, Permissions, Role, User, limits};
use serde::Serialize;

use super::call::Call;
use super::listing::Listing;
use super::to_response::{self, to_timestamp};
use super::{Operation, Query, operation, tags};

operation!(
    GetAccountSummary: GetAccountSummaryRequest => GetAccountSummaryResponse,
    GetAccountAuthorizationDetails:
    GetAccountAuthorizationDetailsRequest => GetAccountAuthorizationDetailsResponse,
    |_this, call| call.wildcard_resource()
);

/// Counts and quotas of unsupported features, which are always zero.
const ALWAYS_ZERO_ENTRIES: [&str; 14] = [
    "AccountMFAEnabled",
    "AccountPasswordPresent",
    "AccountSigningCertificatesPresent",
    "InstanceProfiles",
    "InstanceProfilesQuota",
    "MFADevices",
    "MFADevicesInUse",
    "ServerCertificates",
    "ServerCertificatesQuota",
    "SigningCertificatesPerUserQuota",
    "DelegationRequestsQuota",
    "DelegationRequests",
    "SAMLProviders",
    "SSHPublicKeys",
];

impl Query for iam::GetAccountSummaryRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let (view, account) = (call.view, call.account());
        let versions = view.managed_policies_of(account, None).map(|policy| policy.versions.len());
        let numbers = [
            ("Users", view.users_of(account, None).count()),
            ("UsersQuota", limits::USERS_PER_ACCOUNT),
            ("Groups", view.groups_of(account, None).count()),
            ("GroupsQuota", limits::GROUPS_PER_ACCOUNT),
            ("GroupsPerUserQuota", limits::GROUPS_PER_USER),
            ("Roles", view.roles_of(account, None).count()),
            ("RolesQuota", limits::ROLES_PER_ACCOUNT),
            ("Policies", view.managed_policies_of(account, None).count()),
            ("PoliciesQuota", limits::POLICIES_PER_ACCOUNT),
            ("PolicySizeQuota", limits::MAX_MANAGED_POLICY_CHARS),
            ("PolicyVersionsInUse", versions.sum()),
            (
                "PolicyVersionsInUseQuota",
                limits::POLICIES_PER_ACCOUNT * limits::MAX_POLICY_VERSIONS,
            ),
            ("VersionsPerPolicyQuota", limits::MAX_POLICY_VERSIONS),
            ("UserPolicySizeQuota", limits::MAX_USER_INLINE_CHARS),
            ("GroupPolicySizeQuota", limits::MAX_GROUP_INLINE_CHARS),
            ("RolePolicySizeQuota", limits::MAX_ROLE_INLINE_CHARS),
            ("AssumeRolePolicySizeQuota", keystead_policy::MAX_TRUST_POLICY_BYTES),
            ("AttachedPoliciesPerUserQuota", limits::MAX_ATTACHED_POLICIES),
            ("AttachedPoliciesPerGroupQuota", limits::MAX_ATTACHED_POLICIES),
            ("AttachedPoliciesPerRoleQuota", limits::MAX_ATTACHED_POLICIES),
            ("AccessKeysPerUserQuota", limits::ACCESS_KEYS_PER_OWNER),
            ("AccountAccessKeysPresent", view.access_keys_of(account, None).count()),
            ("Providers", view.oidc_providers_of(account).count()),
            ("GlobalEndpointTokenVersion", 2),
        ];
        let none = ALWAYS_ZERO_ENTRIES.iter().map(|name| (*name, 0));
        let all = numbers.into_iter().chain(none);
        let summary_map = all.map(|(name, number)| (name.to_owned(), number.to_string())).collect();
        Ok(Self::Output { summary_map })
    }
}

/// An entity in the response of GetAccountAuthorizationDetails.
enum ListedEntity<'v> {
    User(&'v Arc<User>),
    Group(&'v Arc<Group>),
    Role(&'v Arc<Role>),
    Policy(&'v Arc<ManagedPolicy>),
}

/// The kind and name of the last entity on a page. The kind is a letter from `KIND_ORDER`.
struct PageCursor(char, String);

/// The order in which entities are listed: users, groups, roles, policies.
const KIND_ORDER: [char; 4] = ['u', 'g', 'r', 'p'];

impl FromStr for PageCursor {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let kind = text.chars().next().filter(|kind| KIND_ORDER.contains(kind)).ok_or(())?;
        Ok(Self(kind, text[kind.len_utf8()..].to_owned()))
    }
}

impl PageCursor {
    /// Returns where the entities of `kind` resume: `Some(Some(name))` after that name,
    /// `Some(None)` at the first entity, or `None` if earlier pages have listed them all.
    fn resume_at<T: FromStr>(after: Option<&Self>, kind: char) -> Option<Option<T>> {
        let place = |of: char| KIND_ORDER.iter().position(|known| *known == of);
        match after {
            Some(Self(last, name)) if *last == kind => Some(name.parse().ok()),
            Some(Self(last, _)) if place(*last) > place(kind) => None,
            _ => Some(None),
        }
    }
}

/// The maximum size of one entity's inline policies in a response. The quotas do not count white
/// space, so a role's inline policies can exceed 20 MiB.
const MAX_INLINE_POLICY_BYTES: usize = 4 * 1024 * 1024;

impl ListedEntity<'_> {
    /// Rejects an entity whose inline policies are too large, as an entity must fit on one page.
    fn check_size(&self) -> Result<(), Fault> {
        let (arn, permissions) = match self {
            Self::User(user) => (user.arn().to_string(), &user.permissions),
            Self::Group(group) => (group.arn().to_string(), &group.permissions),
            Self::Role(role) => (role.arn().to_string(), &role.permissions),
            Self::Policy(_) => return Ok(()),
        };
        let bytes: usize = permissions.inline.values().map(|policy| policy.text.len()).sum();
        if bytes <= MAX_INLINE_POLICY_BYTES {
            return Ok(());
        }
        let text = format!(
            "The inline policies of {arn} have {bytes} bytes, and at most {MAX_INLINE_POLICY_BYTES} can \
             be shown. Put them again with less white space."
        );
        Err(Fault::new(FaultCode::LimitExceeded, text))
    }

    fn cursor(&self) -> String {
        match self {
            Self::User(user) => format!("u{}", user.name),
            Self::Group(group) => format!("g{}", group.name),
            Self::Role(role) => format!("r{}", role.name),
            Self::Policy(policy) => format!("p{}", policy.name),
        }
    }
}

impl Query for iam::GetAccountAuthorizationDetailsRequest {
    fn shown_uses(&self, _: Call<'_>) -> Option<UsesOf> {
        Some(UsesOf::AllIdentities)
    }

    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let listing =
            Listing::new(call, Self::OPERATION, "", self.marker.as_deref(), self.max_items);
        let after: Option<PageCursor> = listing.previous_last_id()?;
        let after = after.as_ref();
        let wanted =
            |kind: EntityType| self.filter.is_empty() || self.filter.contains(&i32::from(kind));
        let (view, account) = (call.view, call.account());
        let users = PageCursor::resume_at(after, 'u').filter(|_| wanted(EntityType::User));
        let users = users.iter().flat_map(|last| view.users_of(account, last.as_ref()));
        let groups = PageCursor::resume_at(after, 'g').filter(|_| wanted(EntityType::Group));
        let groups = groups.iter().flat_map(|last| view.groups_of(account, last.as_ref()));
        let roles = PageCursor::resume_at(after, 'r').filter(|_| wanted(EntityType::Role));
        let roles = roles.iter().flat_map(|last| view.roles_of(account, last.as_ref()));
        let policies =
            PageCursor::resume_at(after, 'p').filter(|_| wanted(EntityType::LocalManagedPolicy));
        let policies =
            policies.iter().flat_map(|last| view.managed_policies_of(account, last.as_ref()));
        // The AWS managed policies that are in use are listed on the first page.
        let is_used = |policy: &&Arc<ManagedPolicy>| {
            after.is_none()
                && wanted(EntityType::AwsManagedPolicy)
                && view.policy_uses_in_account(account, &policy.id).next().is_some()
        };
        let all = users.map(ListedEntity::User).chain(groups.map(ListedEntity::Group));
        let all =
            all.chain(roles.map(ListedEntity::Role)).chain(policies.map(ListedEntity::Policy));
        let aws = view.aws_policies().filter(is_used);
        let policies = aws.map(|policy| policy_detail(call, policy)).collect();
        let mut output = Self::Output { policies, ..Default::default() };
        let mut size = PageByteCounter::default();
        let page = listing.page_until_full(all, ListedEntity::cursor, |detail| {
            detail.check_size()?;
            let is_full = match detail {
                ListedEntity::User(user) => push_and_check_full(
                    &mut output.user_detail_list,
                    user_detail(call, user),
                    &mut size,
                ),
                ListedEntity::Group(group) => push_and_check_full(
                    &mut output.group_detail_list,
                    group_detail(call, group),
                    &mut size,
                ),
                ListedEntity::Role(role) => push_and_check_full(
                    &mut output.role_detail_list,
                    role_detail(call, role),
                    &mut size,
                ),
                ListedEntity::Policy(policy) => push_and_check_full(
                    &mut output.policies,
                    policy_detail(call, policy),
                    &mut size,
                ),
            };
            Ok(((), is_full))
        })?;
        output.is_truncated = Some(page.next_marker.is_some());
        output.marker = page.next_marker;
        Ok(output)
    }
}

/// Adds an item to one of a page's lists, and returns whether the page is full.
fn push_and_check_full<T: Serialize>(
    list: &mut Vec<T>,
    item: T,
    size: &mut PageByteCounter,
) -> bool {
    let is_full = size.add_and_check_full(&item);
    list.push(item);
    is_full
}

fn inline_policies(permissions: &Permissions) -> Vec<iam::PolicyDetail> {
    let shown = permissions.inline.iter().map(|(name, policy)| iam::PolicyDetail {
        policy_name: Some(name.to_string()),
        policy_document: Some(encode_document(&policy.text)),
    });
    shown.collect()
}

fn attached_policies(call: Call<'_>, permissions: &Permissions) -> Vec<iam::AttachedPolicy> {
    let policies = permissions.attached.iter().filter_map(|id| call.view.managed_policy(id));
    policies.map(|policy| to_response::to_attached_policy(policy)).collect()
}

fn user_detail(call: Call<'_>, user: &User) -> iam::UserDetail {
    let groups = user.groups.iter().filter_map(|id| call.view.group(id));
    iam::UserDetail {
        path: Some(user.path.to_string()),
        user_name: Some(user.name.to_string()),
        user_id: Some(user.id.to_string()),
        arn: Some(user.arn().to_string()),
        create_date: to_timestamp(user.created),
        user_policy_list: inline_policies(&user.permissions),
        group_list: groups.map(|group| group.name.to_string()).collect(),
        attached_managed_policies: attached_policies(call, &user.permissions),
        permissions_boundary: to_response::to_attached_boundary(call.view, user.boundary),
        tags: tags::to_list(&user.tags),
    }
}

fn group_detail(call: Call<'_>, group: &Group) -> iam::GroupDetail {
    iam::GroupDetail {
        path: Some(group.path.to_string()),
        group_name: Some(group.name.to_string()),
        group_id: Some(group.id.to_string()),
        arn: Some(group.arn().to_string()),
        create_date: to_timestamp(group.created),
        group_policy_list: inline_policies(&group.permissions),
        attached_managed_policies: attached_policies(call, &group.permissions),
    }
}

fn role_detail(call: Call<'_>, role: &Role) -> iam::RoleDetail {
    let trust = policy_text::policy_with_current_arns(call.view, &role.trust_policy);
    iam::RoleDetail {
        path: Some(role.path.to_string()),
        role_name: Some(role.name.to_string()),
        role_id: Some(role.id.to_string()),
        arn: Some(role.arn().to_string()),
        create_date: to_timestamp(role.created),
        assume_role_policy_document: Some(encode_document(&trust)),
        instance_profile_list: Vec::new(),
        role_policy_list: inline_policies(&role.permissions),
        attached_managed_policies: attached_policies(call, &role.permissions),
        permissions_boundary: to_response::to_attached_boundary(call.view, role.boundary),
        tags: tags::to_list(&role.tags),
        role_last_used: Some(to_response::role_last_used(call, role)),
    }
}

fn policy_detail(call: Call<'_>, policy: &ManagedPolicy) -> iam::ManagedPolicyDetail {
    let shown = to_response::detailed_policy(call, policy);
    let versions = policy.versions.iter().map(|version| iam::PolicyVersion {
        document: Some(encode_document(&version.policy.text)),
        ..to_response::version_summary(policy, version)
    });
    iam::ManagedPolicyDetail {
        policy_name: shown.policy_name,
        policy_id: shown.policy_id,
        arn: shown.arn,
        path: shown.path,
        default_version_id: shown.default_version_id,
        attachment_count: shown.attachment_count,
        permissions_boundary_usage_count: shown.permissions_boundary_usage_count,
        is_attachable: shown.is_attachable,
        description: shown.description,
        create_date: shown.create_date,
        update_date: shown.update_date,
        policy_version_list: versions.collect(),
    }
}
