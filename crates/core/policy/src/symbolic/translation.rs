//! Translates the policies and grants of a query into one formula. It mirrors `decide`.

use super::atom::{Atom, ONE};
use super::formula::Formula;
use super::pairs::ENCRYPTION_CONTEXT;
use crate::caller::{Caller, PrincipalMatch};
use crate::condition::{Condition, PolicyValues, Relation};
use crate::context::Context;
use crate::decide::needs_identity_policy;
use crate::document::{Document, Effect, Statement};
use crate::elements::PatternElement;
use crate::grant::OPERATIONS_WITHOUT_CONTEXT;
use crate::kind::Kind;
use crate::pattern::Pattern;
use crate::query::{DecidedBy, Grant, NamedDocument, Policies, PolicySource, Query, StatementRef};
use crate::rules::{RulesVersion, is_owner_only};
use crate::withheld_iam::{self, Coverage};

/// In a formula, the ARN of the resource counts as a condition key with this name.
pub const RESOURCE: &str = "the resource";

/// What a query leaves open.
pub struct Unknowns<'a> {
    /// Whether a request can choose a condition key, given in lower case.
    pub is_open: &'a dyn Fn(&str) -> bool,
    /// Returns the requests, if any, in which a key is among the [`UnknownKeys`](crate::UnknownKeys).
    pub unknown_in: &'a dyn Fn(&str) -> Option<Formula>,
    /// Must hold for the identity policies to allow a request.
    pub identity_allows: Formula,
    /// Must hold for the session policies to allow a request.
    pub session_allows: Formula,
}

pub struct Allowed<'a> {
    pub requests: Formula,
    /// The statements and grants that may take part in allowing them, and when each applies.
    pub by: Vec<(DecidedBy<'a>, Formula)>,
}

/// Returns the requests that `decide` allows.
pub fn allowed_requests<'a>(
    query: &Query<'_>,
    policies: &Policies<'a>,
    unknowns: &Unknowns<'_>,
) -> Allowed<'a> {
    use PrincipalMatch::{ByAccount, Direct, Exact};
    let action = query.action.to_ascii_lowercase();
    let is_at_home = query.caller.account() == Some(query.owner);
    if !is_at_home && (is_owner_only(&action) || policies.resource.is_none()) {
        return Allowed { requests: Formula::NEVER, by: Vec::new() };
    }
    let mut run = Translation {
        query,
        action,
        is_open: unknowns.is_open,
        unknown_in: unknowns.unknown_in,
        denials: Vec::new(),
    };
    let identity = run.policies(PolicySource::Identity, policies.identity);
    let own = Formula::constant(query.caller.is_root())
        | (identity.at(&[Direct]) & unknowns.identity_allows.clone());
    let limits = run.limit(PolicySource::Boundary, policies.boundary.as_slice())
        & run.limit(PolicySource::Session, policies.session)
        & unknowns.session_allows.clone();
    let Some(document) = policies.resource else {
        let requests = Formula::all([own, limits, !Formula::any(run.denials)]);
        return Allowed { requests, by: identity.into_sources().collect() };
    };
    let is_trust = document.kind() == Kind::Trust;
    let source = if is_trust { PolicySource::Trust } else { PolicySource::Key };
    let mut resource = run.policies(source, &[NamedDocument { name: "", document }]);
    if needs_identity_policy(query, document.kind()) {
        resource.0.iter_mut().for_each(|allow| allow.level = ByAccount);
    }
    let grants = Allows(policies.grants.iter().filter_map(|grant| run.grant(grant)).collect());
    let delegated = (resource.at(&[ByAccount]) | grants.at(&[ByAccount])) & own;
    let is_delegated = delegated != Formula::NEVER;
    let limited = Formula::any([resource.at(&[Direct]), delegated, grants.at(&[Direct, Exact])]);
    let requests = (resource.at(&[Exact]) | (limited & limits)) & !Formula::any(run.denials);

    resource.0.extend(grants.0);
    match is_delegated {
        true => resource.0.extend(identity.0),
        false => resource.0.retain(|allow| allow.level != ByAccount),
    }
    Allowed { requests, by: resource.into_sources().collect() }
}

struct Allow<'a> {
    by: DecidedBy<'a>,
    level: PrincipalMatch,
    applies: Formula,
}

struct Allows<'a>(Vec<Allow<'a>>);

impl<'a> Allows<'a> {
    fn at(&self, levels: &[PrincipalMatch]) -> Formula {
        let allows = self.0.iter().filter(|allow| levels.contains(&allow.level));
        Formula::any(allows.map(|allow| allow.applies.clone()))
    }

