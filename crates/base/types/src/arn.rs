//! Amazon Resource Names: a generic ARN, key ARNs and alias ARNs.

use std::fmt;
use std::str::FromStr;

use crate::short_text::ShortText;
use crate::{AccountId, AliasName, InvalidIdentifier, KeyId, Region};

/// The only supported partition.
pub const PARTITION: &str = "aws";

/// `arn:partition:service:region:account:resource`, split but not interpreted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Arn<'a> {
    pub partition: &'a str,
    pub service: &'a str,
    /// The Region, such as `us-east-1`; empty for global services.
    pub region: &'a str,
    /// The account id: twelve digits, or empty.
    pub account: &'a str,
    /// The rest of the ARN, which may contain colons.
    pub resource: &'a str,
}

impl<'a> Arn<'a> {
    /// Splits a string at its first five colons. Returns `None` if it is not an ARN.
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.splitn(6, ':');
        if parts.next()? != "arn" {
            return None;
        }
        let arn = Self {
            partition: parts.next()?,
            service: parts.next()?,
            region: parts.next()?,
            account: parts.next()?,
            resource: parts.next()?,
        };
        (!arn.partition.is_empty() && !arn.service.is_empty() && !arn.resource.is_empty())
            .then_some(arn)
    }

    /// Parses an ARN of the global service `service`, such as `iam`. Returns account and resource.
    pub(crate) fn parse_global(text: &'a str, service: &str) -> Option<(AccountId, &'a str)> {
        let arn = Self::parse(text)?;
        let ours = arn.partition == PARTITION && arn.service == service && arn.region.is_empty();
        Some((ours.then_some(arn.account)?.parse().ok()?, arn.resource))
    }
}

/// `arn:aws:kms:<region>:<account>:key/<id>`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyArn {
    pub region: Region,
    pub account: AccountId,
    pub id: KeyId,
}

impl KeyArn {
    pub fn text(&self) -> ShortText<112> {
        // The name of a Region has at most 32 bytes.
        let mut text = ShortText::new();
        text.push("arn:").push(PARTITION).push(":kms:").push(self.region.as_str()).push(":");
        self.account.append_to(&mut text);
        self.id.append_to(text.push(":key/"));
        text
    }
}

impl fmt::Display for KeyArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text().fmt(f)
    }
}

impl FromStr for KeyArn {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = || {
            let (region, account, resource) = parse_kms_arn(text)?;
            Some(Self { region, account, id: resource.strip_prefix("key/")?.parse().ok()? })
        };
        read().ok_or_else(|| InvalidIdentifier::new("key ARN", text))
    }
}

/// `arn:aws:kms:<region>:<account>:alias/<name>`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AliasArn {
    pub region: Region,
    pub account: AccountId,
    /// The alias name, including `alias/`.
    pub name: AliasName,
}

impl fmt::Display for AliasArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { region, account, name } = self;
        write!(f, "arn:{PARTITION}:kms:{region}:{account}:{name}")
    }
}

impl FromStr for AliasArn {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = || {
            let (region, account, resource) = parse_kms_arn(text)?;
            Some(Self { region, account, name: resource.parse().ok()? })
        };
        read().ok_or_else(|| InvalidIdentifier::new("alias ARN", text))
    }
}

fn parse_kms_arn(text: &str) -> Option<(Region, AccountId, &str)> {
    let arn = Arn::parse(text)?;
    let ours = arn.partition == PARTITION && arn.service == "kms";
    ours.then_some((arn.region.parse().ok()?, arn.account.parse().ok()?, arn.resource))
}

/// A key ARN or an alias ARN.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum KmsArn {
    Key(KeyArn),
    Alias(AliasArn),
}

impl From<KeyArn> for KmsArn {
    fn from(arn: KeyArn) -> Self {
        Self::Key(arn)
    }
}

impl From<AliasArn> for KmsArn {
    fn from(arn: AliasArn) -> Self {
        Self::Alias(arn)
    }
}

impl fmt::Display for KmsArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(arn) => arn.fmt(f),
            Self::Alias(arn) => arn.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_and_alias_arns_round_trip() {
        let key = "arn:aws:kms:us-east-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab";
        assert_eq!(key.parse::<KeyArn>().unwrap().to_string(), key);
        let alias = "arn:aws:kms:us-east-1:111122223333:alias/a/b";
        assert_eq!(alias.parse::<AliasArn>().unwrap().to_string(), alias);
        assert!(alias.parse::<KeyArn>().is_err());
        assert!(key.parse::<AliasArn>().is_err());
    }

    #[test]
    fn malformed_arns_are_rejected() {
        for text in ["", "arn", "arn:aws:kms:::", "arn:aws:kms:x:y", "urn:aws:kms:a:b:c"] {
            assert!(Arn::parse(text).is_none(), "{text}");
        }
    }
}
