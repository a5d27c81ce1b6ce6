//! Finds a request that meets a list of literals.

use std::collections::BTreeMap;

use super::atom::{Atom, Literal, context_with};
use super::candidates::Candidates;
use super::one_key::KeyProblem;
use super::pairs::{FAMILIES, Family};
use super::space::{Assignment, Budget, Failure, Space, Values};
use crate::condition::{Condition, PolicyValues};
use crate::context::Context;
use crate::pattern::{Atom as Part, Pattern};

/// The work grows exponentially with the number of policy variables that a request can choose.
const MAX_VARIABLES: usize = 8;

/// `keys` has all keys of the formula. Those that a request must have get a value too.
pub(super) fn solve(
    space: Space<'_>,
    literals: &[Literal],
    keys: &BTreeMap<String, &str>,
    budget: &Budget,
) -> Result<Assignment, Failure> {
    let found = Conjunction { space, keys, budget }.solve(literals, 0)?;
    let context = context_of(space, &found);
    let is_right = literals.iter().all(|literal| literal.is_met(&context));
    if is_right { Ok(found) } else { Err(Failure::Undecided) }
}

/// Returns all condition keys of a request.
pub(super) fn context_of(space: Space<'_>, assignment: &Assignment) -> Context {
    let mut context = space.usual.clone();
    for (key, values) in assignment {
        match FAMILIES.iter().find_map(|family| Some((family.names, family.name_in(key)?))) {
            Some((names, name)) => context.add(names, name),
            None => context.remove(key),
        }
        values.iter().for_each(|value| context.add(key, value));
    }
    for Family { names, count, .. } in FAMILIES {
        context.add(count, context.values(names).len().to_string());
    }
    context
}

struct Conjunction<'a> {
    space: Space<'a>,
    keys: &'a BTreeMap<String, &'a str>,
    budget: &'a Budget,
}

impl Conjunction<'_> {
    /// Tries the values of one policy variable after another, until each literal tests one key.
    fn solve(&self, literals: &[Literal], depth: usize) -> Result<Assignment, Failure> {
        self.budget.spend(literals.iter().map(|literal| 4 * literal.atom.steps()).sum())?;
        let without_variables = self.solve_each_key(literals);
        let variable = literals.iter().find_map(|one| one.atom.condition.variables().next());
        let Some(variable) = variable else { return without_variables };
        without_variables?;
        if depth == MAX_VARIABLES {
            return Err(Failure::Undecided);
        }
        let Candidates { values, are_exhaustive } = self.values_of_variable(variable, literals)?;
        let mut failure = Failure::after_search(are_exhaustive);
        let usual = self.space.usual.variable(variable).map(str::to_owned);
        for value in [usual].into_iter().chain(values.into_iter().map(Some)).chain([None]) {
            self.budget.spend(1)?;
            match self.solve(&with_value(literals, variable, value.as_slice()), depth + 1) {
                Ok(found) => return Ok(found),
                Err(new) => failure = failure.max(new),
            }
        }
        Err(failure)
    }

    /// Ignores the literals with variables.
    fn solve_each_key(&self, literals: &[Literal]) -> Result<Assignment, Failure> {
        let problem = |key| KeyProblem::new(key, self.space, self.budget);
        let mut problems: BTreeMap<&str, _> =
            self.keys.iter().map(|(lowercase, key)| (lowercase.as_str(), problem(key))).collect();
        for literal in literals.iter().filter(|it| it.atom.condition.variables().next().is_none()) {
            let Condition { key, lowercase_key, .. } = &literal.atom.condition;
            if literal.atom.subject.is_none() {
                let problem = problems.entry(lowercase_key).or_insert_with(|| problem(key));
                problem.literals.push(literal.clone());
            } else if !literal.is_met(&Context::new()) {
                return Err(Failure::Impossible);
            }
        }
        let families = FAMILIES.iter().filter(|family| family.is_open(self.space));
        let mut parts: Vec<_> =
            families.map(|family| family.solve(&mut problems, self.space, self.budget)).collect();
        parts.extend(problems.values().map(|problem| {
            Ok(Vec::from_iter(problem.solve()?.map(|values| (problem.key.to_owned(), values))))
        }));
        match parts.iter().filter_map(|part| part.as_ref().err()).min() {
            Some(failure) => Err(*failure),
            None => Ok(parts.into_iter().flatten().flatten().collect()),
        }
    }

    /// Returns values of a variable that differ in what the literals can tell about it, or about the
    /// keys that are compared with it. If all those comparisons are for equality, no others matter.
    fn values_of_variable(&self, name: &str, literals: &[Literal]) -> Result<Candidates, Failure> {
        let domain = (self.space.domain)(name).ok_or(Failure::Undecided)?;
        let atoms = || literals.iter().map(|literal| &*literal.atom);
        let (mut keys, mut known, mut is_equality) = (vec![name], Vec::new(), true);
        for Atom { condition, subject, .. } in atoms() {
            is_equality &= compares_only_with(condition, name);
            if !condition.variables().any(|variable| variable == name) {
                continue;
            }
            let key = condition.lowercase_key.as_str();
            keys.push(key);
            match (subject, (self.space.domain)(key).map(|domain| domain.values)) {
                (Some(values), _) => known.extend(values.iter().flat_map(|value| parts_of(value))),
                (None, Some(Values::OneOf(values))) => known.extend(values),
                (None, Some(Values::Text)) if FAMILIES.iter().all(|one| one.names != key) => {}
                (None, _) => is_equality = false,
            }
        }
        let related = atoms().filter(|atom| keys.contains(&atom.condition.lowercase_key.as_str()));
        let mut tests: Vec<_> =
            related.map(|atom| atom.condition.bound(&Context::new(), &|_| true)).collect();
        tests.push(Condition::equals(name, &known));
        let mut found = Candidates::of(&domain.values, &Vec::from_iter(&tests), self.budget)?;
        found.are_exhaustive &=
            !domain.is_multi_valued && (is_equality || matches!(domain.values, Values::OneOf(_)));
        Ok(found)
    }
}

/// Returns a text and its ends after each separator, one of which a pattern like `team-${…}` needs.
fn parts_of(text: &str) -> impl Iterator<Item = String> {
    let starts = text.match_indices(['/', ':', '-', '_']).map(|(at, _)| at + 1);
    [0].into_iter().chain(starts).map(|start| text[start..].to_owned())
}

/// Whether each pattern that has variables is exactly this variable, and respects case.
fn compares_only_with(condition: &Condition, name: &str) -> bool {
    let is_plain = |pattern: &Pattern| {
        !pattern.has_variables()
            || matches!(&pattern.0[..], [Part::Variable(key, _)] if key == name)
    };
    match condition.values() {
        Some(PolicyValues::Text(all)) => all.iter().all(is_plain),
        _ => condition.variables().next().is_none(),
    }
}

/// Fills in a variable, which has one value or none, and demands that value of the request.
fn with_value(literals: &[Literal], variable: &str, value: &[String]) -> Vec<Literal> {
    let context = context_with(variable, value);
    let bind = |literal: &Literal| {
        let Atom { condition, subject, .. } = &*literal.atom;
        if !condition.variables().any(|key| key == variable) {
            return literal.clone();
        }
        let atom = Atom::new(condition.bound(&context, &|key| key == variable), subject.clone());
        Literal { atom: atom.into(), ..*literal }
    };
    let demand = match value.is_empty() {
        true => Literal::new(Condition::is_present(variable), false),
        false => Literal::new(Condition::equals(variable, value), true),
    };
    literals.iter().map(bind).chain([demand]).collect()
}
