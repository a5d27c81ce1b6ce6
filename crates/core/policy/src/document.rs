//! Policy documents. Each is parsed strictly and compiled once for evaluation.

use crate::caller::{NamedPrincipal, Principals};
use crate::condition::Condition;
use crate::elements::{PatternElement, find_present_element, parse_action, parse_resource};
use crate::error::{JsonPath, PolicyError, Reason};
use crate::json::Json;
use crate::kind::Kind;
use crate::pattern::Pattern;
use crate::rules::{ParseOptions, RulesVersion};
use crate::trust;

pub const MAX_KEY_POLICY_BYTES: usize = 32_768;
/// The size limit of identity policies, in bytes without white space. Some identity policies have
/// a smaller limit, which the caller must enforce.
pub const MAX_IDENTITY_POLICY_BYTES: usize = 10_240;
/// The largest trust policy of a role, in bytes, white space not counted.
pub const MAX_TRUST_POLICY_BYTES: usize = 2_048;
/// The largest text that is parsed, including white space.
const MAX_RAW_POLICY_BYTES: usize = 131_072;

/// A policy, ready to be evaluated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    kind: Kind,
    pub(crate) statements: Vec<Statement>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) sid: Option<String>,
    pub(crate) effect: Effect,
    /// The `Principal` or `NotPrincipal` element; `None` in identity policies.
    pub(crate) principals: Option<Principals>,
    /// In a key policy, `actions` or `resources` may be `None`; the statement then has no effect.
    /// In a trust policy, `resources` matches everything, as the policy applies only to its role.
    pub(crate) actions: Option<PatternElement>,
    pub(crate) resources: Option<PatternElement>,
    pub(crate) conditions: Vec<Condition>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Allow,
    Deny,
}

impl Document {
    /// Reads and compiles a policy.
    ///
    /// # Errors
    /// The error gives the reason and the position. The API reports it as a malformed policy
    /// document. For a key or trust policy, it reports [`Reason::TooLarge`] as an exceeded limit.
    pub fn parse(kind: Kind, text: &str) -> Result<Self, PolicyError> {
        Self::parse_with_rules(RulesVersion::Current, kind, text)
    }

    /// Whether `text` is valid now, but a cluster that runs at cluster version 8 would reject it.
    pub fn is_rejected_by_version8(kind: Kind, text: &str) -> bool {
        let Ok(document) = Self::parse(kind, text) else { return false };
        Self::parse_with_rules(RulesVersion::Version8, kind, text).is_err()
            || document.principals().any(NamedPrincipal::is_federated_user)
    }

    /// Whether `text` is valid now, but the release with cluster version 9 cannot parse it. That
    /// release applies the limits of `ForAllValues` in key policies to all kinds.
    pub fn is_rejected_by_version9(kind: Kind, text: &str) -> bool {
        Self::parse(kind, text).is_ok_and(|document| {
            let mut conditions = document.statements.iter().flat_map(|one| &one.conditions);
            conditions.any(Condition::is_overly_permissive)
        })
    }

    /// Rejects what IAM does not accept in a new policy, although earlier releases stored it.
    pub fn check_new(&self) -> Result<(), PolicyError> {
        let is_negated = |one: &Statement| one.principals.as_ref().is_some_and(|it| it.negated);
        match self.statements.iter().position(is_negated).filter(|_| self.kind == Kind::Trust) {
            Some(index) => (JsonPath::Root.field("Statement").item(index).field("NotPrincipal"))
                .reject(Reason::ForbiddenElement("a trust policy cannot have NotPrincipal")),
            None => Ok(()),
        }
    }

    /// Parses a policy under `rules`, which may be those of an older release.
    pub fn parse_with_rules(
        rules: RulesVersion,
        kind: Kind,
        text: &str,
    ) -> Result<Self, PolicyError> {
        check_size_and_characters(kind, text).map_err(|reason| JsonPath::Root.error(reason))?;
        let json = Json::parse(text)?;
        let top = JsonPath::Root;
        let (mut version, mut statements) = (None, None);
        for (name, value) in json.as_object(&top)? {
            let at = top.field(name);
            match name.as_str() {
                "Version" => version = Some(value.as_text(&at)?),
                "Id" => {
                    value.as_text(&at)?;
                }
                "Statement" => statements = Some(value),
                _ => return at.reject(Reason::UnknownElement),
            }
        }
        let variables = match version {
            Some("2012-10-17") => true,
            // The older language version, which is the default, has no variables.
            Some("2008-10-17") | None => false,
            Some(other) => {
                let reason = Reason::invalid_text("a version of the policy language", other);
                return top.field("Version").reject(reason);
            }
        };
        let at = top.field("Statement");
        let statements = statements.ok_or_else(|| at.error(Reason::MissingElement))?;
        let language = ParseOptions { rules, kind, supports_variables: variables };
        let read = |json: &Json, at: &JsonPath<'_>| Statement::parse(language, json, at);
        let document = Self { kind, statements: statements.read_one_or_many(&at, read)? };
        document.check_unique_sids(&at)?;
        Ok(document)
    }

