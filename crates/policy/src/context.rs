//! The request context: the values that conditions and variables refer to.

use std::collections::HashMap;

/// Condition keys and their values. Names are compared without regard to case.
#[derive(Debug, Clone, Default)]
pub struct Context {
    entries: HashMap<String, Entry>,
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

    /// Adds a value to a key. A key without values counts as absent.
    pub fn add(&mut self, key: &str, value: impl Into<String>) {
        self.entries.entry(key.to_lowercase()).or_default().values.push(value.into());
    }

    /// Adds the default value of a parameter that the request omitted. For some condition keys, the
    /// `Null` operator still treats the parameter as absent.
    pub fn add_default(&mut self, key: &str, value: impl Into<String>) {
        let entry = self.entries.entry(key.to_lowercase()).or_default();
        entry.values.push(value.into());
        entry.is_default = true;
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
