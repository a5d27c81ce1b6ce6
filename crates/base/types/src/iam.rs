//! The unique ids, names, paths and ARNs of IAM entities.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::ids::text_type;
use crate::{AccountId, Arn, InvalidIdentifier, PARTITION};

/// The number of characters in a unique id after its prefix.
const ID_SUFFIX_LEN: usize = 17;

/// Defines the unique id of one kind of entity: an IAM prefix and 17 characters of `[A-Z0-9]`.
macro_rules! unique_id {
    ($(#[$doc:meta])* $name:ident, $prefix:literal, $kind:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name([u8; ID_SUFFIX_LEN]);

        impl $name {
            pub const PREFIX: &'static str = $prefix;
            /// The smallest id in sort order, from which a listing starts.
            pub const MIN: Self = Self([b'0'; ID_SUFFIX_LEN]);

            /// Creates an id from 17 random bytes, using five bits of each.
            pub fn from_random(bytes: [u8; ID_SUFFIX_LEN]) -> Self {
                const ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
                Self(bytes.map(|byte| ALPHABET[usize::from(byte & 31)]))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str($prefix)?;
                f.write_str(std::str::from_utf8(&self.0).map_err(|_| fmt::Error)?)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl FromStr for $name {
            type Err = InvalidIdentifier;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let allowed = |b: &u8| b.is_ascii_uppercase() || b.is_ascii_digit();
                text.strip_prefix($prefix)
                    .and_then(|rest| <[u8; ID_SUFFIX_LEN]>::try_from(rest.as_bytes()).ok())
                    .filter(|rest: &[u8; ID_SUFFIX_LEN]| rest.iter().all(allowed))
                    .map(Self)
                    .ok_or_else(|| InvalidIdentifier::new($kind, text))
            }
        }
    };
}

unique_id!(
    /// The unique id of a user. It is never reused, even for a user with the same name.
    UserId,
    "AIDA",
    "user id"
);
unique_id!(GroupId, "AGPA", "group id");
unique_id!(
    /// The unique id of a role. It is never reused, even for a role with the same name.
    RoleId,
    "AROA",
    "role id"
);
unique_id!(
    /// The unique id of a managed policy.
    PolicyId,
    "ANPA",
    "policy id"
);
unique_id!(
    /// The unique id of an OIDC provider, by which a session refers to its provider. AWS has no
    /// such id, and Keystead never shows it.
    OidcProviderId,
    "AOIP",
    "OIDC provider id"
);

/// Defines a name type of `[A-Za-z0-9_+=,.@-]`. Names keep their case, but IAM ignores it.
macro_rules! iam_name {
    ($(#[$doc:meta])* $name:ident, $most:literal, $kind:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// The maximum length in characters.
            pub const MAX_LEN: usize = $most;

            /// Returns the name in lower case, for IAM's case-insensitive comparison.
            pub fn case_folded(&self) -> Arc<str> {
                if self.0.bytes().any(|b| b.is_ascii_uppercase()) {
                    self.0.to_ascii_lowercase().into()
                } else {
                    self.0.clone()
                }
            }
        }

        text_type!($name);

        impl FromStr for $name {
            type Err = InvalidIdentifier;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let allowed = |b: u8| b.is_ascii_alphanumeric() || b"_+=,.@-".contains(&b);
                let well_formed =
                    (1..=$most).contains(&text.len()) && text.bytes().all(allowed);
                well_formed
                    .then(|| Self(text.into()))
                    .ok_or_else(|| InvalidIdentifier::new($kind, text))
            }
        }
    };
}

iam_name!(UserName, 64, "user name");
iam_name!(GroupName, 128, "group name");
iam_name!(RoleName, 64, "role name");
iam_name!(
    /// The name of a managed or an inline policy.
    PolicyName,
    128,
    "policy name"
);

/// The path of an IAM entity: `/`, or `/…/` with up to 512 visible ASCII characters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IamPath(Arc<str>);

impl Default for IamPath {
    fn default() -> Self {
        Self("/".into())
    }
}

text_type!(IamPath);

impl FromStr for IamPath {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let inner = || text.strip_prefix('/').and_then(|rest| rest.strip_suffix('/'));
        let nested = || {
            text.len() <= 512
                && inner().is_some_and(|inner| !inner.is_empty())
                && text.bytes().all(|b| b.is_ascii_graphic())
        };
        let well_formed = text == "/" || nested();
        well_formed.then(|| Self(text.into())).ok_or_else(|| InvalidIdentifier::new("path", text))
    }
}

const AWS_POLICY_ARN_PREFIX: &str = "arn:aws:iam::aws:policy/";

/// The kind and name of the entity in an IAM ARN.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IamResource {
    User(UserName),
    Group(GroupName),
    Role(RoleName),
    /// A managed policy.
    Policy(PolicyName),
}

/// `arn:aws:iam::<account>:<user|group|role|policy><path><name>`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IamArn {
    pub account: AccountId,
    pub path: IamPath,
    pub resource: IamResource,
}

impl IamArn {
    pub fn user_name(&self) -> Option<&UserName> {
        match &self.resource {
            IamResource::User(name) => Some(name),
            _ => None,
        }
    }

    pub fn role_name(&self) -> Option<&RoleName> {
        match &self.resource {
            IamResource::Role(name) => Some(name),
            _ => None,
        }
    }

