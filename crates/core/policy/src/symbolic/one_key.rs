//! Finds values of one condition key that meet the literals about it.

use super::atom::{Literal, context_with};
use super::candidates::Candidates;
use super::space::{Budget, Domain, Failure, Space, Values};
use crate::condition::Condition;
use crate::context::Context;

pub(super) struct KeyProblem<'a> {
    /// As a policy spells it.
    pub key: &'a str,
    pub literals: Vec<Literal>,
    domain: Option<Domain>,
    usual: &'a Context,
    budget: &'a Budget,
}

impl<'a> KeyProblem<'a> {
    pub fn new(key: &'a str, space: Space<'a>, budget: &'a Budget) -> Self {
        let domain = (space.domain)(&key.to_lowercase());
        Self { key, literals: Vec::new(), domain, usual: space.usual, budget }
    }

    /// Returns `None` if the usual values will do.
    pub fn solve(&self) -> Result<Option<Vec<String>>, Failure> {
        let is_optional = self.domain.as_ref().is_none_or(|domain| domain.is_optional);
        let is_valid = match (self.usual.values(self.key), &self.domain) {
            ([], _) => is_optional,
            ([usual], Some(Domain { values: Values::OneOf(all), .. })) => all.contains(usual),
            _ => true,
        };
        if is_valid && self.literals.iter().all(|literal| literal.is_met(self.usual)) {
            return Ok(None);
        }
        if is_optional && self.domain.is_some() && self.accepts(&[])? {
            return Ok(Some(Vec::new()));
        }
        self.solve_with_values().map(Some)
    }

    /// Returns one value if that will do, and otherwise several.
    pub fn solve_with_values(&self) -> Result<Vec<String>, Failure> {
        let Candidates { values, are_exhaustive } = self.permitted_values(&[])?;
        for value in values.chunks(1) {
            if self.accepts(value)? {
                return Ok(value.to_vec());
            }
        }
        let (failure, mut chosen) = (Failure::after_search(are_exhaustive), Vec::new());
        let is_multi_valued = self.domain.as_ref().is_some_and(|domain| domain.is_multi_valued);
        for literal in
            self.literals.iter().filter(|it| is_multi_valued && it.needs_only_one_value())
        {
            if self.first_to_meet(literal, &chosen)?.is_none() {
                chosen.push(self.first_to_meet(literal, &values)?.ok_or(failure)?.clone());
            }
        }
        if chosen.is_empty() { Err(failure) } else { Ok(chosen) }
    }

    /// Returns the values that the key may have among others. They also differ in `more_tests`.
    pub fn permitted_values(&self, more_tests: &[Condition]) -> Result<Candidates, Failure> {
        let domain = self.domain.as_ref().ok_or(Failure::Impossible)?;
        let tests = more_tests.iter().chain(self.literals.iter().map(|one| &one.atom.condition));
        let mut found = Candidates::of(&domain.values, &Vec::from_iter(tests), self.budget)?;
        // A list of values leaves no others, whatever else is tested.
        found.are_exhaustive |= self.literals.iter().any(Literal::lists_all_values);
        for value in std::mem::take(&mut found.values) {
            if self.permits(&value)? {
                found.values.push(value);
            }
        }
        Ok(found)
    }

    pub fn permits(&self, value: &String) -> Result<bool, Failure> {
        let of_all_values = self.literals.iter().filter(|one| !one.needs_only_one_value());
        self.meets(of_all_values, std::slice::from_ref(value))
    }

    pub fn accepts(&self, values: &[String]) -> Result<bool, Failure> {
        self.meets(&self.literals, values)
    }

    pub fn first_to_meet<'v>(
        &self,
        literal: &Literal,
        values: impl IntoIterator<Item = &'v String>,
    ) -> Result<Option<&'v String>, Failure> {
        for value in values {
            if self.meets([literal], std::slice::from_ref(value))? {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    fn meets<'l>(
        &self,
        literals: impl IntoIterator<Item = &'l Literal>,
        values: &[String],
    ) -> Result<bool, Failure> {
        let context = context_with(self.key, values);
        self.budget.spend(4)?;
        for literal in literals {
            self.budget.spend(literal.atom.steps())?;
            if !literal.is_met(&context) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
