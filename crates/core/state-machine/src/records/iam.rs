//! Converts IAM entities to and from their stored records.

use std::fmt::Display;
use std::str::FromStr;

use keystead_types::{AccountId, PolicyId, PolicyName, UnixMillis};
use prost::Message;

use crate::model::{
    Group, ManagedPolicy, OidcProvider, Permissions, Policy, PolicyVersion, Role, User,
};
use crate::proto;
use crate::records::Arc;

/// Looks up a policy document by id. Records hold only ids, because entities share equal documents.
pub(crate) type PolicyLookup<'a> = dyn Fn(&[u8]) -> Option<Arc<Policy>> + 'a;

pub(crate) fn encode_user(user: &User) -> Vec<u8> {
    proto::UserRecord {
        id: user.id.to_string(),
        account: user.account.number(),
        path: user.path.to_string(),
        name: user.name.to_string(),
        created_ms: user.created.0,
        tags: user.tags.clone(),
        inline_policies: inline_policy_records(&user.permissions),
        attached_policies: to_strings(&user.permissions.attached),
        boundary: user.boundary.map(|id| id.to_string()).unwrap_or_default(),
        groups: to_strings(&user.groups),
        rights_removed_at: user.rights_removed_at,
        sessions_valid_after_ms: user.sessions_valid_after.0,
    }
    .encode_to_vec()
}

pub(crate) fn read_user(record: proto::UserRecord, shared: &PolicyLookup<'_>) -> Option<User> {
    let permissions = read_permissions(shared, record.inline_policies, &record.attached_policies)?;
    Some(User {
        id: record.id.parse().ok()?,
        account: AccountId::from_number(record.account)?,
        path: record.path.parse().ok()?,
        name: record.name.parse().ok()?,
        created: UnixMillis(record.created_ms),
        tags: record.tags,
        permissions,
        boundary: read_boundary(&record.boundary)?,
        groups: parse_all(&record.groups)?,
        rights_removed_at: record.rights_removed_at,
        sessions_valid_after: UnixMillis(record.sessions_valid_after_ms),
    })
}

pub(crate) fn encode_role(role: &Role) -> Vec<u8> {
    proto::RoleRecord {
        id: role.id.to_string(),
        account: role.account.number(),
        path: role.path.to_string(),
        name: role.name.to_string(),
        description: role.description.to_string(),
        max_session_seconds: role.max_session_seconds,
        trust_policy_id: role.trust_policy.id.to_vec(),
        inline_policies: inline_policy_records(&role.permissions),
        attached_policies: to_strings(&role.permissions.attached),
        boundary: role.boundary.map(|id| id.to_string()).unwrap_or_default(),
        tags: role.tags.clone(),
        created_ms: role.created.0,
        rights_removed_at: role.rights_removed_at,
        sessions_valid_after_ms: role.sessions_valid_after.0,
    }
    .encode_to_vec()
}

pub(crate) fn read_role(record: proto::RoleRecord, shared: &PolicyLookup<'_>) -> Option<Role> {
    let permissions = read_permissions(shared, record.inline_policies, &record.attached_policies)?;
    let trust_policy = shared(&record.trust_policy_id)?;
    let role = Role {
        id: record.id.parse().ok()?,
        account: AccountId::from_number(record.account)?,
        path: record.path.parse().ok()?,
        name: record.name.parse().ok()?,
        description: record.description.into(),
        max_session_seconds: record.max_session_seconds,
        trust_policy: trust_policy.is_trust_policy().then_some(trust_policy)?,
        created: UnixMillis(record.created_ms),
        tags: record.tags,
        permissions,
        boundary: read_boundary(&record.boundary)?,
        rights_removed_at: record.rights_removed_at,
        sessions_valid_after: UnixMillis(record.sessions_valid_after_ms),
    };
    Some(role)
}

pub(crate) fn encode_oidc_provider(provider: &OidcProvider) -> Vec<u8> {
    proto::OidcProviderRecord {
        id: provider.id.to_string(),
        account: provider.account.number(),
        issuer: provider.issuer.to_string(),
        client_ids: provider.client_ids.clone(),
        thumbprints: provider.thumbprints.clone(),
        tags: provider.tags.clone(),
        created_ms: provider.created.0,
        rights_removed_at: provider.rights_removed_at,
    }
    .encode_to_vec()
}

pub(crate) fn read_oidc_provider(record: proto::OidcProviderRecord) -> Option<OidcProvider> {
    Some(OidcProvider {
        id: record.id.parse().ok()?,
        account: AccountId::from_number(record.account)?,
        issuer: record.issuer.parse().ok()?,
        client_ids: record.client_ids,
        thumbprints: record.thumbprints,
        tags: record.tags,
        created: UnixMillis(record.created_ms),
        rights_removed_at: record.rights_removed_at,
    })
}

