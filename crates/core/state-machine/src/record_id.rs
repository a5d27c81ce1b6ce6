//! Identifies what a difference or a revocation is about.

use std::fmt;
use std::num::NonZeroU32;

use keystead_types::{
    AccessKeyId, AccountId, AliasName, GrantId, KeyId, NodeId, Region, lower_hex,
};

/// The subject of a finding. Code decides by this value, and operators read its `Display`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordId {
    /// A key, together with its policy, its tags and its material.
    Key(KeyId),
    VaultVersion {
        key: KeyId,
        version: NonZeroU32,
    },
    Replica {
        key: KeyId,
        region: Region,
    },
    Alias {
        account: AccountId,
        name: AliasName,
        target: KeyId,
    },
    Grant {
        key: KeyId,
        id: GrantId,
    },
    KeyStore(String),
    StoredKey {
        key: KeyId,
        id: String,
    },
    /// The fingerprint of a client's certificate.
    KmipClient(Vec<u8>),
    /// The description of a revoked session, certificate, user or person.
    Credential(String),
    Mount(String),
    TransitTokens,
    Account(AccountId),
    AccountRoot(AccountId),
    AccountMembers(AccountId),
    AccessKey(AccessKeyId),
    AccessKeySessions(AccessKeyId),
    /// The ARN of a user, a group, a role, a managed policy or an OIDC provider.
    IamEntity(String),
    JoinToken(NodeId),
    Seal(String),
    Authority,
    Operator(String),
    DualControl,
    RegionIdentity,
    RegionPeer(Region),
    /// The name of something that was compared byte by byte, whatever it means. All findings of
    /// `View::differences` have this subject, and no others do.
    Raw(String),
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(key) => write!(f, "{key}"),
            Self::VaultVersion { key, version } => write!(f, "{key}, version {version} from Vault"),
            Self::Replica { key, region } => write!(f, "{key} in {region}"),
            Self::Alias { account, name, target } => {
                write!(f, "{name} of account {account}, for key {target}")
            }
            Self::Grant { key, id } => write!(f, "{id} on key {key}"),
            Self::StoredKey { key, id } => write!(f, "{id} of key {key}"),
            Self::KmipClient(fingerprint) => f.write_str(&lower_hex(fingerprint)),
            Self::TransitTokens => f.write_str("tokens of the transit API"),
            Self::Account(account) => write!(f, "{account}"),
            Self::AccountRoot(account) => write!(f, "the root of account {account}"),
            Self::AccountMembers(account) => write!(f, "everybody in account {account}"),
            Self::AccessKey(id) => write!(f, "{id}"),
            Self::AccessKeySessions(id) => write!(f, "access key {id}"),
            Self::JoinToken(node) => write!(f, "of node {node}"),
            Self::Authority => f.write_str("the CA of the members"),
            Self::DualControl => f.write_str("over the root of trust"),
            Self::RegionIdentity => f.write_str("the keys by which peers know this Region"),
            Self::RegionPeer(region) => write!(f, "{region}"),
            Self::KeyStore(name)
            | Self::Credential(name)
            | Self::Mount(name)
            | Self::IamEntity(name)
            | Self::Seal(name)
            | Self::Operator(name)
            | Self::Raw(name) => f.write_str(name),
        }
    }
}
