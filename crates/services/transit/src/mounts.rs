//! Where the transit API is served, and which alias a key's name stands for.

use std::time::Duration;

use keystead_state_machine::View;
use keystead_types::{AccountId, AliasName};

use crate::earlier_behaviour::EarlierBehaviour;
use crate::fields::shortened;

const DEFAULT_MOUNT: &str = "transit";
/// Vault has the same default.
const DEFAULT_MAX_TOKEN_SECONDS: u64 = 32 * 86_400;
/// The session behind a login with AppRole lasts so long, and by default so does its first lease.
pub(crate) const APPROLE_SESSION_SECONDS: u64 = 3600;
const TOKEN_SECONDS: std::ops::RangeInclusive<u64> = 1..=3650 * 86_400;
/// Vault uses the first two as paths, and aliases that begin with the others have a meaning.
const RESERVED: [&str; 4] = ["auth", "sys", "aws", "well-known"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mounts {
    /// The account that has the keys.
    pub(crate) account: AccountId,
    /// The mounts that the settings name. Clients can declare more.
    pub(crate) names: Vec<String>,
    /// No renewal makes a token last longer after its creation.
    pub(crate) max_token_seconds: u64,
    /// The first lease of a login with AppRole, unless it ends with the session.
    pub(crate) approle_lease_seconds: Option<u64>,
    pub(crate) earlier: EarlierBehaviour,
}

impl Mounts {
    /// Serves only the usual mount.
    pub fn of_account(account: AccountId) -> Self {
        let names = vec![DEFAULT_MOUNT.to_owned()];
        let earlier = EarlierBehaviour::default();
        let max_token_seconds = DEFAULT_MAX_TOKEN_SECONDS;
        Self { account, names, max_token_seconds, approle_lease_seconds: None, earlier }
    }

    pub fn with_earlier_behaviour(self, earlier: EarlierBehaviour) -> Self {
        Self { earlier, ..self }
    }

    pub fn earlier_behaviour(&self) -> EarlierBehaviour {
        self.earlier
    }

    pub fn max_token_lifetime(&self) -> Duration {
        Duration::from_secs(self.max_token_seconds)
    }

    pub fn with_max_token_lifetime(self, lifetime: Duration) -> Option<Self> {
        let max_token_seconds = lifetime.as_secs();
        TOKEN_SECONDS.contains(&max_token_seconds).then_some(Self { max_token_seconds, ..self })
    }

    /// Returns `None` unless the lease is the default, or from a second to the longest lifetime.
    pub fn with_approle_lease(self, lease: Duration) -> Option<Self> {
        match lease.as_secs() {
            APPROLE_SESSION_SECONDS => Some(Self { approle_lease_seconds: None, ..self }),
            seconds if (1..=self.max_token_seconds).contains(&seconds) => {
                Some(Self { approle_lease_seconds: Some(seconds), ..self })
            }
            _ => None,
        }
    }

    pub fn account(&self) -> AccountId {
        self.account
    }

    /// Returns why no new mount can have this name, if that is so.
    pub fn check_is_free(&self, view: &View, name: &str) -> Result<(), String> {
        check_name(name)?;
        match self.is_configured(name) || view.mount(self.account, name).is_some() {
            true => Err(format!("path is already in use at {name}/")),
            false => Ok(()),
        }
    }

    pub(crate) fn is_configured(&self, name: &str) -> bool {
        self.names.iter().any(|mount| mount == name)
    }

    /// Replaces the mounts, unless `names` is empty.
    pub fn named(self, names: Vec<String>) -> Result<Self, String> {
        names.iter().try_for_each(|name| check_name(name))?;
        Ok(if names.is_empty() { self } else { Self { names, ..self } })
    }
}

pub(crate) fn is_reserved(name: &str) -> bool {
    RESERVED.contains(&name)
}

pub(crate) fn check_name(name: &str) -> Result<(), String> {
    if is_reserved(name) {
        return Err(format!("the name {name} is reserved"));
    }
    if name.is_empty() || name.contains('/') || alias_of(name, "key").is_none() {
        return Err(format!("{:?} must consist of letters, digits, - and _", shortened(name)));
    }
    Ok(())
}

/// Names have no slashes and aliases have no dots, so the one can stand for the other.
pub(crate) fn alias_of(mount: &str, name: &str) -> Option<AliasName> {
    let is_word = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let is_valid = name.starts_with(is_word) && name.ends_with(is_word);
    [AliasName::PREFIX, mount, "/", &name.replace('.', "/")]
        .concat()
        .parse()
        .ok()
        .filter(|_| is_valid)
}

pub(crate) fn name_of(mount: &str, alias: &AliasName) -> Option<String> {
    let rest = alias.as_str().strip_prefix(AliasName::PREFIX)?.strip_prefix(mount)?;
    let name = rest.strip_prefix('/')?.replace('/', ".");
    alias_of(mount, &name).map(|_| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_and_its_alias_determine_each_other() {
        for name in ["a", "a.b", "a..b", "_a-b_", "3f2c.4151.1"] {
            let alias = alias_of("transit", name).unwrap();
            assert_eq!(name_of("transit", &alias).as_deref(), Some(name));
            assert_eq!(name_of("trans", &alias), None);
        }
        for name in ["", ".", "a.", "-a", "a b", "a%2Fb", "ä", &"a".repeat(250)] {
            assert_eq!(alias_of("transit", name), None, "{name}");
        }
    }

    #[test]
    fn no_mount_reaches_aliases_that_have_a_meaning() {
        let mounts = Mounts::of_account("111122223333".parse().unwrap());
        for name in ["aws", "well-known", "well-known/jwks", "well-known.jwks", "sys", ""] {
            assert!(mounts.clone().named(vec![name.to_owned()]).is_err(), "{name}");
        }
    }
}
