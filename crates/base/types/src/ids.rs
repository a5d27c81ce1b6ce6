//! Identifiers, each with exactly one valid string form.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::short_text::{ShortText, write_hex};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid {kind}: {text:?}")]
pub struct InvalidIdentifier {
    kind: &'static str,
    text: String,
}

impl InvalidIdentifier {
    pub(crate) fn new(kind: &'static str, text: &str) -> Self {
        // Keep enough of the input to recognise it, but bound its size.
        Self { kind, text: text.chars().take(128).collect() }
    }
}

/// Implements `as_str` and `Display` for a type that wraps its validated text.
macro_rules! text_type {
    ($name:ident) => {
        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}
pub(crate) use text_type;

/// An AWS account: twelve decimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccountId(u64);

impl AccountId {
    /// The owner of AWS managed policies. Parsing and `from_number` never return this value.
    pub const AWS: Self = Self(u64::MAX);

    /// The account with this number; `None` above 999,999,999,999.
    pub fn from_number(number: u64) -> Option<Self> {
        (number < 1_000_000_000_000).then_some(Self(number))
    }

    /// The account as a number, for fixed-width row keys.
    pub fn number(self) -> u64 {
        self.0
    }

    pub fn text(self) -> ShortText<12> {
        let mut text = ShortText::new();
        self.append_to(&mut text);
        text
    }

    pub(crate) fn append_to<const N: usize>(self, text: &mut ShortText<N>) {
        if self == Self::AWS {
            text.push("aws")
        } else {
            text.push_digits(self.0, 12)
        };
    }
}

impl fmt::Display for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text().fmt(f)
    }
}

impl FromStr for AccountId {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let digits = text.len() == 12 && text.bytes().all(|b| b.is_ascii_digit());
        digits
            .then(|| text.parse().ok())
            .flatten()
            .and_then(Self::from_number)
            .ok_or_else(|| InvalidIdentifier::new("account id", text))
    }
}

/// A Region name such as `eu-central-1`, of the form `^([a-z]+-){2,3}\d+$`, 32 bytes at most.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Region(Arc<str>);

text_type!(Region);

impl FromStr for Region {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || InvalidIdentifier::new("Region", text);
        let (words, number) = text.rsplit_once('-').ok_or_else(invalid)?;
        let mut count = 0;
        let mut well_formed =
            text.len() <= 32 && !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit());
        for word in words.split('-') {
            count += 1;
            well_formed &= !word.is_empty() && word.bytes().all(|b| b.is_ascii_lowercase());
        }
        if well_formed && (2..=3).contains(&count) { Ok(Self(text.into())) } else { Err(invalid()) }
    }
}

/// A KMS key id: a lower-case UUID, or `mrk-` and 32 hex digits for a multi-Region key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId {
    bytes: [u8; 16],
    multi_region: bool,
}

impl KeyId {
    pub fn new(bytes: [u8; 16], multi_region: bool) -> Self {
        Self { bytes, multi_region }
    }

    /// A new single- or multi-Region id from 16 random bytes (a version 4 UUID, RFC 9562).
    pub fn from_random(mut bytes: [u8; 16], multi_region: bool) -> Self {
        set_uuid_v4_bits(&mut bytes);
        Self { bytes, multi_region }
    }

    pub fn bytes(&self) -> &[u8; 16] {
        &self.bytes
    }

    /// Whether the key is a multi-Region key (its text form starts with `mrk-`).
    pub fn is_multi_region(&self) -> bool {
        self.multi_region
    }

    pub(crate) fn append_to<const N: usize>(&self, text: &mut ShortText<N>) {
        if self.multi_region {
            text.push("mrk-").push_hex(&self.bytes);
        } else {
            text.push_uuid(&self.bytes);
        }
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = ShortText::<UUID_LEN>::new();
        self.append_to(&mut text);
        text.fmt(f)
    }
}

impl FromStr for KeyId {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = match text.strip_prefix("mrk-") {
            Some(digits) => parse_lower_hex(digits.as_bytes()).map(|bytes| Self::new(bytes, true)),
            None => parse_uuid(text).map(|bytes| Self::new(bytes, false)),
        };
        parsed.ok_or_else(|| InvalidIdentifier::new("key id", text))
    }
}

