//! Finds an encryption context, or the tags of a request. Their condition keys depend on each other:
//! one lists the names, and each name has a key for its value.
//!
//! Condition keys ignore case. So the pairs `tenant=a` and `Tenant=b` give one key two values.

use std::collections::BTreeMap;

use super::candidates::OTHER_TEXT;
use super::one_key::KeyProblem;
use super::space::{Assignment, Budget, Failure, Space};
use crate::condition::{Condition, PolicyValues};
use crate::pattern::Pattern;

pub(super) struct Family {
    pub prefix: &'static str,
    /// The key that lists the names, in lower case.
    pub names: &'static str,
    /// A key for the number of pairs, which only formulas have.
    pub count: &'static str,
}

pub(super) const ENCRYPTION_CONTEXT: Family = Family {
    prefix: "kms:EncryptionContext:",
    names: "kms:encryptioncontextkeys",
    count: "the size of the encryption context",
};
pub(super) const FAMILIES: [Family; 2] = [
    ENCRYPTION_CONTEXT,
    Family { prefix: "aws:RequestTag/", names: "aws:tagkeys", count: "the number of tags" },
];

/// Exceeds the number of pairs that a grant can demand.
const MAX_PADDING: usize = 16;

impl Family {
    pub fn name_in<'k>(&self, key: &'k str) -> Option<&'k str> {
        let (start, name) = key.split_at_checked(self.prefix.len())?;
        start.eq_ignore_ascii_case(self.prefix).then_some(name)
    }

    pub fn is_open(&self, space: Space<'_>) -> bool {
        (space.domain)(&self.prefix.to_lowercase()).is_some()
    }

    /// Takes the family's keys out of `problems`, and returns the pairs to add to the usual ones.
    pub fn solve<'a>(
        &self,
        problems: &mut BTreeMap<&str, KeyProblem<'a>>,
        space: Space<'a>,
        budget: &'a Budget,
    ) -> Result<Assignment, Failure> {
        let [names, count] = [self.names, self.count]
            .map(|key| problems.remove(key).unwrap_or_else(|| KeyProblem::new(key, space, budget)));
        let members = problems.extract_if(.., |key, _| self.name_in(key).is_some());
        let members = members.filter_map(|(_, one)| Some((self.name_in(one.key)?, one))).collect();
        let given = space.usual.values(self.names);
        let pairs = Pairs { names, count, members, given, chosen: Vec::new() }.solve()?;
        let entry = |(name, value)| (format!("{}{name}", self.prefix), vec![value]);
        Ok(pairs.into_iter().map(entry).collect())
    }
}

struct Pairs<'a> {
    names: KeyProblem<'a>,
    count: KeyProblem<'a>,
    /// The keys for values, with their names.
    members: Vec<(&'a str, KeyProblem<'a>)>,
    /// The names of the usual request.
    given: &'a [String],
    chosen: Vec<(String, String)>,
}