    fn into_sources(self) -> impl Iterator<Item = (DecidedBy<'a>, Formula)> {
        self.0.into_iter().map(|allow| (allow.by, allow.applies))
    }
}

struct Translation<'q> {
    query: &'q Query<'q>,
    action: String,
    is_open: &'q dyn Fn(&str) -> bool,
    unknown_in: &'q dyn Fn(&str) -> Option<Formula>,
    denials: Vec<Formula>,
}

impl Translation<'_> {
    /// Returns the statements that may allow, and collects those that may deny.
    fn policies<'a>(&mut self, source: PolicySource, all: &[NamedDocument<'a>]) -> Allows<'a> {
        let mut allows = Vec::new();
        let iam_denied = withheld_iam::concerns(&self.action).then(|| self.denial_of_iam(all));
        for NamedDocument { name, document } in all {
            for (index, statement) in document.statements.iter().enumerate() {
                let Some((level, applies)) = self.statement(statement) else { continue };
                let sid = statement.sid.as_deref();
                let by =
                    DecidedBy::Statement(StatementRef { source, policy_name: name, index, sid });
                match statement.effect {
                    Effect::Allow => {
                        let applies = match &iam_denied {
                            None => applies,
                            Some(is_denied) => match statement.coverage(&self.action) {
                                Coverage::Named => applies,
                                Coverage::Unnamed => applies & !is_denied.clone(),
                                Coverage::ExcludingIam => Formula::NEVER,
                            },
                        };
                        if applies != Formula::NEVER {
                            allows.push(Allow { by, level, applies });
                        }
                    }
                    Effect::Deny => self.denials.push(applies),
                }
            }
        }
        Allows(allows)
    }

    /// Returns the requests in which the policies deny `iam:*` on all users and roles.
    fn denial_of_iam(&self, all: &[NamedDocument<'_>]) -> Formula {
        let statements = all.iter().flat_map(|named| &named.document.statements);
        let denials = statements.filter(|statement| statement.denies_all_of_iam());
        Formula::all(withheld_iam::all_identities(self.query.owner).map(|arn| {
            let found = denials.clone().filter_map(|it| self.apart_from_action(it, Some(&arn)));
            Formula::any(found.map(|(_, applies)| applies))
        }))
    }

    fn limit(&mut self, source: PolicySource, all: &[NamedDocument<'_>]) -> Formula {
        Formula::constant(all.is_empty()) | self.policies(source, all).at(&[PrincipalMatch::Direct])
    }

    fn statement(&self, statement: &Statement) -> Option<(PrincipalMatch, Formula)> {
        if !statement.has_action(&self.action) {
            return None;
        }
        let resource = (!(self.is_open)(RESOURCE)).then_some(self.query.resource);
        self.apart_from_action(statement, resource)
    }

    /// Without a `resource`, the request chooses it.
    fn apart_from_action(
        &self,
        statement: &Statement,
        resource: Option<&str>,
    ) -> Option<(PrincipalMatch, Formula)> {
        let level = statement.match_caller(self.query.caller)?;
        let resource = self.resource(statement.resources.as_ref()?, resource);
        let conditions = statement.conditions.iter().map(|condition| {
            let keys = condition.variables().chain([condition.lowercase_key.as_str()]);
            keys.filter_map(self.unknown_in).fold(self.condition(condition), |holds, is_unknown| {
                match statement.effect {
                    Effect::Allow => holds & !is_unknown,
                    Effect::Deny => holds | is_unknown,
                }
            })
        });
        let applies = Formula::all([resource].into_iter().chain(conditions));
        let level = statement.effective_match(level, RulesVersion::Current);
        (applies != Formula::NEVER).then_some((level, applies))
    }

    fn condition(&self, condition: &Condition) -> Formula {
        Formula::of_condition(condition, self.query.context, self.is_open)
    }

    fn resource(&self, element: &PatternElement, resource: Option<&str>) -> Formula {
        let context = self.query.context;
        let (patterns, is_open) = (&element.patterns, self.is_open);
        if patterns.iter().any(Pattern::is_any)
            || !(resource.is_none() || patterns.iter().flat_map(Pattern::variables).any(is_open))
        {
            let resource = resource.unwrap_or_default();
            return Formula::constant(element.applies_to(resource, context, RulesVersion::Current));
        }
        let like =
            Condition::matching(RESOURCE, "StringLike", PolicyValues::Text(patterns.clone()));
        let subject = resource.map(|arn| vec![arn.to_owned()]);
        let matches = Formula::from(Atom::new(like.bound(context, &|key| !is_open(key)), subject));
        if element.negated { !matches } else { matches }
    }

    fn grant<'a>(&self, grant: &Grant<'a>) -> Option<Allow<'a>> {
        let (equals, subset) = (grant.encryption_context_equals, grant.encryption_context_subset);
        let unconstrained = Grant {
            encryption_context_equals: None,
            encryption_context_subset: None,
            source_arn: None,
            ..*grant
        };
        let level = unconstrained.match_query(self.query).ok()?;
        let source = grant.source_arn.map(|arn| Condition::equals("aws:SourceArn", &[arn]));
        let mut parts = Vec::from_iter(source.map(|source| self.condition(&source)));
        if !OPERATIONS_WITHOUT_CONTEXT.contains(&self.query.action.trim_start_matches("kms:")) {
            parts.extend(equals.into_iter().chain(subset).flatten().map(|pair| self.has(*pair)));
            parts.extend(equals.map(|pairs| self.has_at_most(pairs.len())));
        }
        let applies = Formula::all(parts);
        (applies != Formula::NEVER).then_some(Allow {
            by: DecidedBy::Grant(grant.id),
            level,
            applies,
        })
    }

    fn has(&self, (name, value): (&str, &str)) -> Formula {
        let condition =
            Condition::equals(&format!("{}{name}", ENCRYPTION_CONTEXT.prefix), &[value]);
        if !(self.is_open)(&condition.lowercase_key) {
            let (name, mut given) = (name.to_lowercase(), self.query.encryption_context.iter());
            return Formula::constant(given.any(|it| it.1 == value && it.0.to_lowercase() == name));
        }
        let name = if name.contains(['=', '"']) { format!("{name:?}") } else { name.to_owned() };
        let text = format!("the encryption context has {name}={value}");
        Atom { text, condition, subject: None }.into()
    }

    fn has_at_most(&self, count: usize) -> Formula {
        if !(self.is_open)(ENCRYPTION_CONTEXT.names) {
            return Formula::constant(self.query.encryption_context.len() <= count);
        }
        let values = PolicyValues::Number(Relation::LessOrEqual, vec![count as i128 * ONE]);
        let condition = Condition::matching(ENCRYPTION_CONTEXT.count, "", values);
        let noun = if count == 1 { "pair" } else { "pairs" };
        let text = format!("the encryption context has only {count} {noun}");
        Atom { text, condition, subject: None }.into()
    }
}