/// Defines an id of 32 bytes that is shown as 64 hex digits.
macro_rules! hex_id {
    ($(#[$doc:meta])* $name:ident, $kind:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name([u8; 32]);

        impl $name {
            pub fn new(bytes: [u8; 32]) -> Self {
                Self(bytes)
            }

            pub fn bytes(&self) -> &[u8; 32] {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                ShortText::<64>::new().push_hex(&self.0).fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = InvalidIdentifier;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                parse_lower_hex(text.as_bytes())
                    .map(Self)
                    .ok_or_else(|| InvalidIdentifier::new($kind, text))
            }
        }
    };
}

hex_id!(MaterialId, "key material id");
hex_id!(
    /// The random id of a grant.
    GrantId,
    "grant id"
);

/// An alias name with its prefix, such as `alias/payroll`: 7 to 256 bytes of `[a-zA-Z0-9/_-]`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AliasName(Arc<str>);

impl AliasName {
    pub const PUBLISHING_PREFIX: &str = "alias/well-known/jwks/";
    pub const PREFIX: &'static str = "alias/";
    /// The prefix of the names that are reserved for AWS managed keys.
    pub const RESERVED_PREFIX: &'static str = "alias/aws/";

    /// Returns the smallest name in sort order, from which a listing starts.
    pub fn min_value() -> Self {
        Self("alias/-".into())
    }

    pub fn is_reserved(&self) -> bool {
        self.0.starts_with(Self::RESERVED_PREFIX)
    }

    /// Whether an alias with this name puts its key into the account's public JWK Set.
    pub fn publishes_key(&self) -> bool {
        self.0.starts_with(Self::PUBLISHING_PREFIX)
    }
}

text_type!(AliasName);

impl FromStr for AliasName {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'/' | b'_' | b'-');
        let well_formed = text.len() <= 256
            && text.strip_prefix(Self::PREFIX).is_some_and(|name| !name.is_empty())
            && text.bytes().all(allowed);
        well_formed
            .then(|| Self(text.into()))
            .ok_or_else(|| InvalidIdentifier::new("alias name", text))
    }
}

/// An access key id: 1 to 128 bytes of `[A-Za-z0-9_]`. Ids from IAM have 20 bytes, but shorter
/// ids are valid because clients of KMS emulators use `test`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccessKeyId(Arc<str>);

impl AccessKeyId {
    /// Returns the smallest id in sort order, from which a listing starts.
    pub fn min_value() -> Self {
        Self("0".into())
    }
}

text_type!(AccessKeyId);

impl std::borrow::Borrow<str> for AccessKeyId {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl From<AccessKeyId> for Arc<str> {
    fn from(id: AccessKeyId) -> Self {
        id.0
    }
}

impl FromStr for AccessKeyId {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let well_formed = (1..=128).contains(&text.len())
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
        well_formed
            .then(|| Self(text.into()))
            .ok_or_else(|| InvalidIdentifier::new("access key id", text))
    }
}