impl Pairs<'_> {
    fn solve(mut self) -> Result<Vec<(String, String)>, Failure> {
        let mut needed = Vec::new();
        for (name, problem) in &self.members {
            needed.extend(problem.solve()?.map(|values| (*name, values)));
        }
        if needed.is_empty() && self.is_solved()? {
            return Ok(Vec::new());
        }
        let (usable, are_exhaustive) = self.usable_names()?;
        let failure = Failure::after_search(are_exhaustive);
        let are_all = are_exhaustive && self.names.literals.iter().any(|it| it.lists_all_values());
        let mut least = self.given.len();
        for (name, values) in needed {
            least += values.len().min(2);
            let spellings = Vec::from_iter(usable.iter().filter(|other| is_same(name, other)));
            match spellings.len() {
                0 => return Err(failure),
                few if few < values.len() => {
                    return Err(Failure::after_search(are_all && few == 1));
                }
                _ => self.chosen.extend(spellings.into_iter().cloned().zip(values)),
            }
        }
        least += usize::from(self.add_demanded_names(&usable, failure)? && are_exhaustive);
        let mut padding = usable.iter();
        while !self.is_solved()? {
            if !self.permits_count_from(self.all_names().len() + 1)? {
                return Err(Failure::after_search(!self.permits_count_from(least.max(1))?));
            }
            let names = self.all_names();
            let next = padding.find(|name| !names.contains(name));
            self.add(next.ok_or(if usable.is_empty() || are_all {
                failure
            } else {
                Failure::Undecided
            })?)?;
        }
        Ok(self.chosen)
    }

    /// Returns names that a pair can have, and whether they stand for all such names.
    fn usable_names(&self) -> Result<(Vec<String>, bool), Failure> {
        for name in self.given {
            self.names.permits(name)?.then_some(()).ok_or(Failure::Impossible)?;
        }
        let known = || self.members.iter().map(|(name, _)| *name);
        let mut preferred = Vec::from_iter(known().flat_map(spellings));
        if !self.count.literals.is_empty() {
            preferred.extend((2..MAX_PADDING).map(|number| format!("{OTHER_TEXT}{number}")));
        }
        let mut tests = vec![Condition::equals("", &preferred)];
        if !self.names.literals.is_empty() {
            let patterns = known().map(Pattern::of_text).collect();
            tests.push(Condition::matching("", "", PolicyValues::TextIgnoringCase(patterns)));
        }
        let mut found = self.names.permitted_values(&tests)?;
        found.values.retain(|name| !self.given.iter().any(|given| is_same(given, name)));
        for (name, problem) in &self.members {
            if let Err(failure) = problem.solve_with_values() {
                found.values.retain(|other| !is_same(name, other));
                found.are_exhaustive &= failure == Failure::Impossible;
            }
        }
        Ok((found.values, found.are_exhaustive))
    }

    /// Adds a name for each literal that demands one. Returns whether one of them could not have
    /// been another spelling of a name that was chosen before.
    fn add_demanded_names(&mut self, usable: &[String], failure: Failure) -> Result<bool, Failure> {
        let is_chosen = |name: &&String| self.chosen.iter().any(|pair| is_same(&pair.0, name));
        let (spellings, mut is_longer) = (Vec::from_iter(usable.iter().filter(is_chosen)), false);
        for literal in self.names.literals.clone().iter().filter(|it| it.needs_only_one_value()) {
            if self.names.first_to_meet(literal, &self.all_names())?.is_none() {
                is_longer |=
                    self.names.first_to_meet(literal, spellings.iter().copied())?.is_none();
                self.add(self.names.first_to_meet(literal, usable)?.ok_or(failure)?)?;
            }
        }
        Ok(is_longer)
    }

    fn add(&mut self, name: &str) -> Result<(), Failure> {
        let value = match self.members.iter().find(|(other, _)| is_same(name, other)) {
            Some((_, problem)) => problem.solve_with_values()?.swap_remove(0),
            None => OTHER_TEXT.to_owned(),
        };
        self.chosen.push((name.to_owned(), value));
        Ok(())
    }

    fn all_names(&self) -> Vec<String> {
        self.given.iter().chain(self.chosen.iter().map(|pair| &pair.0)).cloned().collect()
    }

    fn is_solved(&self) -> Result<bool, Failure> {
        let names = self.all_names();
        Ok(self.names.accepts(&names)? && self.count.accepts(&[names.len().to_string()])?)
    }

    fn permits_count_from(&self, least: usize) -> Result<bool, Failure> {
        for count in (least..least + MAX_PADDING).chain([u32::MAX as usize]) {
            if self.count.accepts(&[count.to_string()])? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn is_same(one: &str, other: &str) -> bool {
    one.chars().flat_map(char::to_lowercase).eq(other.chars().flat_map(char::to_lowercase))
}

fn spellings(name: &str) -> [String; 4] {
    let (first, rest) = name.split_at(name.ceil_char_boundary(1));
    [name.to_owned(), name.to_lowercase(), first.to_uppercase() + rest, name.to_uppercase()]
}