pub(crate) fn encode_group(group: &Group) -> Vec<u8> {
    proto::GroupRecord {
        id: group.id.to_string(),
        account: group.account.number(),
        path: group.path.to_string(),
        name: group.name.to_string(),
        created_ms: group.created.0,
        inline_policies: inline_policy_records(&group.permissions),
        attached_policies: to_strings(&group.permissions.attached),
        rights_removed_at: group.rights_removed_at,
    }
    .encode_to_vec()
}

pub(crate) fn read_group(record: proto::GroupRecord, shared: &PolicyLookup<'_>) -> Option<Group> {
    let permissions = read_permissions(shared, record.inline_policies, &record.attached_policies)?;
    Some(Group {
        id: record.id.parse().ok()?,
        account: AccountId::from_number(record.account)?,
        path: record.path.parse().ok()?,
        name: record.name.parse().ok()?,
        created: UnixMillis(record.created_ms),
        permissions,
        rights_removed_at: record.rights_removed_at,
    })
}

pub(crate) fn encode_managed_policy(policy: &ManagedPolicy) -> Vec<u8> {
    let version = |version: &PolicyVersion| proto::PolicyVersionRecord {
        number: version.number,
        policy_id: version.policy.id.to_vec(),
        created_ms: version.created.0,
    };
    proto::ManagedPolicyRecord {
        id: policy.id.to_string(),
        account: policy.account.number(),
        path: policy.path.to_string(),
        name: policy.name.to_string(),
        description: policy.description.to_string(),
        created_ms: policy.created.0,
        updated_ms: policy.updated.0,
        versions: policy.versions.iter().map(version).collect(),
        default_version: policy.default_version,
        latest_version: policy.highest_version_used,
        tags: policy.tags.clone(),
        rights_removed_at: policy.rights_removed_at,
    }
    .encode_to_vec()
}

pub(crate) fn read_managed_policy(
    record: proto::ManagedPolicyRecord,
    shared: &PolicyLookup<'_>,
) -> Option<ManagedPolicy> {
    let version = |version: &proto::PolicyVersionRecord| {
        Some(PolicyVersion {
            number: version.number,
            policy: shared(&version.policy_id)?,
            created: UnixMillis(version.created_ms),
        })
    };
    let policy = ManagedPolicy {
        id: record.id.parse().ok()?,
        account: AccountId::from_number(record.account)?,
        path: record.path.parse().ok()?,
        name: record.name.parse().ok()?,
        description: record.description.into(),
        created: UnixMillis(record.created_ms),
        updated: UnixMillis(record.updated_ms),
        versions: record.versions.iter().map(version).collect::<Option<_>>()?,
        default_version: record.default_version,
        highest_version_used: record.latest_version,
        tags: record.tags,
        rights_removed_at: record.rights_removed_at,
    };
    policy.version(policy.default_version)?;
    Some(policy)
}

fn inline_policy_records(permissions: &Permissions) -> Vec<proto::InlinePolicyRecord> {
    let record = |(name, policy): (&PolicyName, &Arc<Policy>)| proto::InlinePolicyRecord {
        name: name.to_string(),
        policy_id: policy.id.to_vec(),
    };
    permissions.inline.iter().map(record).collect()
}

fn read_permissions(
    shared: &PolicyLookup<'_>,
    inline: Vec<proto::InlinePolicyRecord>,
    attached: &[String],
) -> Option<Permissions> {
    let read = |record: proto::InlinePolicyRecord| {
        Some((record.name.parse().ok()?, shared(&record.policy_id)?))
    };
    let inline = inline.into_iter().map(read).collect::<Option<_>>()?;
    Some(Permissions { inline, attached: parse_all(attached)? })
}

/// Returns `Some(None)` if there is no permissions boundary, and `None` if the id is malformed.
#[allow(clippy::option_option, reason = "the outer one is a record that makes no sense")]
fn read_boundary(id: &str) -> Option<Option<PolicyId>> {
    if id.is_empty() { Some(None) } else { id.parse().ok().map(Some) }
}

fn to_strings<'a, T: Display + 'a>(ids: impl IntoIterator<Item = &'a T>) -> Vec<String> {
    ids.into_iter().map(ToString::to_string).collect()
}

fn parse_all<T: FromStr, C: FromIterator<T>>(texts: &[String]) -> Option<C> {
    texts.iter().map(|text| text.parse().ok()).collect()
}