    /// Rejects duplicate statement ids, except in key policies.
    fn check_unique_sids(&self, at: &JsonPath<'_>) -> Result<(), PolicyError> {
        if self.kind == Kind::Key {
            return Ok(());
        }
        let mut seen = std::collections::HashSet::new();
        for (index, statement) in self.statements.iter().enumerate() {
            if statement.sid.as_ref().is_some_and(|sid| !seen.insert(sid)) {
                return at.item(index).field("Sid").reject(Reason::DuplicateElement);
            }
        }
        Ok(())
    }

    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns a policy that denies everything, as a fallback for a policy that no longer parses.
    pub fn deny_all(kind: Kind) -> Self {
        let statement = Statement {
            sid: None,
            effect: Effect::Deny,
            principals: None,
            actions: Some(PatternElement::any()),
            resources: Some(PatternElement::any()),
            conditions: Vec::new(),
        };
        Self { kind, statements: vec![statement] }
    }

    pub fn allow_all(kind: Kind) -> Self {
        let mut document = Self::deny_all(kind);
        document.statements[0].effect = Effect::Allow;
        document
    }

    pub fn allow_nothing(kind: Kind) -> Self {
        Self { kind, statements: Vec::new() }
    }

    /// Returns all principals that the policy names, so that the caller can check that they exist.
    pub fn principals(&self) -> impl Iterator<Item = &NamedPrincipal> {
        let principals =
            self.statements.iter().filter_map(|statement| statement.principals.as_ref());
        principals.flat_map(|principals| &principals.listed)
    }

    /// Replaces each principal's ARN with its unique id, if `id_of` returns one. The policy then
    /// does not match a principal that is later created with the same name.
    #[must_use]
    pub fn bind_to_unique_ids(mut self, id_of: impl Fn(&str) -> Option<String>) -> Self {
        let principals = self.statements.iter_mut().filter_map(|s| s.principals.as_mut());
        for named in principals.flat_map(|principals| &mut principals.listed) {
            if let NamedPrincipal::Arn(arn) = named
                && let Some(id) = id_of(arn)
            {
                *named = NamedPrincipal::UniqueId(id);
            }
        }
        self
    }

    /// Returns the context keys that the policy uses, in lower case. Keys may repeat.
    pub fn context_keys(&self) -> impl Iterator<Item = String> {
        self.borrowed_context_keys().map(str::to_owned)
    }

    pub(crate) fn borrowed_context_keys(&self) -> impl Iterator<Item = &str> {
        self.statements.iter().flat_map(|statement| {
            let resources = statement.resources.iter().flat_map(|all| &all.patterns);
            let variables = resources.flat_map(Pattern::variables);
            variables.chain(statement.conditions.iter().flat_map(Condition::context_keys))
        })
    }

    /// Whether a decision may depend on the request's [`Context`](crate::Context). If no policy
    /// needs the context, the caller may leave it empty.
    pub fn needs_context(&self) -> bool {
        self.statements.iter().any(|statement| {
            let resources = statement.resources.iter().flat_map(|all| &all.patterns);
            !statement.conditions.is_empty() || resources.into_iter().any(Pattern::has_variables)
        })
    }
}

fn check_size_and_characters(kind: Kind, text: &str) -> Result<(), Reason> {
    let counted = || text.bytes().filter(|b| !b.is_ascii_whitespace()).count();
    let (size, limit) = match kind {
        Kind::Key => (text.len(), MAX_KEY_POLICY_BYTES),
        Kind::Identity => (counted(), MAX_IDENTITY_POLICY_BYTES),
        Kind::Trust => (counted(), MAX_TRUST_POLICY_BYTES),
    };
    if size > limit || text.len() > MAX_RAW_POLICY_BYTES {
        return Err(Reason::TooLarge(limit));
    }
    let allowed = |c: char| matches!(c, '\t' | '\n' | '\r' | '\u{20}'..='\u{ff}');
    text.chars().find(|c| !allowed(*c)).map_or(Ok(()), |c| Err(Reason::ForbiddenCharacter(c)))
}

