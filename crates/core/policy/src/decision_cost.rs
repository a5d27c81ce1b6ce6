//! Computes an upper bound on the work of an authorisation decision, before the evaluator runs.
//!
//! The evaluator compares every pattern with every value, so the work is the size of the policies
//! times the size of the request. The unit is a step: about one comparison of a character or word.

use crate::context::Context;
use crate::cost::{Cost, LOOKUP_STEPS};
use crate::document::Statement;
use crate::elements::PatternElement;
use crate::query::{Grant, Policies, Query};
use crate::withheld_iam;

pub const MAX_DECISION_STEPS: u64 = 100_000_000;

/// Returns a bound for the steps of a decision, or `None` if it exceeds [`MAX_DECISION_STEPS`].
pub fn decision_step_bound(query: &Query<'_>, policies: &Policies<'_>) -> Option<u64> {
    let mut meter = StepCounter(0);
    let mut buffer = [0; _];
    let action = query.lowercase_action(&mut buffer);
    let manages_identities = withheld_iam::concerns(&action);
    let attached = policies.identity.iter().chain(&policies.boundary).chain(policies.session);
    for document in attached.map(|attached| attached.document).chain(policies.resource) {
        for statement in &document.statements {
            meter.count_statement(statement, &action, query)?;
            if manages_identities && statement.denies_all_of_iam() {
                for arn in withheld_iam::all_identities(query.owner) {
                    meter.count_apart_from_action(statement, &arn, query.context)?;
                }
            }
        }
    }
    for grant in policies.grants {
        meter.count_grant(grant, query.encryption_context)?;
    }
    Some(meter.0)
}

/// A step counter. It stops at the limit, so that the work of counting is bounded too.
struct StepCounter(u64);

impl StepCounter {
    fn count(&mut self, steps: u64) -> Option<()> {
        self.0 = self.0.saturating_add(steps);
        (self.0 <= MAX_DECISION_STEPS).then_some(())
    }

    fn count_patterns(
        &mut self,
        all: &PatternElement,
        text: &str,
        context: &Context,
    ) -> Option<()> {
        let cost: Cost = all.patterns.iter().map(|pattern| pattern.cost(context)).sum();
        self.count(cost.steps_for(1, text.len()))
    }

    /// Counts a statement's steps. If the action does not match, the later elements cost nothing.
    fn count_statement(
        &mut self,
        statement: &Statement,
        action: &str,
        query: &Query<'_>,
    ) -> Option<()> {
        self.count(LOOKUP_STEPS)?;
        let (Some(actions), Some(_)) = (&statement.actions, &statement.resources) else {
            return Some(());
        };
        self.count_patterns(actions, action, query.context)?;
        if !actions.covers_action(action) {
            return Some(());
        }
        self.count_apart_from_action(statement, query.resource, query.context)
    }

    fn count_apart_from_action(
        &mut self,
        statement: &Statement,
        resource: &str,
        context: &Context,
    ) -> Option<()> {
        let principals = statement.principals.as_ref();
        self.count(principals.map_or(0, |principals| principals.listed.len() as u64))?;
        if let Some(resources) = &statement.resources {
            self.count_patterns(resources, resource, context)?;
        }
        let mut conditions = statement.conditions.iter();
        conditions.try_for_each(|condition| self.count(condition.max_steps(context)))
    }

    /// Counts the steps to match a grant's constraints with the encryption context `given`. The
    /// evaluator compares the keys of two pairs only if their values are equal.
    fn count_grant(&mut self, grant: &Grant<'_>, given: &[(&str, &str)]) -> Option<()> {
        let wanted = [grant.encryption_context_equals, grant.encryption_context_subset];
        for (key, value) in wanted.into_iter().flatten().flatten() {
            let same = given.iter().filter(|(_, other)| other == value);
            let keys: usize = same.map(|(other, _)| key.len() + other.len()).sum();
            self.count((given.len() + keys) as u64)?;
        }
        Some(())
    }
}
