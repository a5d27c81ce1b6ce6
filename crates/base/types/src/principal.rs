//! Authenticated principals and their ARNs.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::{
    AccountId, Arn, IamArn, InvalidIdentifier, PARTITION, RoleName, ServiceName, ShortText,
};

/// An authenticated principal, of one of AWS's principal types.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Principal {
    /// The account itself: its root credential.
    Root(AccountId),
    User {
        account: AccountId,
        /// Path and name without a leading slash, such as `alice` or `team/alice`.
        name: Arc<str>,
        /// The unique id, `AIDA…`, which is never reused.
        id: Arc<str>,
    },
    /// A session of a role of the account.
    Session {
        account: AccountId,
        /// Path and name of the role without a leading slash.
        role: Arc<str>,
        /// The unique id of the role, `AROA…`, which is never reused.
        id: Arc<str>,
        /// The session name, chosen by the caller that assumed the role.
        session: Arc<str>,
    },
    /// A federated user: temporary credentials that an IAM user requested with GetFederationToken.
    Federated {
        account: AccountId,
        /// The name that the requesting user gave the federated user.
        name: Arc<str>,
        /// The path and name of the requesting user, without a leading slash.
        user: Arc<str>,
        /// The unique id of the requesting user.
        id: Arc<str>,
    },
    /// A service that acts on its own behalf.
    Service {
        /// A dedicated account that holds the service's keys. It has no other principals.
        account: AccountId,
        /// The name, such as `s3.amazonaws.com`.
        name: ServiceName,
    },
}

impl Principal {
    pub fn account(&self) -> AccountId {
        match self {
            Self::Root(account)
            | Self::User { account, .. }
            | Self::Session { account, .. }
            | Self::Federated { account, .. }
            | Self::Service { account, .. } => *account,
        }
    }

    /// Returns the unique id that STS and the audit trail show: the account id (root, service), the
    /// user id, `role id:session name` (role session) or `account id:name` (federated user).
    pub fn unique_id(&self) -> String {
        match self {
            Self::Root(account) | Self::Service { account, .. } => {
                account.text().as_str().to_owned()
            }
            Self::User { id, .. } => id.to_string(),
            Self::Session { id, session, .. } => [id, ":", session].concat(),
            Self::Federated { account, name, .. } => format!("{account}:{name}"),
        }
    }

    pub fn user_id(&self) -> Option<&str> {
        match self {
            Self::User { id, .. } => Some(id),
            _ => None,
        }
    }

    /// Returns the unique id of an IAM user. For a federated user, returns the requesting user's.
    pub fn underlying_user_id(&self) -> Option<&str> {
        self.entity_id().filter(|_| self.role_id().is_none())
    }

    /// Returns the unique id of the role if the principal is a role session.
    pub fn role_id(&self) -> Option<&str> {
        match self {
            Self::Session { id, .. } => Some(id),
            _ => None,
        }
    }

    /// Returns the unique id of the user or role whose policies apply. The root has none.
    pub fn entity_id(&self) -> Option<&str> {
        match self {
            Self::Federated { id, .. } => Some(id),
            _ => self.user_id().or_else(|| self.role_id()),
        }
    }

    /// The name of a user, without its path.
    pub fn user_name(&self) -> Option<&str> {
        match self {
            Self::User { name, .. } => Some(without_path(name)),
            _ => None,
        }
    }

    pub fn role_arn(&self) -> Option<String> {
        match self {
            Self::Session { account, role, .. } => Some(iam_arn(*account, "role/", role)),
            _ => None,
        }
    }

    /// Returns the name of the role, without its path, if the principal is a role session.
    pub fn role_name(&self) -> Option<&str> {
        match self {
            Self::Session { role, .. } => Some(without_path(role)),
            _ => None,
        }
    }

    /// Returns the value of `userIdentity.type` in the audit trail.
    pub fn audit_identity_type(&self) -> &'static str {
        match self {
            Self::Root(_) => "Root",
            Self::User { .. } => "IAMUser",
            Self::Session { .. } => "AssumedRole",
            Self::Federated { .. } => "FederatedUser",
            Self::Service { .. } => "AWSService",
        }
    }

    pub fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::Service { name, .. } => Some(name),
            _ => None,
        }
    }

    /// Returns the ARN that a command records as its author. A service is recorded as the root of
    /// its account. A federated user is recorded as the user who requested the credentials.
    pub fn author_arn(&self) -> String {
        match self {
            Self::Service { account, .. } => Self::Root(*account).to_string(),
            Self::Federated { account, user, .. } => {
                format!("arn:{PARTITION}:iam::{account}:user/{user}")
            }
            Self::Root(_) | Self::User { .. } | Self::Session { .. } => self.to_string(),
        }
    }
}

/// Returns `arn:aws:iam::ACCOUNT:`, followed by `kind` and `name`.
pub fn iam_arn(account: AccountId, kind: &str, name: &str) -> String {
    let mut arn = String::with_capacity(32 + kind.len() + name.len());
    arn.extend(["arn:", PARTITION, ":iam::", account.text().as_str(), ":", kind, name]);
    arn
}

fn without_path(name: &str) -> &str {
    name.rsplit_once('/').map_or(name, |(_, name)| name)
}

