//! Boolean formulas over conditions.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::ops::{BitAnd, BitOr, Not};
use std::rc::Rc;

use super::atom::{Atom, context_with};
use crate::condition::{Condition, PolicyValues};
use crate::context::Context;
use crate::pattern::{Pattern, Syntax};
use crate::rules::RulesVersion;

/// A set of requests. Equal formulas have the same structure; unequal ones may still mean the same.
#[derive(Debug, Clone, PartialEq)]
pub struct Formula {
    hash: u64,
    pub(super) shape: Shape,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Shape {
    Constant(bool),
    Atom(Rc<Atom>),
    Not(Rc<Formula>),
    /// One part with this value gives it to the whole: `true` is "or", and `false` is "and".
    Junction(bool, Rc<[Formula]>),
}

impl Eq for Formula {}

impl Hash for Formula {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

fn hash_of(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

impl Formula {
    pub const ALWAYS: Self = Self::constant(true);
    pub const NEVER: Self = Self::constant(false);

    pub const fn constant(value: bool) -> Self {
        Self { hash: value as u64, shape: Shape::Constant(value) }
    }

    pub fn equals(key: &str, values: &[impl AsRef<str>]) -> Self {
        match values.is_empty() {
            true => Self::NEVER,
            false => Atom::new(Condition::equals(key, values), None).into(),
        }
    }

    /// In `pattern`, `*` and `?` are wildcards.
    pub fn like(key: &str, pattern: &str) -> Self {
        let patterns = Pattern::parse(pattern, Syntax { wildcards: true, variables: false });
        let values = PolicyValues::Text(patterns.into_iter().collect());
        Atom::new(Condition::matching(key, "StringLike", values), None).into()
    }

    pub fn is_present(key: &str) -> Self {
        Atom::new(Condition::is_present(key), None).into()
    }

    pub fn all(parts: impl IntoIterator<Item = Self>) -> Self {
        Self::junction(false, parts)
    }

    pub fn any(parts: impl IntoIterator<Item = Self>) -> Self {
        Self::junction(true, parts)
    }

    fn junction(decisive: bool, parts: impl IntoIterator<Item = Self>) -> Self {
        let mut kept = Vec::new();
        for part in parts {
            match part.shape {
                Shape::Constant(value) if value == decisive => return part,
                Shape::Constant(_) => {}
                _ => kept.push(part),
            }
        }
        if kept.len() > 1 {
            let mut seen = HashSet::new();
            kept.retain(|part| seen.insert(part.clone()));
        }
        if kept.len() < 2 {
            return kept.pop().unwrap_or(Self::constant(!decisive));
        }
        Self { hash: hash_of((decisive, &kept)), shape: Shape::Junction(decisive, kept.into()) }
    }

    /// Returns a condition in which all keys but the open ones have their values of `context`.
    pub(super) fn of_condition(
        condition: &Condition,
        context: &Context,
        is_open: &dyn Fn(&str) -> bool,
    ) -> Self {
        let is_key_open = is_open(&condition.lowercase_key);
        if !is_key_open && !condition.variables().any(is_open) {
            return Self::constant(condition.holds(context, RulesVersion::Current));
        }
        let subject = (!is_key_open).then(|| context.values(&condition.key).to_vec());
        let (is_or, parts) = condition.bound(context, &|key| !is_open(key)).split();
        Self::junction(is_or, parts.into_iter().map(|part| Atom::new(part, subject.clone()).into()))
    }

    pub(super) fn holds(&self, context: &Context) -> bool {
        match &self.shape {
            Shape::Constant(value) => *value,
            Shape::Atom(atom) => atom.holds(context),
            Shape::Not(inner) => !inner.holds(context),
            Shape::Junction(true, parts) => parts.iter().any(|part| part.holds(context)),
            Shape::Junction(false, parts) => parts.iter().all(|part| part.holds(context)),
        }
    }

    pub(super) fn for_each_atom<'a>(&'a self, visit: &mut impl FnMut(&'a Atom)) {
        match &self.shape {
            Shape::Constant(_) => {}
            Shape::Atom(atom) => visit(atom),
            Shape::Not(inner) => inner.for_each_atom(visit),
            Shape::Junction(_, parts) => parts.iter().for_each(|part| part.for_each_atom(visit)),
        }
    }

    /// Maps each key that the formula tests, in lower case, to its spelling in a policy.
    pub fn keys(&self) -> BTreeMap<String, &str> {
        let mut keys = BTreeMap::new();
        self.for_each_atom(&mut |atom| {
            for key in atom.keys() {
                keys.entry(key.to_lowercase()).or_insert(key);
            }
        });
        keys
    }

    /// Returns what remains of the formula if a key, given in lower case, has these values.
    #[must_use]
    pub fn given(&self, key: &str, values: &[String]) -> Self {
        let context = context_with(key, values);
        self.map_atoms(true, &|atom, _| {
            atom.keys().any(|other| other.to_lowercase() == key).then(|| {
                let own = (atom.condition.lowercase_key == key).then(|| values.to_vec());
                let bound = atom.condition.bound(&context, &|other| other == key);
                Atom::new(bound, atom.subject.clone().or(own)).into()
            })
        })
    }

    /// Returns a formula over the key `to` alone. It holds at least for each value that the key
    /// `from`, given in lower case, can have in this formula.
    #[must_use]
    pub fn projected(&self, from: &str, to: &str) -> Self {
        self.map_atoms(true, &|Atom { condition, .. }, helpful| {
            if condition.lowercase_key != from || condition.variables().next().is_some() {
                return Some(Self::constant(helpful));
            }
            let (key, lowercase_key) = (to.to_owned(), to.to_lowercase());
            Some(Atom::new(Condition { key, lowercase_key, ..condition.clone() }, None).into())
        })
    }

    /// `replace` also gets the value of the atom that helps the whole formula to be `wanted`.
    fn map_atoms(&self, wanted: bool, replace: &dyn Fn(&Atom, bool) -> Option<Self>) -> Self {
        match &self.shape {
            Shape::Constant(_) => self.clone(),
            Shape::Atom(atom) => replace(atom, wanted).unwrap_or_else(|| self.clone()),
            Shape::Not(inner) => !inner.map_atoms(!wanted, replace),
            Shape::Junction(decisive, parts) => {
                Self::junction(*decisive, parts.iter().map(|part| part.map_atoms(wanted, replace)))
            }
        }
    }

    /// Tells apart formulas whose shortened texts are equal.
    pub(super) fn fingerprint(&self) -> String {
        format!("(#{:08x})", self.hash >> 32)
    }
}

impl From<Atom> for Formula {
    fn from(atom: Atom) -> Self {
        if atom.keys().next().is_none() {
            return Self::constant(atom.holds(&Context::new()));
        }
        Self { hash: hash_of(&atom.text), shape: Shape::Atom(atom.into()) }
    }
}

impl Not for Formula {
    type Output = Self;

    fn not(self) -> Self {
        match &self.shape {
            Shape::Constant(value) => Self::constant(!value),
            Shape::Not(inner) => Self::clone(inner),
            _ => Self { hash: !self.hash, shape: Shape::Not(self.into()) },
        }
    }
}

impl BitAnd for Formula {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self::all([self, other])
    }
}

impl BitOr for Formula {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self::any([self, other])
    }
}
