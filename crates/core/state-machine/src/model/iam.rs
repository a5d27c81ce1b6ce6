//! The entities of IAM.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use keystead_types::{
    AccountId, GroupId, GroupName, IamArn, IamPath, IamResource, Issuer, OidcProviderArn,
    OidcProviderId, PolicyId, PolicyName, RoleId, RoleName, UnixMillis, UserId, UserName,
};

use crate::model::Policy;

/// The policies of a user, a group or a role.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Permissions {
    pub inline: BTreeMap<PolicyName, Arc<Policy>>,
    pub attached: BTreeSet<PolicyId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    pub id: UserId,
    pub account: AccountId,
    pub path: IamPath,
    /// Unique in the account, ignoring case.
    pub name: UserName,
    pub created: UnixMillis,
    /// The tags. No two tag keys differ only in case.
    pub tags: BTreeMap<String, String>,
    pub permissions: Permissions,
    pub boundary: Option<PolicyId>,
    pub groups: BTreeSet<GroupId>,
    /// The log index of the last change that may have removed a permission.
    pub rights_removed_at: u64,
    /// Sessions that were issued before this time are revoked. Zero means no revocation.
    pub sessions_valid_after: UnixMillis,
}

impl User {
    pub fn arn(&self) -> IamArn {
        let resource = IamResource::User(self.name.clone());
        IamArn { account: self.account, path: self.path.clone(), resource }
    }
}

/// An IAM role, which users, services and federated identities assume to get a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Role {
    pub id: RoleId,
    pub account: AccountId,
    pub path: IamPath,
    /// Unique in the account, ignoring case. A role cannot be renamed.
    pub name: RoleName,
    pub description: Box<str>,
    pub max_session_seconds: u32,
    pub trust_policy: Arc<Policy>,
    pub created: UnixMillis,
    /// The tags. No two tag keys differ only in case.
    pub tags: BTreeMap<String, String>,
    pub permissions: Permissions,
    pub boundary: Option<PolicyId>,
    /// The log index of the last change that may have removed a permission.
    pub rights_removed_at: u64,
    /// Sessions that were issued before this time are revoked. Zero means no revocation.
    pub sessions_valid_after: UnixMillis,
}

impl Role {
    pub fn arn(&self) -> IamArn {
        let resource = IamResource::Role(self.name.clone());
        IamArn { account: self.account, path: self.path.clone(), resource }
    }
}

/// An OpenID Connect identity provider whose tokens an account accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OidcProvider {
    pub id: OidcProviderId,
    /// The account that accepts the provider's tokens.
    pub account: AccountId,
    /// The issuer of the tokens, unique in the account.
    pub issuer: Issuer,
    /// The accepted audiences, in the order in which they were added.
    pub client_ids: Vec<String>,
    /// The certificate thumbprints. They are stored and returned, but never checked.
    pub thumbprints: Vec<String>,
    /// Tag keys are case-sensitive once the cluster version is 9 or higher.
    pub tags: BTreeMap<String, String>,
    pub created: UnixMillis,
    /// The log index of the last change that may have removed a permission.
    pub rights_removed_at: u64,
}

impl OidcProvider {
    pub fn arn(&self) -> OidcProviderArn {
        OidcProviderArn { account: self.account, issuer: self.issuer.clone() }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    pub id: GroupId,
    pub account: AccountId,
    pub path: IamPath,
    /// Unique in the account, ignoring case.
    pub name: GroupName,
    pub created: UnixMillis,
    /// The policies that apply to the group's members.
    pub permissions: Permissions,
    /// The log index of the last change that may have removed a permission.
    pub rights_removed_at: u64,
}

impl Group {
    pub fn arn(&self) -> IamArn {
        let resource = IamResource::Group(self.name.clone());
        IamArn { account: self.account, path: self.path.clone(), resource }
    }
}

/// A policy that can be attached to several users, groups and roles. It has up to five versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManagedPolicy {
    pub id: PolicyId,
    pub account: AccountId,
    pub path: IamPath,
    /// Unique in the account, ignoring case.
    pub name: PolicyName,
    pub description: Box<str>,
    pub created: UnixMillis,
    /// The time of the last change to the versions.
    pub updated: UnixMillis,
    /// The versions, oldest first; never empty.
    pub versions: Vec<PolicyVersion>,
    /// The number of the default version, which is always in `versions`.
    pub default_version: u32,
    /// The highest version number ever used.
    pub highest_version_used: u32,
    /// Tag keys are case-sensitive once the cluster version is 9 or higher.
    pub tags: BTreeMap<String, String>,
    /// The log index of the last change that may have removed a permission.
    pub rights_removed_at: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyVersion {
    /// The version number, shown as `v1`; never reused.
    pub number: u32,
    pub policy: Arc<Policy>,
    pub created: UnixMillis,
}

impl ManagedPolicy {
    pub fn arn(&self) -> IamArn {
        let resource = IamResource::Policy(self.name.clone());
        IamArn { account: self.account, path: self.path.clone(), resource }
    }

    pub fn version(&self, number: u32) -> Option<&PolicyVersion> {
        self.versions.iter().find(|version| version.number == number)
    }

    /// Returns the default version. Authorisation evaluates only this version.
    pub fn default_version(&self) -> &PolicyVersion {
        self.version(self.default_version).expect("no record is read and no change made without it")
    }
}