macro_rules! uuid_type {
    ($(#[$doc:meta])* $name:ident, $kind:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name([u8; 16]);

        impl $name {
            pub const fn new(bytes: [u8; 16]) -> Self {
                Self(bytes)
            }

            /// A new id from 16 random bytes (a version 4 UUID, RFC 9562).
            pub fn from_random(mut bytes: [u8; 16]) -> Self {
                set_uuid_v4_bits(&mut bytes);
                Self(bytes)
            }

            pub fn bytes(&self) -> &[u8; 16] {
                &self.0
            }

            pub fn text(&self) -> ShortText<UUID_LEN> {
                let mut text = ShortText::new();
                text.push_uuid(&self.0);
                text
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.text().fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = InvalidIdentifier;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                parse_uuid(text).map(Self).ok_or_else(|| InvalidIdentifier::new($kind, text))
            }
        }
    };
}

uuid_type!(
    /// The id of a Region's cluster, generated once when the cluster is initialised.
    ClusterId,
    "cluster id"
);
uuid_type!(
    /// The id of one request, as returned in `x-amzn-RequestId`.
    RequestId,
    "request id"
);

/// The random 64-bit id of a node, generated when its disk is first formatted and never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// A random number that changes whenever a cluster is recovered from a single node or restored from
/// a backup. Members of earlier incarnations no longer belong to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Incarnation(pub u64);

impl Incarnation {
    /// The incarnation of a cluster that was never recovered or restored.
    pub const FIRST: Self = Self(0);
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

fn set_uuid_v4_bits(bytes: &mut [u8; 16]) {
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
}

pub fn lower_hex(bytes: &[u8]) -> String {
    let mut text = vec![0; 2 * bytes.len()];
    write_hex(bytes, &mut text);
    String::from_utf8(text).expect("invariant: hexadecimal digits are ASCII")
}

const UUID_LEN: usize = 36;
const UUID_HYPHENS: [usize; 4] = [8, 13, 18, 23];

fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    let text: &[u8; 36] = text.as_bytes().try_into().ok()?;
    if UUID_HYPHENS.iter().any(|&at| text[at] != b'-') {
        return None;
    }
    let mut digits = [0; 32];
    for (hyphens, group) in [0..8, 8..12, 12..16, 16..20, 20..32].into_iter().enumerate() {
        digits[group.clone()].copy_from_slice(&text[group.start + hyphens..group.end + hyphens]);
    }
    parse_lower_hex(&digits)
}

fn parse_lower_hex<const N: usize>(digits: &[u8]) -> Option<[u8; N]> {
    let digits = Some(digits).filter(|digits| digits.len() == 2 * N)?;
    // Without branches, the compiler handles many digits at once.
    let is_hex =
        digits.iter().fold(true, |all, digit| all & matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    let value = |digit: u8| (digit & 15) + 9 * (digit >> 6);
    is_hex.then(|| std::array::from_fn(|at| value(digits[2 * at]) << 4 | value(digits[2 * at + 1])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_ids_parse_only_in_canonical_form() {
        for text in ["1234abcd-12ab-34cd-56ef-1234567890ab", "mrk-1234abcd12ab34cd56ef1234567890ab"]
        {
            assert_eq!(text.parse::<KeyId>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "1234ABCD-12ab-34cd-56ef-1234567890ab",
            "1234abcd12ab34cd56ef1234567890ab",
            "1234abcd-12ab-34cd-56ef-1234567890ab ",
            "1234abcd-12ab-34cd-56ef-1234567890ag",
            "mrk-fake",
            "mrk-1234abcd-12ab-34cd-56ef-1234567890ab",
            "----------------------------1234----",
        ] {
            assert!(text.parse::<KeyId>().is_err(), "{text}");
        }
    }

    #[test]
    fn region_names_must_match_the_aws_format() {
        for text in ["us-east-1", "eu-central-1", "us-gov-west-12"] {
            assert!(text.parse::<Region>().is_ok(), "{text}");
        }
        for text in ["", "us-1", "us-east", "US-east-1", "a-b-c-d-1", "us--1", "us-east-1a", "-a-1"]
        {
            assert!(text.parse::<Region>().is_err(), "{text}");
        }
    }

    #[test]
    fn account_ids_must_have_twelve_digits() {
        assert_eq!("000000000000".parse::<AccountId>().unwrap().to_string(), "000000000000");
        for text in ["", "1", "+00000000000", "1234567890123", "12345678901a"] {
            assert!(text.parse::<AccountId>().is_err(), "{text}");
        }
    }

    #[test]
    fn alias_names_need_the_prefix_and_valid_characters() {
        assert!("alias/a".parse::<AliasName>().is_ok());
        assert!("alias/aws/s3".parse::<AliasName>().unwrap().is_reserved());
        for text in ["alias/", "a", "alias/a:b", "alias/ä"] {
            assert!(text.parse::<AliasName>().is_err(), "{text}");
        }
        for text in ["alias//", "alias/0", "alias/A", "alias/_", "alias/--"] {
            assert!(text.parse::<AliasName>().unwrap() > AliasName::min_value());
        }
    }
}
