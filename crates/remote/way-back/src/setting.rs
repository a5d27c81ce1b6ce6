//! The things that a change can set. A setting without a value does not exist, or is off.

use std::cmp::Ordering;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Setting {
    /// Of the key with this ARN.
    Key(String, KeyPart),
    /// The value is the ARN of the alias's key.
    Alias {
        account: String,
        name: String,
    },
    Iam(Entity, IamPart),
    /// An access key, a session or an enrolled certificate. The value is `Active` or `Inactive`.
    Credential(String),
    /// The value is the role and the key of a KMIP client.
    Enrolment {
        account: String,
        fingerprint: String,
    },
    RevokedPerson {
        account: String,
        issuer: String,
        subject: String,
    },
    /// Of the account, service, operator, Region or key store with this name.
    Switch(Switch, String),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeyPart {
    /// The value is `Key` or `Replica`.
    Existence,
    Policy,
    /// `Enabled`, `Disabled` or `PendingDeletion`.
    State,
    Description,
    RotationDays,
    PrimaryRegion,
    MinimumVersions,
    Tag(String),
    /// The value is the parameters of CreateGrant.
    Grant(String),
    DestroyedStoredKey(String),
}

/// A user, group, role, managed policy or OIDC provider. It stays the same when it is renamed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entity {
    pub account: String,
    pub kind: Kind,
    /// The name that it had first. For a policy or a provider, the ARN.
    pub name: Name,
    /// Tells it from entities that had this name before they were renamed.
    pub number: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    User,
    Group,
    Role,
    Policy,
    Provider,
}

impl Kind {
    /// Returns the kind of a user's or a role's ARN.
    pub fn of_principal(arn: &str) -> Option<Self> {
        match arn.splitn(6, ':').nth(5)?.split_once('/')?.0 {
            "user" => Some(Self::User),
            "role" => Some(Self::Role),
            _ => None,
        }
    }

    /// Returns the word that the names of IAM's operations have for it.
    pub fn word(self) -> &'static str {
        match self {
            Self::User => "User",
            Self::Group => "Group",
            Self::Role => "Role",
            Self::Policy => "Policy",
            Self::Provider => "OpenIDConnectProvider",
        }
    }

    /// Returns the parameter that names an entity in a request.
    pub fn parameter(self) -> String {
        let suffix = if matches!(self, Self::Policy | Self::Provider) { "Arn" } else { "Name" };
        format!("{}{suffix}", self.word())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IamPart {
    /// The value is the id of the event that created the entity.
    Existence,
    Name,
    Path,
    Description,
    MaxSessionDuration,
    Trust,
    Boundary,
    /// The default version of a managed policy.
    Document,
    DefaultVersion,
    Version(String),
    InlinePolicy(Name),
    AttachedPolicy(Entity),
    /// Of a user.
    Group(Entity),
    /// Of a user. The value is the id of the event that created the access key.
    AccessKey(String),
    Tag(Name),
    ClientId(String),
    Thumbprints,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Switch {
    AccountIsActive,
    ServiceIsActive,
    OperatorIsExcluded,
    DualControl,
    OperatorRenewal,
    RegionIsPeer,
    KeyStoreIsConnected,
}

/// A name in IAM, which ignores case.
#[derive(Debug, Clone)]
pub(crate) struct Name(pub String);

impl Ord for Name {
    fn cmp(&self, other: &Self) -> Ordering {
        let own = self.0.chars().flat_map(char::to_lowercase);
        own.cmp(other.0.chars().flat_map(char::to_lowercase))
    }
}

impl PartialOrd for Name {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Name {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Name {}

impl Entity {
    pub fn part(&self, part: IamPart) -> Setting {
        Setting::Iam(self.clone(), part)
    }
}

impl KeyPart {
    pub fn of(self, key: &str) -> Setting {
        Setting::Key(key.to_owned(), self)
    }
}

impl Setting {
    /// Returns the existence of the key or entity to which the setting belongs.
    pub fn owner(&self) -> Option<Self> {
        match self {
            Self::Key(key, _) => Some(KeyPart::Existence.of(key)),
            Self::Iam(entity, _) => Some(entity.part(IamPart::Existence)),
            _ => None,
        }
    }

    /// Whether its value is a policy, of which an edit may keep some statements.
    pub fn is_document(&self) -> bool {
        matches!(
            self,
            Self::Key(_, KeyPart::Policy)
                | Self::Iam(_, IamPart::Trust | IamPart::Document | IamPart::InlinePolicy(_))
        )
    }
}
