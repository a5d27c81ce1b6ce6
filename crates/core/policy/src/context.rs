//! The request context: the values that conditions and variables refer to.

use std::collections::HashMap;
use std::fmt::Display;

use keystead_types::Issuer;

use crate::condition_keys::{ConditionName, condition_key};

/// With more keys than this, it is cheaper to add a value than to look whether it is needed.
const MAX_NEEDED_KEYS: usize = 32;

/// Condition keys and their values. Names are compared without regard to case.
#[derive(Debug, Clone, Default)]
pub struct Context {
    entries: HashMap<String, Entry>,
    unknown: Vec<UnknownKeys>,
    /// If set, nothing reads other keys than these, which are in lower case.
    needed_keys: Option<Vec<String>>,
}

/// Condition keys that may have values which the context lacks. They are neither present nor
/// absent: a test of such a key holds in a Deny, and fails in an Allow. Names are in lower case.
#[derive(Debug, Clone)]
pub enum UnknownKeys {
    One(String),
    StartingWith(String),
    /// The keys of all claims of an issuer, apart from the claims in `known`.
    ClaimsExcept {
        issuer: Issuer,
        known: Vec<String>,
    },
}

impl UnknownKeys {
    fn contains(&self, key: &str) -> bool {
        match self {
            Self::One(name) => key == name,
            Self::StartingWith(prefix) => key.starts_with(prefix),
            Self::ClaimsExcept { issuer, known } => {
                let Some(claim) = issuer.claim_in_key(key) else { return false };
                if known.iter().any(|name| name == claim) {
                    return false;
                }
                // The keys of STS are not claims, even if the issuer's host is called `sts`.
                condition_key(key).is_none()
            }
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Entry {
    pub(crate) values: Vec<String>,
    pub(crate) is_default: bool,
}

impl Context {
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns an empty context of which only `keys` may be read. They must be in lower case.
    pub(crate) fn for_keys<'k>(keys: impl Iterator<Item = &'k str>) -> Self {
        let mut needed: Vec<String> = Vec::new();
        for key in keys {
            if !needed.iter().any(|known| known == key) {
                needed.push(key.to_owned());
            }
            if needed.len() > MAX_NEEDED_KEYS {
                return Self::new();
            }
        }
        Self { needed_keys: Some(needed), ..Self::new() }
    }

    /// Adds a value to a key. A key without values counts as absent.
    pub fn add(&mut self, key: &str, value: impl Into<String>) {
        self.entries.entry(key.to_lowercase()).or_default().values.push(value.into());
    }

    /// Like [`Self::add`], for the code that describes real requests. It does not format a value that
    /// nothing will read.
    pub fn add_declared(&mut self, key: ConditionName, value: impl Display) {
        if self.needs(key.name()) {
            self.add(key.name(), value.to_string());
        }
    }

    /// `key` must be in ASCII, as all declared keys are, or else in lower case.
    fn needs(&self, key: &str) -> bool {
        let Some(needed) = &self.needed_keys else { return true };
        needed.iter().any(|needed| needed.eq_ignore_ascii_case(key))
    }

    /// Adds the default value of a parameter that the request omitted. For some condition keys, the
    /// `Null` operator still treats the parameter as absent.
    pub fn add_default(&mut self, key: &str, value: impl Into<String>) {
        let entry = self.entries.entry(key.to_lowercase()).or_default();
        entry.values.push(value.into());
        entry.is_default = true;
    }

    pub fn add_unknown(&mut self, keys: UnknownKeys) {
        self.unknown.push(keys);
    }

    /// Whether a key, which must be in lower case, is among the [`UnknownKeys`].
    pub fn is_unknown(&self, key: &str) -> bool {
        self.unknown.iter().any(|keys| keys.contains(key))
    }

    pub(crate) fn has_unknown_keys(&self) -> bool {
        !self.unknown.is_empty()
    }

    /// Returns each key (in lower case), its values and whether they are defaults, in any order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[String], bool)> {
        self.entries.iter().map(|(key, entry)| (&**key, &*entry.values, entry.is_default))
    }

    pub fn remove(&mut self, key: &str) {
        self.entries.remove(&key.to_lowercase());
    }

    /// Returns the values of a key; empty if the key is absent.
    pub fn values(&self, key: &str) -> &[String] {
        self.entry(&key.to_lowercase()).map_or(&[], |entry| &entry.values)
    }

    /// Looks up a key, which must be in lower case.
    pub(crate) fn entry(&self, key: &str) -> Option<&Entry> {
        debug_assert!(self.needs(key), "the context was made without {key}");
        self.entries.get(key).filter(|entry| !entry.values.is_empty())
    }

    /// Returns the value of a policy variable, if it has exactly one. `key` must be in lower case.
    pub(crate) fn variable(&self, key: &str) -> Option<&str> {
        match self.entry(key)?.values.as_slice() {
            [value] => Some(value),
            _ => None,
        }
    }
}
