//! The action and resource elements of a statement.

use crate::context::Context;
use crate::error::{JsonPath, PolicyError, Reason};
use crate::json::Json;
use crate::pattern::{Pattern, Syntax};
use crate::rules::RulesVersion;

/// An `Action`, `NotAction`, `Resource` or `NotResource` element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PatternElement {
    pub(crate) negated: bool,
    pub(crate) patterns: Vec<Pattern>,
}

/// Whichever element of a pair such as `Action`/`NotAction` a statement has, as
/// `(JSON value, element name, whether it is the Not… form)`.
pub(crate) type PresentElement<'a> = Option<(&'a Json, &'static str, bool)>;

pub(crate) fn find_present_element<'a>(
    pair: [Option<&'a Json>; 2],
    at: &JsonPath<'_>,
    [plain, negated]: [&'static str; 2],
    needed: bool,
) -> Result<PresentElement<'a>, PolicyError> {
    match pair {
        [Some(_), Some(_)] => {
            at.field(negated).reject(Reason::ForbiddenElement("its opposite is given"))
        }
        [Some(json), None] => Ok(Some((json, plain, false))),
        [None, Some(json)] => Ok(Some((json, negated, true))),
        [None, None] if needed => at.field(plain).reject(Reason::MissingElement),
        [None, None] => Ok(None),
    }
}

impl PatternElement {
    pub(crate) fn any() -> Self {
        Self { negated: false, patterns: vec![Pattern::any()] }
    }

    pub(crate) fn parse(
        chosen: PresentElement<'_>,
        at: &JsonPath<'_>,
        read: impl Fn(&str) -> Result<Pattern, Reason>,
    ) -> Result<Option<Self>, PolicyError> {
        let Some((json, name, negated)) = chosen else { return Ok(None) };
        let patterns = json.read_one_or_many(&at.field(name), |json, at| {
            read(json.as_text(at)?).map_err(|reason| at.error(reason))
        })?;
        Ok(Some(Self { negated, patterns }))
    }

    /// Whether a pattern has a variable that is unknown, and no other pattern matches `text`.
    pub(crate) fn is_undecidable(&self, text: &str, context: &Context) -> bool {
        let is_unknown = |pattern: &Pattern| pattern.variables().any(|key| context.is_unknown(key));
        if !self.patterns.iter().any(is_unknown) {
            return false;
        }
        let mut known = self.patterns.iter().filter(|pattern| !is_unknown(pattern));
        !known.any(|pattern| pattern.matches(text, context))
    }

    /// Whether an `Action` or `NotAction` element covers an action.
    pub(crate) fn covers_action(&self, lowercase_action: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.matches_action(lowercase_action)) != self.negated
    }

    /// Whether the element covers `text`. If a pattern's variable has no value, the pattern matches
    /// nothing. Under [`RulesVersion::Version8`], such a pattern also makes `NotResource` cover nothing.
    pub(crate) fn applies_to(&self, text: &str, context: &Context, rules: RulesVersion) -> bool {
        let mut patterns = self.patterns.iter();
        if !self.negated {
            return patterns.any(|pattern| pattern.matches(text, context));
        }
        let strict = rules == RulesVersion::Version8;
        patterns.all(|pattern| {
            !pattern.matches(text, context) && (!strict || pattern.all_variables_resolve(context))
        })
    }
}

/// Parses `*` or `service:Name`, with wildcards in the name. Actions are compared in lower case.
pub(crate) fn parse_action(text: &str) -> Result<Pattern, Reason> {
    let well_formed = text == "*"
        || text.split_once(':').is_some_and(|(service, name)| {
            let named = |b: u8| b.is_ascii_alphanumeric() || b == b'*' || b == b'?';
            !service.is_empty()
                && service.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
                && !name.is_empty()
                && name.bytes().all(named)
        });
    if !well_formed {
        return Err(Reason::invalid_text("an action", text));
    }
    Pattern::parse(&text.to_ascii_lowercase(), Syntax { wildcards: true, variables: false })
}

/// Whether `text`, a pattern from an `Action` element, matches the action name `known`.
pub fn matches_action(text: &str, known: &str) -> bool {
    let pattern = parse_action(text);
    pattern.is_ok_and(|pattern| pattern.matches_action(&known.to_ascii_lowercase()))
}

/// Whether `text`, a pattern without variables from a `Resource` element, matches an ARN.
pub fn matches_resource(text: &str, arn: &str) -> bool {
    parse_resource(text, false).is_ok_and(|pattern| pattern.matches(arn, &Context::new()))
}

/// Parses `*` or an ARN. Sections that are omitted at the end of the ARN match anything.
pub(crate) fn parse_resource(text: &str, variables: bool) -> Result<Pattern, Reason> {
    let pattern = Pattern::parse(text, Syntax { wildcards: true, variables })?;
    if pattern.is_any() {
        return Ok(pattern);
    }
    let sections = pattern.split_sections(6);
    let named = |index: usize| sections.get(index).is_some_and(|section| !section.is_empty());
    let well_formed = sections[0].equals_literal("arn")
        && [1, 2].into_iter().all(named)
        && (sections.len() < 6 || named(5));
    if !well_formed {
        return Err(Reason::invalid_text("a resource ARN or *", text));
    }
    Ok(pattern.pad_sections(6 - sections.len()))
}
