//! Where the transit API is served, and which alias a key's name stands for.

use keystead_types::{AccountId, AliasName};

const DEFAULT_MOUNT: &str = "transit";
/// Vault uses the first two as paths, and aliases that begin with the others have a meaning.
const RESERVED: [&str; 4] = ["auth", "sys", "aws", "well-known"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mounts {
    /// The account that has the keys.
    pub(crate) account: AccountId,
    pub(crate) names: Vec<String>,
}

impl Mounts {
    /// Serves only the usual mount.
    pub fn of_account(account: AccountId) -> Self {
        Self { account, names: vec![DEFAULT_MOUNT.to_owned()] }
    }

    /// Replaces the mounts, unless `names` is empty.
    pub fn named(self, names: Vec<String>) -> Result<Self, String> {
        for name in &names {
            if RESERVED.contains(&name.as_str()) {
                return Err(format!("the name {name} is reserved"));
            }
            if name.is_empty() || name.contains('/') || alias_of(name, "key").is_none() {
                return Err(format!("{name:?} must consist of letters, digits, - and _"));
            }
        }
        Ok(if names.is_empty() { self } else { Self { names, ..self } })
    }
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
