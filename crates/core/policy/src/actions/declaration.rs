//! What is declared about an action.

use keystead_types::KeyUsage;

use super::starts_with;

/// The start of the names of Keystead's own actions.
pub(crate) const OWN_PREFIX: &str = "keystead:";

#[derive(Debug, Clone, Copy)]
pub struct Declaration {
    pub name: &'static str,
    /// The resources on which a request may need the action.
    pub resources: &'static [ResourceType],
    /// The protocols whose requests need it. Without any, the action allows nothing.
    pub protocols: &'static [Protocol],
    /// Set if a key policy decides on the action.
    pub key_access: Option<KeyAccess>,
    pub keys: Keys,
    pub further_access: Option<FurtherAccess>,
    pub without_iam: WithoutIam,
}

/// Whether a policy that allows everything except `iam:*` gives an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WithoutIam {
    /// The action follows AWS's rules of evaluation.
    Given,
    /// The action manages the identities of others, so in AWS it would be an action of IAM.
    Withheld,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceType {
    /// Policies name it as `*`.
    Account,
    Key,
    Alias,
    User,
    Role,
    Group,
    Policy,
    OidcProvider,
    FederatedUser,
}

impl ResourceType {
    /// Returns the type as an ARN of IAM has it.
    pub fn name_in_iam(self) -> Option<&'static str> {
        match self {
            Self::User => Some("user"),
            Self::Role => Some("role"),
            Self::Group => Some("group"),
            Self::Policy => Some("policy"),
            Self::OidcProvider => Some("oidc-provider"),
            Self::Account | Self::Key | Self::Alias | Self::FederatedUser => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    AwsJson,
    /// The protocol of IAM and STS.
    AwsQuery,
    Grpc,
    Transit,
    Kv,
    Kmip,
    Tang,
    Xks,
    Kubernetes,
}

/// What an action does with a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyAccess {
    /// Uses the key material.
    Use,
    Read,
    Manage,
    /// Changes the stored keys under it.
    StoredKeys,
}

/// The keys with which a request can succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keys {
    Any,
    Symmetric,
    Usage(KeyUsage),
    /// Keys for MACs. The transit API also takes every other key that is in no custom key store.
    ForMacs,
    WithPublicKey,
    WithStoredKeys,
    WithVaultVersions,
}

/// How an action can add to the rights of its caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FurtherAccess {
    /// Adds any statement to the policies of the resource.
    Allows,
    /// Takes a policy away, and with it a Deny.
    RemovesDenial,
    /// Changes or removes a permissions boundary.
    LiftsBoundary,
    /// Changes tags or a name, which conditions can test.
    Relabels,
    /// Changes the aliases of a key, which conditions can test.
    ChangesAliases,
    /// Gives the rights of another user, role or group.
    Borrows,
    /// Makes a grant.
    Grants,
    /// Copies a key to another Region, with any policy.
    Replicates,
    /// Helps to enrol a certificate, whose holder has the rights of a role in KMIP.
    Enrols,
}

/// Declares an action on which no key policy decides.
pub(super) const fn declare(
    name: &'static str,
    resources: &'static [ResourceType],
    protocols: &'static [Protocol],
) -> Declaration {
    assert!(!starts_with(name, OWN_PREFIX), "declare an action `keystead:...` with `own`");
    unchecked(name, resources, protocols, WithoutIam::Given)
}

/// Declares one of Keystead's own actions. Policies that were written for AWS do not name it.
pub(super) const fn own(
    name: &'static str,
    resources: &'static [ResourceType],
    protocols: &'static [Protocol],
    without_iam: WithoutIam,
) -> Declaration {
    assert!(starts_with(name, OWN_PREFIX), "`own` is only for the actions `keystead:...`");
    unchecked(name, resources, protocols, without_iam)
}

const fn unchecked(
    name: &'static str,
    resources: &'static [ResourceType],
    protocols: &'static [Protocol],
    without_iam: WithoutIam,
) -> Declaration {
    Declaration {
        name,
        resources,
        protocols,
        key_access: None,
        keys: Keys::Any,
        further_access: None,
        without_iam,
    }
}

/// Declares an action on which the policy of a key decides.
pub(super) const fn on_key(
    name: &'static str,
    access: KeyAccess,
    protocols: &'static [Protocol],
) -> Declaration {
    let keys =
        if matches!(access, KeyAccess::StoredKeys) { Keys::WithStoredKeys } else { Keys::Any };
    Declaration { key_access: Some(access), keys, ..declare(name, &[ResourceType::Key], protocols) }
}

impl Declaration {
    pub(super) const fn gives(self, access: FurtherAccess) -> Self {
        Self { further_access: Some(access), ..self }
    }

    pub(super) const fn only(self, keys: Keys) -> Self {
        Self { keys, ..self }
    }

    pub(super) const fn on(self, resources: &'static [ResourceType]) -> Self {
        Self { resources, ..self }
    }
}