    /// Returns the path and name without a leading slash, such as `team/alice`.
    pub fn path_and_name(&self) -> String {
        let name = match &self.resource {
            IamResource::User(name) => name.as_str(),
            IamResource::Group(name) => name.as_str(),
            IamResource::Role(name) => name.as_str(),
            IamResource::Policy(name) => name.as_str(),
        };
        format!("{}{name}", &self.path.as_str()[1..])
    }
}

impl fmt::Display for IamArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = match &self.resource {
            IamResource::User(name) => ("user", name.as_str()),
            IamResource::Group(name) => ("group", name.as_str()),
            IamResource::Role(name) => ("role", name.as_str()),
            IamResource::Policy(name) => ("policy", name.as_str()),
        };
        write!(f, "arn:{PARTITION}:iam::{}:{kind}{}{name}", self.account, self.path)
    }
}

impl FromStr for IamArn {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = || {
            let (account, entity) = match text.strip_prefix(AWS_POLICY_ARN_PREFIX) {
                Some(_) => (AccountId::AWS, Arn::parse(text)?.resource),
                None => Arn::parse_global(text, "iam")?,
            };
            // The path begins with the first slash and ends with the last.
            let (kind, rest) = entity.split_at(entity.find('/')?);
            let (path, name) = rest.split_at(rest.rfind('/')? + 1);
            let resource = match kind {
                "user" => IamResource::User(name.parse().ok()?),
                "group" => IamResource::Group(name.parse().ok()?),
                "role" => IamResource::Role(name.parse().ok()?),
                "policy" => IamResource::Policy(name.parse().ok()?),
                _ => return None,
            };
            Some(Self { account, path: path.parse().ok()?, resource })
        };
        read().ok_or_else(|| InvalidIdentifier::new("IAM ARN", text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unique_ids_round_trip_and_malformed_ones_are_rejected() {
        let text = "AIDAQ3EGVXKZ7N2YH5W40";
        assert_eq!(text.parse::<UserId>().unwrap().to_string(), text);
        assert!(text.parse::<GroupId>().is_err());
        for text in ["", "AIDA", "AIDAQ3EGVXKZ7N2YH5W4", "AIDAQ3EGVXKZ7N2YH5W405"] {
            assert!(text.parse::<UserId>().is_err(), "{text}");
        }
        assert!("AIDAq3EGVXKZ7N2YH5W40".parse::<UserId>().is_err());
        assert!("AIDAQ3EGVXKZ7N2YHÄ40".parse::<UserId>().is_err());
        for byte in [0, 31, 32, 255] {
            let made = GroupId::from_random([byte; 17]);
            assert_eq!(made.to_string().parse::<GroupId>().unwrap(), made);
            assert!(made.to_string().starts_with("AGPA"));
        }
    }

    #[test]
    fn names_are_validated_and_preserve_case_until_folded() {
        let name: UserName = "Alice@Example.com".parse().unwrap();
        assert_eq!(name.as_str(), "Alice@Example.com");
        assert_eq!(&*name.case_folded(), "alice@example.com");
        assert!("a".repeat(64).parse::<UserName>().is_ok());
        assert!("a".repeat(65).parse::<UserName>().is_err());
        assert!("a".repeat(128).parse::<GroupName>().is_ok());
        assert!("a".repeat(129).parse::<PolicyName>().is_err());
        assert!("_+=,.@-Z9".parse::<PolicyName>().is_ok());
        for text in ["", "a b", "a/b", "a:b", "ä", "a*"] {
            assert!(text.parse::<UserName>().is_err(), "{text}");
        }
    }

    #[test]
    fn paths_begin_and_end_with_a_slash() {
        for text in ["/", "/a/", "/a/b!/", "///"] {
            assert_eq!(text.parse::<IamPath>().unwrap().as_str(), text);
        }
        assert!(format!("/{}/", "a".repeat(510)).parse::<IamPath>().is_ok());
        assert!(format!("/{}/", "a".repeat(511)).parse::<IamPath>().is_err());
        for text in ["", "//", "a/", "/a", "/a b/", "/ä/"] {
            assert!(text.parse::<IamPath>().is_err(), "{text}");
        }
        assert_eq!(IamPath::default(), "/".parse().unwrap());
    }

    #[test]
    fn arns_round_trip() {
        for text in [
            "arn:aws:iam::111122223333:user/alice",
            "arn:aws:iam::111122223333:group/a/b/Devs",
            "arn:aws:iam::111122223333:role/service/Deploy",
            "arn:aws:iam::111122223333:policy/x:y/p",
            "arn:aws:iam::aws:policy/AdministratorAccess",
        ] {
            assert_eq!(text.parse::<IamArn>().unwrap().to_string(), text);
        }
        for text in [
            "arn:aws:iam::111122223333:root",
            "arn:aws:iam::111122223333:user/",
            "arn:aws:iam::111122223333:instance-profile/a",
            "arn:aws:iam::111122223333:user//a",
            "arn:aws:iam::aws:role/Admin",
            "arn:aws:iam:us-east-1:111122223333:user/a",
            "arn:aws-cn:iam::111122223333:user/a",
            "arn:aws:sts::111122223333:user/a",
        ] {
            assert!(text.parse::<IamArn>().is_err(), "{text}");
        }
    }
}
