//! Searches for a request that satisfies a formula, in the manner of DPLL(T).
//!
//! It finds a request for the conditions that are fixed so far. If a part of the formula fails for
//! that request, it tries the part's alternatives one by one.

use std::collections::{BTreeMap, HashMap};

use super::atom::Literal;
use super::conjunction::{self, context_of};
use super::formula::{Formula, Shape};
use super::space::{Assignment, Budget, Failure, Space};
use crate::context::Context;

/// Limits the stack.
const MAX_DEPTH: usize = 200;
/// The steps that the work around one request counts for.
const STEPS_PER_REQUEST: usize = 200;
/// The search ends after `confirm` has rejected so many requests.
const MAX_REJECTED: usize = 32;

/// Returns what `confirm` makes of a request that satisfies the formula. If `confirm` rejects all
/// that it gets, the result is [`Failure::Undecided`].
pub fn find_request<T>(
    formula: &Formula,
    space: Space<'_>,
    confirm: &dyn Fn(&Assignment) -> Option<T>,
) -> Result<T, Failure> {
    let (mut branch, mut size) = (Branch::default(), 0);
    branch.require(formula, true)?;
    formula.for_each_atom(&mut |atom| size += atom.steps());
    let (keys, budget) = (formula.keys(), Budget::new());
    Search { formula, size, keys, space, budget, confirm, rejected: Vec::new() }.explore(branch, 0)
}

struct Search<'a, T> {
    formula: &'a Formula,
    size: usize,
    keys: BTreeMap<String, &'a str>,
    space: Space<'a>,
    budget: Budget,
    confirm: &'a dyn Fn(&Assignment) -> Option<T>,
    rejected: Vec<Assignment>,
}

impl<T> Search<'_, T> {
    fn explore(&mut self, mut branch: Branch<'_>, depth: usize) -> Result<T, Failure> {
        let mut failure = Failure::Impossible;
        while depth < MAX_DEPTH && self.rejected.len() < MAX_REJECTED {
            self.budget.spend(self.size + STEPS_PER_REQUEST)?;
            branch.propagate(&self.budget, self.size).map_err(|new| new.max(failure))?;
            let request =
                conjunction::solve(self.space, &branch.literals, &self.keys, &self.budget);
            let context = match request {
                Err(Failure::Impossible) => return Err(failure),
                Err(Failure::Undecided) => None,
                Ok(assignment) => {
                    let context = context_of(self.space, &assignment);
                    if let Some(found) = self.confirmed(assignment, &context) {
                        return Ok(found);
                    }
                    Some(context)
                }
            };
            let Some((part, value)) = branch.next_choice(context.as_ref()) else { break };
            let mut chosen = branch.clone();
            match chosen.require(part, value).and_then(|()| self.explore(chosen, depth + 1)) {
                Ok(found) => return Ok(found),
                Err(new) => failure = failure.max(new),
            }
            branch.require(part, !value).map_err(|_| failure)?;
        }
        Err(Failure::Undecided)
    }

    fn confirmed(&mut self, assignment: Assignment, context: &Context) -> Option<T> {
        if !self.formula.holds(context) || self.rejected.contains(&assignment) {
            return None;
        }
        let found = (self.confirm)(&assignment);
        self.rejected.extend(found.is_none().then_some(assignment));
        found
    }
}

/// What the choices so far demand of a request.
#[derive(Clone, Default)]
struct Branch<'f> {
    facts: HashMap<&'f Formula, bool>,
    literals: Vec<Literal>,
    /// In each list, one formula must have the value.
    alternatives: Vec<(&'f [Formula], bool)>,
}

impl<'f> Branch<'f> {
    /// Returns the value that the facts give to a formula, if they suffice.
    fn value(&self, formula: &Formula) -> Option<bool> {
        self.facts.get(formula).copied().or_else(|| match &formula.shape {
            Shape::Constant(value) => Some(*value),
            Shape::Atom(_) => None,
            Shape::Not(inner) => self.value(inner).map(|value| !value),
            Shape::Junction(decisive, parts) => match self.open_parts(parts, *decisive) {
                None => Some(*decisive),
                Some(open) => open.is_empty().then_some(!decisive),
            },
        })
    }

    /// Returns the parts that can still get a value, or `None` if one has it.
    fn open_parts<'p>(&self, parts: &'p [Formula], value: bool) -> Option<Vec<&'p Formula>> {
        let mut open = Vec::new();
        for part in parts {
            match self.value(part) {
                Some(known) if known == value => return None,
                Some(_) => {}
                None => open.push(part),
            }
        }
        Some(open)
    }

    fn require(&mut self, formula: &'f Formula, value: bool) -> Result<(), Failure> {
        if let Some(known) = self.value(formula) {
            return if known == value { Ok(()) } else { Err(Failure::Impossible) };
        }
        self.facts.insert(formula, value);
        match &formula.shape {
            Shape::Constant(_) => {}
            Shape::Atom(atom) => {
                self.literals.push(Literal { atom: atom.clone(), must_hold: value })
            }
            Shape::Not(inner) => self.require(inner, !value)?,
            Shape::Junction(decisive, parts) if *decisive == value => {
                self.alternatives.push((parts, value));
            }
            Shape::Junction(_, parts) => parts.iter().try_for_each(|it| self.require(it, value))?,
        }
        Ok(())
    }

    /// Requires each alternative that is the last of its list.
    fn propagate(&mut self, budget: &Budget, size: usize) -> Result<(), Failure> {
        loop {
            budget.spend(size)?;
            let known = self.facts.len();
            for (parts, value) in std::mem::take(&mut self.alternatives) {
                match self.open_parts(parts, value).as_deref() {
                    None => {}
                    Some([]) => return Err(Failure::Impossible),
                    Some([last]) => self.require(last, value)?,
                    Some(_) => self.alternatives.push((parts, value)),
                }
            }
            if self.facts.len() == known {
                return Ok(());
            }
        }
    }

    /// Returns the alternative to try next. Prefers a list that the request does not satisfy.
    fn next_choice(&self, request: Option<&Context>) -> Option<(&'f Formula, bool)> {
        let fails = |(parts, value): &&(&[Formula], bool)| {
            request.is_some_and(|request| parts.iter().all(|part| part.holds(request) != *value))
        };
        let (parts, value) = *self.alternatives.iter().find(fails).or(self.alternatives.first())?;
        Some((parts.iter().find(|part| self.value(part).is_none())?, value))
    }
}