/// The unparsed elements of a statement. Each array holds an element and its `Not…` form.
#[derive(Default)]
struct Elements<'a> {
    sid: Option<&'a Json>,
    effect: Option<&'a Json>,
    principal: [Option<&'a Json>; 2],
    action: [Option<&'a Json>; 2],
    resource: [Option<&'a Json>; 2],
    condition: Option<&'a Json>,
}

impl<'a> Elements<'a> {
    fn parse(json: &'a Json, at: &JsonPath<'_>) -> Result<Self, PolicyError> {
        let mut elements = Self::default();
        for (name, value) in json.as_object(at)? {
            let element = match name.as_str() {
                "Sid" => &mut elements.sid,
                "Effect" => &mut elements.effect,
                "Principal" => &mut elements.principal[0],
                "NotPrincipal" => &mut elements.principal[1],
                "Action" => &mut elements.action[0],
                "NotAction" => &mut elements.action[1],
                "Resource" => &mut elements.resource[0],
                "NotResource" => &mut elements.resource[1],
                "Condition" => &mut elements.condition,
                _ => return at.field(name).reject(Reason::UnknownElement),
            };
            *element = Some(value);
        }
        Ok(elements)
    }
}

impl Statement {
    fn parse(language: ParseOptions, json: &Json, at: &JsonPath<'_>) -> Result<Self, PolicyError> {
        let ParseOptions { rules, kind, supports_variables: variables } = language;
        let elements = Elements::parse(json, at)?;
        let effect = at.field("Effect");
        let effect = match elements.effect.ok_or_else(|| effect.error(Reason::MissingElement))? {
            Json::Text(text) if text == "Allow" => Effect::Allow,
            Json::Text(text) if text == "Deny" => Effect::Deny,
            _ => return effect.reject(Reason::WrongType("Allow or Deny")),
        };
        let principals = parse_principals(kind, effect, elements.principal, at)?;
        let needed = kind != Kind::Key;
        let actions = find_present_element(elements.action, at, ["Action", "NotAction"], needed)?;
        let conditions = match elements.condition {
            Some(json) => Condition::parse_all(json, &at.field("Condition"), language)?,
            None => Vec::new(),
        };
        let (actions, resources) = if kind == Kind::Trust {
            trust::reject_forbidden_elements(actions, elements.resource, at)?;
            let read = |text: &str| trust::parse_action(text, rules);
            (PatternElement::parse(actions, at, read)?, Some(PatternElement::any()))
        } else {
            let needed = kind == Kind::Identity;
            let resources =
                find_present_element(elements.resource, at, ["Resource", "NotResource"], needed)?;
            let resources =
                PatternElement::parse(resources, at, |text| parse_resource(text, variables))?;
            (PatternElement::parse(actions, at, parse_action)?, resources)
        };
        let sid = parse_sid(kind, elements.sid, at)?;
        Ok(Self { sid, effect, principals, actions, resources, conditions })
    }
}

fn parse_sid(
    kind: Kind,
    json: Option<&Json>,
    at: &JsonPath<'_>,
) -> Result<Option<String>, PolicyError> {
    let at = at.field("Sid");
    let Some(json) = json else { return Ok(None) };
    let text = json.as_text(&at)?;
    if kind != Kind::Key && !text.bytes().all(|b| b.is_ascii_alphanumeric()) {
        return at.reject(Reason::invalid_text("a statement id of letters and digits", text));
    }
    // An empty `Sid` counts as none.
    Ok((!text.is_empty()).then(|| text.to_owned()))
}

fn parse_principals(
    kind: Kind,
    effect: Effect,
    pair: [Option<&Json>; 2],
    at: &JsonPath<'_>,
) -> Result<Option<Principals>, PolicyError> {
    let chosen =
        find_present_element(pair, at, ["Principal", "NotPrincipal"], kind != Kind::Identity)?;
    let Some((json, name, negated)) = chosen else { return Ok(None) };
    let at = at.field(name);
    if kind == Kind::Identity {
        return at.reject(Reason::ForbiddenElement("an identity policy names no principals"));
    }
    if negated && effect == Effect::Allow {
        return at.reject(Reason::ForbiddenElement("NotPrincipal is for Deny only"));
    }
    Principals::parse(json, &at, negated).map(Some)
}
