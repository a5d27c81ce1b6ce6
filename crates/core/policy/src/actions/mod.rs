//! Every action that Keystead knows, declared once. See design decision 20.
//!
//! Whatever authorises a request takes an [`Action`], and only a declaration gives one. The parser
//! of policies does not use this module: it runs in `apply`, and accepts any well-formed name.

mod declaration;
mod iam;
mod kms;
mod others;
mod unsupported;

use std::cmp::Ordering;
use std::fmt;

pub(crate) use self::declaration::OWN_PREFIX;
pub use self::declaration::{
    Declaration, FurtherAccess, KeyAccess, Keys, Protocol, ResourceType, WithoutIam,
};

/// Names a declared [`Action`](crate::Action). Any other name does not compile.
#[macro_export]
macro_rules! action {
    ($name:expr) => {{
        const DECLARED: $crate::Action = $crate::Action::declared($name);
        DECLARED
    }};
}

const COUNT: usize =
    kms::ACTIONS.len() + others::ACTIONS.len() + iam::ACTIONS.len() + unsupported::ACTIONS.len();

static DECLARATIONS: [Declaration; COUNT] =
    concatenate(&[kms::ACTIONS, others::ACTIONS, iam::ACTIONS, unsupported::ACTIONS]);

const fn concatenate(mut tables: &[&[Declaration]]) -> [Declaration; COUNT] {
    let (mut all, mut start) = ([tables[0][0]; COUNT], 0);
    while let [table, later_tables @ ..] = tables {
        let mut index = 0;
        while index < table.len() {
            all[start + index] = table[index];
            index += 1;
        }
        start += table.len();
        tables = later_tables;
    }
    all
}

/// A declared action, such as `kms:Encrypt`. Actions are ordered by their names.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Action(u16);

impl Action {
    /// Only [`action!`](crate::action) calls this, so that the panic is an error of the compiler.
    #[doc(hidden)]
    pub const fn declared(name: &str) -> Self {
        let mut index = 0;
        while index < COUNT {
            let declared = DECLARATIONS[index].name;
            if declared.len() == name.len() && starts_with(name, declared) {
                return Self(index as u16);
            }
            index += 1;
        }
        panic!("this action is not declared in crates/core/policy/src/actions")
    }

    /// Returns all actions, in the order of their declarations.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..COUNT as u16).map(Self)
    }

    /// Looks up a name that a user gave, without regard to case.
    pub fn find(name: &str) -> Option<Self> {
        Self::all().find(|action| action.name().eq_ignore_ascii_case(name))
    }

    /// Returns the position in [`Self::all`]. It differs between releases, so it is never stored.
    #[inline]
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    #[inline]
    pub const fn declaration(self) -> &'static Declaration {
        &DECLARATIONS[self.0 as usize]
    }

    #[inline]
    pub const fn name(self) -> &'static str {
        self.declaration().name
    }

    /// Returns the name without its service, such as `Encrypt`.
    pub fn operation(self) -> &'static str {
        self.name().split_once(':').map_or("", |(_, operation)| operation)
    }

    /// Whether the action uses the material of a key.
    pub fn is_use(self) -> bool {
        matches!(self.declaration().key_access, Some(KeyAccess::Use))
    }
}

/// `str::starts_with` cannot run in the compiler.
pub(crate) const fn starts_with(text: &str, start: &str) -> bool {
    let (text, start) = (text.as_bytes(), start.as_bytes());
    let mut index = 0;
    while index < start.len() && index < text.len() && text[index] == start[index] {
        index += 1;
    }
    index == start.len()
}

impl Ord for Action {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl PartialOrd for Action {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Action {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_is_declared_twice() {
        for action in Action::all() {
            assert_eq!(Action::find(&action.name().to_uppercase()), Some(action));
        }
    }

    #[test]
    #[should_panic = "not declared"]
    fn the_start_of_a_name_is_no_action() {
        Action::declared("kms:Decryp");
    }
}
