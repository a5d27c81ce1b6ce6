//! Parses and evaluates a `Condition` element. A [`Condition`] is one operator and one key in it.

use std::net::IpAddr;

use keystead_types::IpNetwork;

use crate::condition_keys;
use crate::context::Context;
use crate::cost::{Cost, LOOKUP_STEPS};
use crate::error::{JsonPath, PolicyError, Reason};
use crate::json::Json;
use crate::kind::Kind;
use crate::pattern::{Pattern, Syntax};
use crate::rules::{ParseOptions, RulesVersion};
use crate::value::{self, Decimal};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Condition {
    /// The operator as written, for explanations.
    pub(crate) operator: String,
    pub(crate) key: String,
    pub(crate) lowercase_key: String,
    pub(crate) quantifier: Quantifier,
    pub(crate) if_exists: bool,
    pub(crate) predicate: Predicate,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quantifier {
    None,
    ForAll,
    ForAny,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Predicate {
    /// The `Null` operator with its values: `true` matches an absent key, `false` a present key.
    Null(Vec<bool>),
    Match {
        negated: bool,
        values: PolicyValues,
    },
}

/// The values that the policy lists. The request's values are compared with them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PolicyValues {
    Text(Vec<Pattern>),
    TextIgnoringCase(Vec<Pattern>),
    Number(Relation, Vec<Decimal>),
    Date(Relation, Vec<Decimal>),
    Bool(Vec<bool>),
    Binary(Vec<String>),
    Ip(Vec<IpNetwork>),
    Arn(Vec<ArnPattern>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// An ARN pattern: either `*`, or one pattern for each of the six ARN sections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ArnPattern(pub(crate) Vec<Pattern>);

fn is_overly_permissive(quantifier: Quantifier, key: &str) -> bool {
    quantifier == Quantifier::ForAll && condition_keys::rejects_for_all_values(key)
}

/// The comparison that an operator performs, ignoring `ForAllValues:`, `IfExists` and the like.
#[derive(Debug, Clone, Copy)]
enum Comparison {
    Text { like: bool, ignore_case: bool },
    Number(Relation),
    Date(Relation),
    Bool,
    Binary,
    Ip,
    Arn,
}

fn parse_operator(name: &str) -> Option<(Comparison, bool)> {
    use Relation::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
    const EXACT: Comparison = Comparison::Text { like: false, ignore_case: false };
    const IGNORE_CASE: Comparison = Comparison::Text { like: false, ignore_case: true };
    const LIKE: Comparison = Comparison::Text { like: true, ignore_case: false };
    let (family, negated) = match name {
        "StringEquals" => (EXACT, false),
        "StringNotEquals" => (EXACT, true),
        "StringEqualsIgnoreCase" => (IGNORE_CASE, false),
        "StringNotEqualsIgnoreCase" => (IGNORE_CASE, true),
        "StringLike" => (LIKE, false),
        "StringNotLike" => (LIKE, true),
        "NumericEquals" => (Comparison::Number(Equal), false),
        "NumericNotEquals" => (Comparison::Number(Equal), true),
        "NumericLessThan" => (Comparison::Number(Less), false),
        "NumericLessThanEquals" => (Comparison::Number(LessOrEqual), false),
        "NumericGreaterThan" => (Comparison::Number(Greater), false),
        "NumericGreaterThanEquals" => (Comparison::Number(GreaterOrEqual), false),
        "DateEquals" => (Comparison::Date(Equal), false),
        "DateNotEquals" => (Comparison::Date(Equal), true),
        "DateLessThan" => (Comparison::Date(Less), false),
        "DateLessThanEquals" => (Comparison::Date(LessOrEqual), false),
        "DateGreaterThan" => (Comparison::Date(Greater), false),
        "DateGreaterThanEquals" => (Comparison::Date(GreaterOrEqual), false),
        "Bool" => (Comparison::Bool, false),
        "BinaryEquals" => (Comparison::Binary, false),
        "IpAddress" => (Comparison::Ip, false),
        "NotIpAddress" => (Comparison::Ip, true),
        "ArnEquals" | "ArnLike" => (Comparison::Arn, false),
        "ArnNotEquals" | "ArnNotLike" => (Comparison::Arn, true),
        _ => return None,
    };
    Some((family, negated))
}

impl Condition {
    /// Reads a whole `Condition` element.
    pub(crate) fn parse_all(
        json: &Json,
        at: &JsonPath<'_>,
        language: ParseOptions,
    ) -> Result<Vec<Self>, PolicyError> {
        let mut conditions = Vec::new();
        for (operator, block) in json.as_object(at)? {
            let at = at.field(operator);
            for (key, values) in block.as_object(&at)? {
                let at = at.field(key);
                condition_keys::check_name(language, key).map_err(|reason| at.error(reason))?;
                conditions.push(Self::parse(operator, key, values, &at, language)?);
            }
        }
        Ok(conditions)
    }

    fn parse(
        operator: &str,
        key: &str,
        values: &Json,
        at: &JsonPath<'_>,
        language: ParseOptions,
    ) -> Result<Self, PolicyError> {
        let unknown = || at.error(Reason::invalid_text("a condition operator", operator));
        let (quantifier, rest) = match operator.split_once(':') {
            None => (Quantifier::None, operator),
            Some(("ForAllValues", rest)) => (Quantifier::ForAll, rest),
            Some(("ForAnyValue", rest)) => (Quantifier::ForAny, rest),
            Some(_) => return Err(unknown()),
        };
        let (name, if_exists) = match rest.strip_suffix("IfExists") {
            Some(name) => (name, true),
            None => (rest, false),
        };
        let is_strict = language.kind == Kind::Key || language.rules == RulesVersion::Version8;
        if is_strict && is_overly_permissive(quantifier, key) {
            return at.reject(Reason::OverlyPermissive);
        }
        let predicate = if operator == "Null" {
            Predicate::Null(values.read_one_or_many(at, parse_boolean)?)
        } else {
            let (family, negated) = parse_operator(name).ok_or_else(unknown)?;
            Predicate::Match { negated, values: PolicyValues::parse(family, values, at, language)? }
        };
        let lowercase_key = key.to_lowercase();
        let (operator, key) = (operator.to_owned(), key.to_owned());
        Ok(Self { operator, key, lowercase_key, quantifier, if_exists, predicate })
    }

    /// Whether a key policy must not have this condition.
    pub(crate) fn is_overly_permissive(&self) -> bool {
        is_overly_permissive(self.quantifier, &self.key)
    }

    /// Evaluates the condition. If a policy value uses a variable that has no value, it matches
    /// nothing, so a negated operator holds. [`RulesVersion::Version8`] differs; see `fails_under_version8`.
    pub(crate) fn holds(&self, context: &Context, rules: RulesVersion) -> bool {
        let entry = context.entry(&self.lowercase_key);
        let (negated, values) = match &self.predicate {
            Predicate::Null(wanted) => {
                let absent = entry.is_none_or(|entry| {
                    entry.is_default && condition_keys::default_counts_as_null(&self.key)
                });
                return wanted.contains(&absent);
            }
            Predicate::Match { negated, values } => (*negated, values),
        };
        if rules == RulesVersion::Version8 && values.fails_under_version8(negated, context) {
            return false;
        }
        let Some(entry) = entry else { return self.holds_if_key_is_absent(negated) };
        let holds = |value: &String| values.any_matches(value, context) != negated;
        let mut given = entry.values.iter();
        match self.quantifier {
            Quantifier::ForAll => given.all(holds),
            Quantifier::ForAny => given.any(holds),
            // With several values and no quantifier, a negated operator must remain the exact
            // opposite of the plain one.
            Quantifier::None if negated => given.all(holds),
            Quantifier::None => given.any(holds),
        }
    }

    /// Whether the condition's key, or a variable in its values, is unknown.
    pub(crate) fn is_undecidable(&self, context: &Context) -> bool {
        context.is_unknown(&self.lowercase_key)
            || self.variables().any(|key| context.is_unknown(key))
    }

    /// Returns an upper bound on the work that [`Self::holds`] does, counted in steps.
    pub(crate) fn max_steps(&self, context: &Context) -> u64 {
        let (Predicate::Match { values, .. }, Some(entry)) =
            (&self.predicate, context.entry(&self.lowercase_key))
        else {
            return LOOKUP_STEPS;
        };
        let bytes = entry.values.iter().map(String::len).sum();
        values.cost(context).steps_for(entry.values.len(), bytes).saturating_add(LOOKUP_STEPS)
    }

    /// Returns the context keys that the condition uses, in lower case.
    pub(crate) fn context_keys(&self) -> impl Iterator<Item = &str> {
        self.variables().chain([self.lowercase_key.as_str()])
    }

    /// Returns the keys of the variables in the condition's values, in lower case.
    pub(crate) fn variables(&self) -> impl Iterator<Item = &str> {
        let (texts, arns): (&[Pattern], &[ArnPattern]) = match &self.predicate {
            Predicate::Match {
                values: PolicyValues::Text(all) | PolicyValues::TextIgnoringCase(all),
                ..
            } => (all, &[]),
            Predicate::Match { values: PolicyValues::Arn(all), .. } => (&[], all),
            _ => (&[], &[]),
        };
        texts.iter().chain(arns.iter().flat_map(|arn| &arn.0)).flat_map(Pattern::variables)
    }

    /// Whether the condition restricts the caller to the principals listed for `aws:PrincipalArn`.
    pub(crate) fn restricts_principal_arn(&self) -> bool {
        let by_name = matches!(&self.predicate, Predicate::Match { negated: false, .. });
        self.lowercase_key == "aws:principalarn" && by_name && !self.if_exists
    }

    /// Whether the condition may hold in the context `known` under the current rules, but fails
    /// under [`RulesVersion::Version8`] because a variable has no value.
    pub(crate) fn differs_from_version8(&self, known: &Context) -> bool {
        match &self.predicate {
            Predicate::Null(_) => false,
            Predicate::Match { negated, values } => {
                (*negated || self.if_exists) && values.fails_under_version8(*negated, known)
            }
        }
    }

    fn holds_if_key_is_absent(&self, negated: bool) -> bool {
        if self.if_exists {
            return true;
        }
        match self.quantifier {
            Quantifier::ForAll => true,
            Quantifier::ForAny => false,
            Quantifier::None => negated,
        }
    }
}

impl PolicyValues {
    fn parse(
        family: Comparison,
        json: &Json,
        at: &JsonPath<'_>,
        language: ParseOptions,
    ) -> Result<Self, PolicyError> {
        let syntax = |wildcards| Syntax { wildcards, variables: language.supports_variables };
        let pattern = |syntax| move |text: &str| Pattern::parse(text, syntax);
        Ok(match family {
            Comparison::Text { like, ignore_case: false } => {
                Self::Text(parse_values(json, at, pattern(syntax(like)))?)
            }
            Comparison::Text { ignore_case: true, .. } => {
                Self::TextIgnoringCase(parse_values(json, at, pattern(syntax(false)))?)
            }
            Comparison::Number(order) => Self::Number(
                order,
                parse_values(json, at, typed_parser("a number", value::parse_decimal))?,
            ),
            Comparison::Date(order) => {
                let instant = match language.rules {
                    RulesVersion::Current => value::parse_timestamp,
                    RulesVersion::Version8 => value::parse_zoned_timestamp,
                };
                Self::Date(order, parse_values(json, at, typed_parser("a date", instant))?)
            }
            Comparison::Bool => Self::Bool(json.read_one_or_many(at, parse_boolean)?),
            Comparison::Binary => {
                let read = |text: &str| value::is_base64(text).then(|| text.to_owned());
                Self::Binary(parse_values(json, at, typed_parser("base64", read))?)
            }
            Comparison::Ip => Self::Ip(parse_values(
                json,
                at,
                typed_parser("an address range", |text| text.parse().ok()),
            )?),
            Comparison::Arn => {
                Self::Arn(parse_values(json, at, |text| ArnPattern::parse(text, syntax(true)))?)
            }
        })
    }

    /// Whether the condition fails under [`RulesVersion::Version8`] because of unresolved variables. A
    /// plain operator fails if all values use such a variable, a negated operator if any does.
    fn fails_under_version8(&self, negated: bool, context: &Context) -> bool {
        let (mut any, mut missing) = (false, false);
        let mut see = |known| if known { any = true } else { missing = true };
        match self {
            Self::Text(patterns) | Self::TextIgnoringCase(patterns) => {
                patterns.iter().for_each(|pattern| see(pattern.all_variables_resolve(context)));
            }
            Self::Arn(patterns) => patterns.iter().for_each(|pattern| {
                see(pattern.0.iter().all(|section| section.all_variables_resolve(context)));
            }),
            _ => see(true),
        }
        !any || (negated && missing)
    }

    /// Returns the cost of [`Self::any_matches`].
    fn cost(&self, context: &Context) -> Cost {
        let cost = |pattern: &Pattern| pattern.cost(context);
        let parsed = |count: usize| Cost { per_string: LOOKUP_STEPS + count as u64, per_byte: 1 };
        match self {
            Self::Text(all) => all.iter().map(cost).sum(),
            Self::TextIgnoringCase(all) => all.iter().map(|one| cost(one) + Cost::SCAN).sum(),
            Self::Arn(all) => {
                all.iter().map(|arn| arn.0.iter().map(cost).sum::<Cost>() + Cost::SCAN).sum()
            }
            Self::Number(_, all) | Self::Date(_, all) => parsed(all.len()),
            Self::Bool(all) => parsed(all.len()),
            Self::Binary(all) => parsed(all.iter().map(|value| 1 + value.len() / 8).sum()),
            Self::Ip(all) => parsed(all.len()),
        }
    }

    fn any_matches(&self, given: &str, context: &Context) -> bool {
        match self {
            Self::Text(patterns) => patterns.iter().any(|pattern| pattern.matches(given, context)),
            Self::TextIgnoringCase(patterns) => {
                patterns.iter().any(|pattern| pattern.equals_ignoring_case(given, context))
            }
            Self::Number(order, values) => value::parse_decimal(given)
                .is_some_and(|given| values.iter().any(|value| order.holds(given, *value))),
            Self::Date(order, values) => value::parse_timestamp(given)
                .is_some_and(|given| values.iter().any(|value| order.holds(given, *value))),
            Self::Bool(values) => {
                value::parse_bool(given).is_some_and(|given| values.contains(&given))
            }
            Self::Binary(values) => values.iter().any(|value| value == given),
            Self::Ip(networks) => given
                .parse::<IpAddr>()
                .is_ok_and(|address| networks.iter().any(|network| network.contains(address))),
            Self::Arn(patterns) => patterns.iter().any(|pattern| pattern.matches(given, context)),
        }
    }
}

fn parse_values<T>(
    json: &Json,
    at: &JsonPath<'_>,
    read: impl Fn(&str) -> Result<T, Reason>,
) -> Result<Vec<T>, PolicyError> {
    json.read_one_or_many(at, |json, at| {
        let text = match json {
            Json::Text(text) | Json::Number(text) => text.as_str(),
            Json::Bool(true) => "true",
            Json::Bool(false) => "false",
            _ => return at.reject(Reason::WrongType("a string, number or Boolean")),
        };
        read(text).map_err(|reason| at.error(reason))
    })
}

fn typed_parser<T>(
    what: &'static str,
    read: impl Fn(&str) -> Option<T>,
) -> impl Fn(&str) -> Result<T, Reason> {
    move |text| read(text).ok_or_else(|| Reason::invalid_text(what, text))
}

fn parse_boolean(json: &Json, at: &JsonPath<'_>) -> Result<bool, PolicyError> {
    match json {
        Json::Bool(value) => Ok(*value),
        Json::Text(text) => value::parse_bool(text)
            .ok_or_else(|| at.error(Reason::invalid_text("true or false", text))),
        _ => at.reject(Reason::WrongType("true or false")),
    }
}

impl Relation {
    fn holds(self, given: Decimal, value: Decimal) -> bool {
        match self {
            Self::Equal => given == value,
            Self::Less => given < value,
            Self::LessOrEqual => given <= value,
            Self::Greater => given > value,
            Self::GreaterOrEqual => given >= value,
        }
    }
}

impl ArnPattern {
    fn parse(text: &str, syntax: Syntax) -> Result<Self, Reason> {
        let whole = Pattern::parse(text, syntax)?;
        let sections = whole.split_sections(6);
        let well_formed = sections.len() == 6
            && sections[0].equals_literal("arn")
            && ![1, 2, 5].into_iter().any(|section: usize| sections[section].is_empty());
        if whole.is_any() {
            Ok(Self(vec![whole]))
        } else if well_formed {
            Ok(Self(sections))
        } else {
            Err(Reason::invalid_text("an ARN", text))
        }
    }

    fn matches(&self, given: &str, context: &Context) -> bool {
        let mut sections = given.splitn(6, ':');
        if given.split(':').count() < 6 {
            return false;
        }
        if let [all] = self.0.as_slice() {
            return all.matches(given, context);
        }
        self.0
            .iter()
            .all(|pattern| sections.next().is_some_and(|section| pattern.matches(section, context)))
    }
}
