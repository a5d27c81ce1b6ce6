//! Tags and encryption contexts, in a form that needs little memory.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::iter;
use std::ops::Index;

/// A map of names to values, ordered by name. All of it is one text, in which each name and each
/// value follows its length and a colon. A `BTreeMap` with one pair would take 700 bytes.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Pairs(Box<str>);

impl Pairs {
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut rest = &*self.0;
        let mut next_text = move || {
            let (length, after) = rest.split_at(rest.bytes().position(|byte| byte == b':')?);
            let text;
            (text, rest) = after[1..].split_at_checked(length.parse().ok()?)?;
            Some(text)
        };
        iter::from_fn(move || Some((next_text()?, next_text()?)))
    }

    pub fn len(&self) -> usize {
        self.iter().count()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn to_map(&self) -> BTreeMap<String, String> {
        let mut map = BTreeMap::new();
        map.extend(self.iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
        map
    }

    fn from_sorted<'a>(texts: impl Iterator<Item = &'a str> + Clone) -> Self {
        let digits = |text: &str| text.len().checked_ilog10().map_or(1, |log| log as usize + 1);
        let mut all =
            String::with_capacity(texts.clone().map(|text| digits(text) + 1 + text.len()).sum());
        for text in texts {
            let _ = write!(all, "{}:{text}", text.len());
        }
        Self(all.into())
    }
}

impl From<&BTreeMap<String, String>> for Pairs {
    fn from(map: &BTreeMap<String, String>) -> Self {
        Self::from_sorted(map.iter().flat_map(|(name, value)| [name.as_str(), value]))
    }
}

/// Of several pairs with one name, the last counts.
impl<'a> FromIterator<(&'a str, &'a str)> for Pairs {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a str)>>(pairs: I) -> Self {
        let mut map = BTreeMap::<&str, &str>::new();
        map.extend(pairs);
        Self::from_sorted(map.iter().flat_map(|(name, value)| [*name, *value]))
    }
}

impl Index<&str> for Pairs {
    type Output = str;

    fn index(&self, name: &str) -> &str {
        self.iter().find(|pair| pair.0 == name).expect("a pair has this name").1
    }
}

impl fmt::Debug for Pairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