impl Statement {
    fn has_action(&self, lowercase_action: &str) -> bool {
        self.actions.as_ref().is_some_and(|actions| actions.covers_action(lowercase_action))
    }

    fn match_caller(&self, caller: &Caller) -> Option<PrincipalMatch> {
        let principals = self.principals.as_ref();
        principals.map_or(Some(PrincipalMatch::Direct), |named| named.match_caller(caller))
    }
}

/// Quick tests that spare most translations.
impl Document {
    fn allowing_statements(&self) -> impl Iterator<Item = &Statement> {
        self.statements.iter().filter(|statement| statement.effect == Effect::Allow)
    }

    /// Whether a statement allows an action, to any caller and under any conditions.
    pub fn may_allow_action(&self, action: &str) -> bool {
        let action = action.to_ascii_lowercase();
        self.allowing_statements().any(|statement| statement.has_action(&action))
    }

    /// Whether a statement allows any action to a caller, of whom `known` has some condition keys.
    pub fn may_allow_caller(&self, caller: &Caller, known: &Context) -> bool {
        let is_open = |key: &str| known.entry(key).is_none();
        let may_hold = |one| Formula::of_condition(one, known, &is_open) != Formula::NEVER;
        self.allowing_statements()
            .any(|one| one.match_caller(caller).is_some() && one.conditions.iter().all(may_hold))
    }

    pub fn has_denial(&self) -> bool {
        self.statements.iter().any(|statement| statement.effect == Effect::Deny)
    }

    /// Returns the keys, in lower case, that the conditions of an action's statements use.
    pub fn condition_keys_for(&self, action: &str) -> impl Iterator<Item = String> {
        let action = action.to_ascii_lowercase();
        let statements = self.statements.iter().filter(move |one| one.has_action(&action));
        statements
            .flat_map(|statement| &statement.conditions)
            .flat_map(|one| one.context_keys())
            .map(str::to_owned)
    }

    /// Returns each value of each condition, after the condition's key in lower case.
    pub fn condition_values(&self) -> impl Iterator<Item = (&str, String)> {
        let conditions = self.statements.iter().flat_map(|statement| &statement.conditions);
        conditions.flat_map(|one| one.texts().into_iter().map(|text| (&*one.lowercase_key, text)))
    }
}
