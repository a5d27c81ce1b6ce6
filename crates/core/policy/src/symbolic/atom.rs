//! The leaves of formulas: conditions in which all that is known has been filled in.

use std::rc::Rc;

use keystead_types::UnixMillis;

use crate::condition::{ArnPattern, Condition, PolicyValues, Predicate, Quantifier};
use crate::context::Context;
use crate::pattern::{Atom as Part, Pattern};
use crate::rules::RulesVersion;
use crate::value::Decimal;

/// The [`Decimal`] of the number 1.
pub(super) const ONE: Decimal = 1_000_000_000;

#[derive(Debug)]
pub(super) struct Atom {
    /// Two atoms with equal texts have the same meaning.
    pub text: String,
    pub condition: Condition,
    /// The values of the condition's key, if only its variables depend on the request.
    pub subject: Option<Vec<String>>,
}

impl PartialEq for Atom {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Atom {
    pub fn new(condition: Condition, subject: Option<Vec<String>>) -> Self {
        let known = subject.as_ref().map(|values| format!(" ({})", quoted(values)));
        let (key, known) = (&condition.key, known.unwrap_or_default());
        let text = format!("{key}{known} {} {}", condition.operator, quoted(&condition.texts()));
        Self { text, condition, subject }
    }

    pub fn holds(&self, context: &Context) -> bool {
        let Some(values) = &self.subject else {
            return self.condition.holds(context, RulesVersion::Current);
        };
        let known = context_with(&self.condition.key, values);
        self.condition.bound(context, &|_| true).holds(&known, RulesVersion::Current)
    }

    /// Returns the keys that depend on the request, as the policy spells them.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        let own = self.subject.is_none().then_some(self.condition.key.as_str());
        own.into_iter().chain(self.condition.variables())
    }

    pub fn steps(&self) -> usize {
        1 + self.text.len() / 64
    }
}

/// An atom, and whether it must hold or fail.
#[derive(Clone)]
pub(super) struct Literal {
    pub atom: Rc<Atom>,
    pub must_hold: bool,
}

impl Literal {
    pub fn new(condition: Condition, must_hold: bool) -> Self {
        Self { atom: Atom::new(condition, None).into(), must_hold }
    }

    pub fn is_met(&self, context: &Context) -> bool {
        self.atom.holds(context) == self.must_hold
    }

    /// Whether one suitable value of a key meets the literal. Otherwise all its values must suit.
    pub fn needs_only_one_value(&self) -> bool {
        let Condition { predicate, quantifier, .. } = &self.atom.condition;
        let Predicate::Match { negated, .. } = predicate else { return false };
        let holds_by_one = match quantifier {
            Quantifier::ForAny => true,
            Quantifier::ForAll => false,
            Quantifier::None => !negated,
        };
        holds_by_one == self.must_hold
    }

    /// Whether a key can have only the values that the literal spells out.
    pub fn lists_all_values(&self) -> bool {
        let predicate = &self.atom.condition.predicate;
        let Predicate::Match { negated, values: PolicyValues::Text(all) } = predicate else {
            return false;
        };
        !self.needs_only_one_value()
            && *negated != self.must_hold
            && all.iter().all(|pattern| pattern.as_literal().is_some())
    }
}

pub(super) fn context_with(key: &str, values: &[String]) -> Context {
    let mut context = Context::new();
    values.iter().for_each(|value| context.add(key, value));
    context
}

impl Condition {
    pub(super) fn on(key: &str, operator: &str, predicate: Predicate) -> Self {
        Self {
            operator: operator.to_owned(),
            key: key.to_owned(),
            lowercase_key: key.to_lowercase(),
            quantifier: Quantifier::None,
            if_exists: false,
            predicate,
        }
    }

    pub(super) fn matching(key: &str, operator: &str, values: PolicyValues) -> Self {
        Self::on(key, operator, Predicate::Match { negated: false, values })
    }

    pub(super) fn equals(key: &str, values: &[impl AsRef<str>]) -> Self {
        let patterns = values.iter().map(|value| Pattern::of_text(value.as_ref()));
        Self::matching(key, "StringEquals", PolicyValues::Text(patterns.collect()))
    }

    pub(super) fn is_present(key: &str) -> Self {
        Self::on(key, "Null", Predicate::Null(vec![false]))
    }

    pub(super) fn values(&self) -> Option<&PolicyValues> {
        match &self.predicate {
            Predicate::Match { values, .. } => Some(values),
            Predicate::Null(_) => None,
        }
    }

