//! The names by which nodes, the Tang gateway and its commands find the keys of a machine.
//! `contributing/decisions.md#15-tang-is-a-gateway` gives the reasons.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use crate::IpNetwork;

/// The header in which a gateway names the address of its client. It makes DeriveSharedSecret
/// return the whole point, as Tang does.
pub const CLIENT_HEADER: &str = "x-keystead-tang-client";
/// The tag that marks a key for the gateway. Its value is the name of the machine.
pub const MACHINE_TAG: &str = "keystead:tang";
/// The tag that limits the addresses of a machine. Its value has ranges, separated by spaces.
pub const ADDRESSES_TAG: &str = "keystead:tang-addresses";
/// The tag of an imported signing key that its server still advertised. New bindings may pin that
/// key for as long as the value is the id of the machine's current signing key.
pub const PINNABLE_TAG: &str = "keystead:tang-pinnable-beside";
pub const ALIAS_PREFIX: &str = "alias/tang/";

const MAX_NAME_LEN: usize = 128;

/// The name of a machine: a part of its URL and of its aliases.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct MachineName(String);

#[derive(Debug, thiserror::Error)]
pub enum InvalidMachineName {
    #[error("a name has 1 to 128 letters, digits, '-' or '_'; an alias cannot have a dot")]
    Malformed,
    #[error("the names adv and rec are paths of the Tang protocol")]
    Reserved,
}

impl MachineName {
    /// The machine whose keys also answer at a URL without a name, as those of a Tang server do.
    pub const DEFAULT: &str = "default";

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the alias of the exchange key that new bindings use.
    pub fn exchange_alias(&self) -> String {
        format!("{ALIAS_PREFIX}{self}")
    }

    /// Returns the alias of the key that signs the advertisement.
    pub fn signing_alias(&self) -> String {
        format!("{ALIAS_PREFIX}{self}/signing")
    }

    /// Returns the alias that a key keeps after a rotation.
    pub fn thumbprint_alias(&self, thumbprint: &str) -> String {
        format!("{ALIAS_PREFIX}{self}/{thumbprint}")
    }
}

impl FromStr for MachineName {
    type Err = InvalidMachineName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if !(1..=MAX_NAME_LEN).contains(&text.len()) || !text.bytes().all(is_allowed) {
            return Err(InvalidMachineName::Malformed);
        }
        if matches!(text, "adv" | "rec") {
            return Err(InvalidMachineName::Reserved);
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for MachineName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns whether a change of this tag can open a key to anonymous callers. Policies ignore the
/// case of a tag's name, so this does too.
pub fn is_guarded_tag(name: &str) -> bool {
    [MACHINE_TAG, ADDRESSES_TAG].iter().any(|guarded| name.eq_ignore_ascii_case(guarded))
}

/// Parses the value of [`ADDRESSES_TAG`]. Returns `None` unless it has ranges and nothing else.
pub fn parse_addresses(value: &str) -> Option<Vec<IpNetwork>> {
    let ranges: Option<Vec<_>> = value.split_whitespace().map(|text| text.parse().ok()).collect();
    ranges.filter(|ranges| !ranges.is_empty())
}

/// Returns whether a key with this value of [`ADDRESSES_TAG`] serves a client. A key without the
/// tag serves all, and one with a malformed value serves none.
pub fn allows_address(value: Option<&str>, client: IpAddr) -> bool {
    let Some(value) = value else { return true };
    parse_addresses(value).is_some_and(|ranges| ranges.iter().any(|range| range.contains(client)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_reach_the_aliases_of_another_machine() {
        for name in ["", "web1/signing", "web1.example", "..", "wéb", "adv", &"a".repeat(129)] {
            assert!(name.parse::<MachineName>().is_err(), "{name}");
        }
    }

    #[test]
    fn a_malformed_limit_allows_no_address() {
        let client = "10.1.2.3".parse().unwrap();
        assert!(allows_address(None, client));
        assert!(allows_address(Some("::1  10.0.0.0/8"), client));
        for value in ["", " ", "10.2.0.0/16", "10.0.0.0/8 web1"] {
            assert!(!allows_address(Some(value), client), "{value}");
        }
    }
}