/// Formats the principal's ARN, or the name of a service.
impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (service, resource): (_, &[&str]) = match self {
            Self::Root(_) => (":iam::", &[":root"]),
            Self::User { name, .. } => (":iam::", &[":user/", name]),
            Self::Session { role, session, .. } => {
                (":sts::", &[":assumed-role/", without_path(role), "/", session])
            }
            Self::Federated { name, .. } => (":sts::", &[":federated-user/", name]),
            Self::Service { name, .. } => return name.fmt(f),
        };
        let mut start = ShortText::<32>::new();
        self.account().append_to(start.push("arn:").push(PARTITION).push(service));
        start.fmt(f)?;
        resource.iter().try_for_each(|part| f.write_str(part))
    }
}

/// The name of a session: 2 to 64 characters of `[A-Za-z0-9_+=,.@-]`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionName(Arc<str>);

impl SessionName {
    /// Returns a valid name for any text, by replacing the characters that are not allowed.
    pub fn fitting(text: &str) -> String {
        let fit =
            |c: char| if c.is_ascii_alphanumeric() || "_+=,.@-".contains(c) { c } else { '-' };
        let name: String = text.chars().take(64).map(fit).collect();
        if name.len() < 2 { format!("{name}--") } else { name }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for SessionName {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, InvalidIdentifier> {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || b"_+=,.@-".contains(&b);
        let well_formed = (2..=64).contains(&text.len()) && text.bytes().all(allowed);
        well_formed
            .then(|| Self(text.into()))
            .ok_or_else(|| InvalidIdentifier::new("session name", text))
    }
}

/// `arn:aws:sts::<account>:assumed-role/<role>/<session>`: the ARN of a role session. It omits the
/// role's path. The role need not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionArn {
    pub account: AccountId,
    pub role: RoleName,
    pub session: SessionName,
}

impl FromStr for SessionArn {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, InvalidIdentifier> {
        let read = || {
            let (account, resource) = Arn::parse_global(text, "sts")?;
            let (role, session) = resource.strip_prefix("assumed-role/")?.split_once('/')?;
            Some(Self { account, role: role.parse().ok()?, session: session.parse().ok()? })
        };
        read().ok_or_else(|| InvalidIdentifier::new("session ARN", text))
    }
}

/// The ARN of an account's root or of an IAM user. The principal need not exist.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RootOrUserArn {
    /// The account itself.
    Root(AccountId),
    User(IamArn),
}

impl RootOrUserArn {
    pub fn account(&self) -> AccountId {
        match self {
            Self::Root(account) => *account,
            Self::User(arn) => arn.account,
        }
    }
}

impl fmt::Display for RootOrUserArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root(account) => write!(f, "arn:{PARTITION}:iam::{account}:root"),
            Self::User(arn) => arn.fmt(f),
        }
    }
}

impl FromStr for RootOrUserArn {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, InvalidIdentifier> {
        let root = || {
            let (account, resource) = Arn::parse_global(text, "iam")?;
            (resource == "root").then_some(Self::Root(account))
        };
        let user = || {
            let arn: IamArn = text.parse().ok()?;
            arn.user_name().is_some().then_some(Self::User(arn))
        };
        root().or_else(user).ok_or_else(|| InvalidIdentifier::new("principal", text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_session_arns_format_and_parse() {
        let account = "111122223333".parse().unwrap();
        let text = "arn:aws:sts::111122223333:assumed-role/deploy/ci-1";
        let role: Arc<str> = "team/deploy".into();
        let id: Arc<str> = "AROAQ3EGVXKZ7N2YH5W40".into();
        let session = Principal::Session { account, role, id, session: "ci-1".into() };
        assert_eq!(session.to_string(), text);
        assert_eq!(session.unique_id(), "AROAQ3EGVXKZ7N2YH5W40:ci-1");
        assert_eq!(session.user_id(), None);
        assert_eq!(session.role_name(), Some("deploy"));
        let role_arn = "arn:aws:iam::111122223333:role/team/deploy";
        assert_eq!(session.role_arn().as_deref(), Some(role_arn));
        let parsed: SessionArn = text.parse().unwrap();
        assert_eq!((parsed.role.as_str(), parsed.session.as_str()), ("deploy", "ci-1"));
        for text in [
            "",
            role_arn,
            "arn:aws:sts::111122223333:assumed-role/deploy",
            "arn:aws:sts::111122223333:assumed-role/deploy/a",
            "arn:aws:sts::111122223333:assumed-role/deploy/a b",
            "arn:aws:sts::111122223333:assumed-role/team/deploy/ci-1",
            "arn:aws:iam::111122223333:assumed-role/deploy/ci-1",
            "arn:aws:sts:us-east-1:111122223333:assumed-role/deploy/ci-1",
        ] {
            assert!(text.parse::<SessionArn>().is_err(), "{text}");
        }
    }

    #[test]
    fn principal_arns_round_trip_and_malformed_ones_are_rejected() {
        for text in [
            "arn:aws:iam::111122223333:root",
            "arn:aws:iam::111122223333:user/alice",
            "arn:aws:iam::111122223333:user/team/a.b@c-d_e+f=g,h",
        ] {
            assert_eq!(text.parse::<RootOrUserArn>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "arn:aws:iam::111122223333:user",
            "arn:aws:iam::111122223333:user/",
            "arn:aws:iam::111122223333:user/a*",
            "arn:aws:iam::111122223333:group/a",
            "arn:aws:iam::111122223333:root/a",
            "arn:aws:iam:us-east-1:111122223333:root",
            "arn:aws:sts::111122223333:root",
            "arn:aws-cn:iam::111122223333:root",
            "arn:aws:iam::11112222333:root",
        ] {
            assert!(text.parse::<RootOrUserArn>().is_err(), "{text}");
        }
    }
}