    /// Fills in the known variables. Drops a pattern whose variable has no value: it matches nothing.
    pub(super) fn bound(&self, context: &Context, is_known: &dyn Fn(&str) -> bool) -> Self {
        let bind = |pattern: &Pattern| pattern.bound(context, is_known);
        let mut bound = self.clone();
        match &mut bound.predicate {
            Predicate::Match {
                values: PolicyValues::Text(all) | PolicyValues::TextIgnoringCase(all),
                ..
            } => *all = all.iter().filter_map(bind).collect(),
            Predicate::Match { values: PolicyValues::Arn(all), .. } => {
                let sections = all.iter().filter_map(|arn| arn.0.iter().map(bind).collect());
                *all = sections.map(ArnPattern).collect();
            }
            _ => {}
        }
        bound
    }

    /// Gives each pattern of a list with variables its own condition, so that two lists share them.
    /// Also returns whether one of those suffices; otherwise all must hold.
    pub(super) fn split(self) -> (bool, Vec<Self>) {
        let Predicate::Match { negated, values: PolicyValues::Text(all) } = &self.predicate else {
            return (true, vec![self]);
        };
        let indivisible = if *negated { Quantifier::ForAny } else { Quantifier::ForAll };
        if self.quantifier == indivisible || !all.iter().any(Pattern::has_variables) {
            return (true, vec![self]);
        }
        let part = |pattern: &Pattern| {
            let values = PolicyValues::Text(vec![pattern.clone()]);
            let plain =
                Self::on(&self.key, &self.operator, Predicate::Match { negated: *negated, values });
            Self { quantifier: self.quantifier, if_exists: self.if_exists, ..plain }
        };
        (!negated, all.iter().map(part).collect())
    }

    /// Returns the values as a policy would write them.
    pub(super) fn texts(&self) -> Vec<String> {
        let values = match &self.predicate {
            Predicate::Null(all) => return all.iter().map(bool::to_string).collect(),
            Predicate::Match { values, .. } => values,
        };
        match values {
            PolicyValues::Text(all) | PolicyValues::TextIgnoringCase(all) => {
                all.iter().map(Pattern::text).collect()
            }
            PolicyValues::Arn(all) => {
                let section = |(at, one): (usize, &Pattern)| match at < 5 {
                    true if !one.has_variables() => one.text().replace(':', "${:}"),
                    _ => one.text(),
                };
                let sections = all.iter().map(|arn| arn.0.iter().enumerate().map(section));
                sections.map(|sections| Vec::from_iter(sections).join(":")).collect()
            }
            PolicyValues::Number(_, all) => all.iter().copied().map(number_text).collect(),
            PolicyValues::Date(_, all) => all.iter().copied().map(time_text).collect(),
            PolicyValues::Bool(all) => all.iter().map(bool::to_string).collect(),
            PolicyValues::Binary(all) => all.clone(),
            PolicyValues::Ip(all) => all.iter().map(ToString::to_string).collect(),
        }
    }
}

impl Pattern {
    pub(super) fn of_text(text: &str) -> Self {
        Self(vec![Part::Text(text.to_owned())])
    }

    /// Returns the only text that matches, if the pattern has no wildcards and no variables.
    pub(super) fn as_literal(&self) -> Option<String> {
        let texts = self.0.iter().map(|part| match part {
            Part::Text(text) => Some(text.as_str()),
            _ => None,
        });
        texts.collect()
    }

    fn bound(&self, context: &Context, is_known: &dyn Fn(&str) -> bool) -> Option<Self> {
        let parts = self.0.iter().map(|part| match part {
            Part::Variable(key, _) if is_known(key) => {
                part.literal(context).map(|text| Part::Text(text.to_owned()))
            }
            other => Some(other.clone()),
        });
        parts.collect::<Option<_>>().map(Self)
    }

    fn text(&self) -> String {
        let parts = self.0.iter().map(|part| match part {
            Part::Text(text) => text.replace('$', "${$}").replace('*', "${*}").replace('?', "${?}"),
            Part::AnyChar => "?".to_owned(),
            Part::AnyString => "*".to_owned(),
            Part::Variable(key, None) => format!("${{{key}}}"),
            Part::Variable(key, Some(default)) => format!("${{{key}, '{default}'}}"),
        });
        parts.collect()
    }
}

fn quoted(values: &[String]) -> String {
    match values {
        [one] => serde_json::Value::from(one.as_str()).to_string(),
        _ => serde_json::Value::from(values).to_string(),
    }
}

pub(super) fn number_text(number: Decimal) -> String {
    let sign = if number < 0 { "-" } else { "" };
    let text = format!("{sign}{}.{:09}", number.abs() / ONE, number.abs() % ONE);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Writes a whole second of the years 1970 to 9999 as a date, and any other time as a number.
pub(super) fn time_text(time: Decimal) -> String {
    const YEAR_10000: u64 = 253_402_300_800;
    match u64::try_from(time / ONE) {
        Ok(seconds @ ..YEAR_10000) if time % ONE == 0 => UnixMillis(seconds * 1000).to_string(),
        _ => number_text(time),
    }
}
