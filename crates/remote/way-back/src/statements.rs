//! Asks the evaluator of the cluster whether a statement has applied to a recorded call.
//!
//! A record lacks some condition keys. The evaluator lets a test of such a key fail in an Allow and
//! hold in a Deny. So each element is evaluated with both effects, and is undecided if they disagree.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use keystead_policy::{
    Caller, Context, Document, Kind, NamedDocument, Policies, Query, RulesVersion, UnknownKeys,
    decide, explain,
};
use serde_json::{Value, json};

use crate::documents::is_allow;
use crate::event::items;
use crate::facts::Facts;
use crate::ledger::Version;
use crate::setting::{KeyPart, Setting};

/// `min` is the conjunction of two answers, and `max` is their disjunction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Answer {
    No,
    Perhaps,
    Yes,
}

impl Answer {
    pub fn negated(self) -> Self {
        match self {
            Self::No => Self::Yes,
            Self::Perhaps => Self::Perhaps,
            Self::Yes => Self::No,
        }
    }
}

/// Returns the query for a policy that tests only one element of a statement.
fn query<'a>(
    facts: &'a Facts,
    caller: &'a Caller,
    action: &'a str,
    context: &'a Context,
) -> Query<'a> {
    Query {
        caller,
        action,
        resource: facts.resource.as_deref().unwrap_or("*"),
        owner: facts.owner,
        context,
        encryption_context: &[],
        rules: RulesVersion::Current,
    }
}

fn matches(query: &Query<'_>, policies: &Policies<'_>) -> bool {
    let (_, statements) = explain(query, policies);
    statements.iter().all(|statement| statement.mismatch.is_none())
}

/// Returns a policy that has the elements `names` of `statement`, and otherwise matches everything.
fn compile(
    kind: Kind,
    version: &Value,
    statement: &Value,
    names: &[&str],
    effect: &str,
) -> Option<Document> {
    let mut members = serde_json::Map::new();
    members.insert("Effect".to_owned(), effect.into());
    for name in names {
        members.extend(statement.get(name).map(|element| ((*name).to_owned(), element.clone())));
    }
    for name in ["Action", "Resource"] {
        if !members.contains_key(&format!("Not{name}")) {
            members.entry(name).or_insert("*".into());
        }
    }
    let policy = json!({ "Version": version, "Statement": members });
    Document::parse(kind, &policy.to_string()).ok()
}

/// The actions, the resources or the conditions of a statement, as an Allow and as a Deny. It is
/// `None` if the evaluator cannot read the element.
struct Element(Option<[Document; 2]>);

impl Element {
    fn new(version: &Value, statement: &Value, names: &[&str]) -> Self {
        let with = |effect| compile(Kind::Identity, version, statement, names, effect);
        Self(with("Allow").zip(with("Deny")).map(Into::into))
    }

    fn holds(&self, facts: &Facts, action: &str) -> Answer {
        let Some([as_allow, as_deny]) = &self.0 else { return Answer::Perhaps };
        let mut context = Context::new();
        for key in BTreeSet::from_iter(as_allow.context_keys()) {
            match facts.values_of(&key) {
                Some(values) => values.iter().for_each(|value| context.add(&key, value)),
                None => context.add_unknown(UnknownKeys::One(key)),
            }
        }
        let query = query(facts, &facts.caller, action, &context);
        let holds_as = |document| {
            let identity = [NamedDocument { name: "", document }];
            matches(&query, &Policies { identity: &identity, ..Policies::default() })
        };
        if holds_as(as_allow) {
            Answer::Yes
        } else if holds_as(as_deny) {
            Answer::Perhaps
        } else {
            Answer::No
        }
    }
}

pub(crate) struct Statement {
    text: Value,
    /// `None` in a policy of the caller, and if the evaluator cannot read the element.
    principals: Option<Document>,
    actions: Element,
    resources: Element,
    conditions: Element,
}

/// A statement that may have applied to a call.
pub(crate) struct Match<'a> {
    pub statement: &'a Value,
    /// Whether it is about this caller, action and resource.
    pub is_in_scope: Answer,
    /// Whether its conditions have held too.
    pub applies: Answer,
    /// Whether a caller whom it allows needs no policy of its own.
    pub is_sufficient: bool,
}

impl Statement {
    fn new(version: &Value, statement: &Value) -> Self {
        Self {
            text: statement.clone(),
            principals: compile(
                Kind::Key,
                version,
                statement,
                &["Principal", "NotPrincipal"],
                "Allow",
            ),
            actions: Element::new(version, statement, &["Action", "NotAction"]),
            resources: Element::new(version, statement, &["Resource", "NotResource"]),
            conditions: Element::new(version, statement, &["Condition"]),
        }
    }

    /// Returns whether the statement is about the caller, and whether it is sufficient.
    fn names_caller(&self, facts: &Facts, action: &str) -> (Answer, bool) {
        if self.text["Principal"].is_null() && self.text["NotPrincipal"].is_null() {
            return (Answer::Yes, false);
        }
        let Some(document) = &self.principals else { return (Answer::Perhaps, true) };
        let context = Context::new();
        let earlier = document.principals().find_map(|named| facts.under_earlier_arn(named));
        let query = query(facts, earlier.as_ref().unwrap_or(&facts.caller), action, &context);
        let policies = Policies { resource: Some(document), ..Policies::default() };
        let may_be_named = document.principals().any(|named| facts.may_have_arn(named));
        let is_negated = self.text["Principal"].is_null();
        let is_named = match matches(&query, &policies) {
            true if !(is_negated && may_be_named) => Answer::Yes,
            _ if may_be_named => Answer::Perhaps,
            _ => Answer::No,
        };
        // `*` does not admit the users of a provider, who have no policies of their own.
        let is_sufficient = match facts.provider.as_deref() {
            Some(provider) => {
                items(&self.text["Principal"]["Federated"]).contains(&provider.into())
            }
            None => decide(&query, &policies).is_allow(),
        };
        (is_named, is_sufficient)
    }

    pub fn matching(&self, facts: &Facts, action: &str) -> Option<Match<'_>> {
        let possible = |answer: Answer| Some(answer).filter(|answer| *answer != Answer::No);
        let has_action = possible(self.actions.holds(facts, action))?;
        let (is_named, is_sufficient) = self.names_caller(facts, action);
        let is_for_some = !self.text["NotResource"].is_null()
            || !items(&self.text["Resource"]).contains(&"*".into());
        let has_resource = match facts.resource.is_none() && is_for_some {
            true => Answer::Perhaps,
            false => self.resources.holds(facts, action),
        };
        let is_in_scope = possible(has_action.min(is_named).min(has_resource))?;
        let applies = possible(is_in_scope.min(self.conditions.holds(facts, action)))?;
        Some(Match { statement: &self.text, is_in_scope, applies, is_sufficient })
    }
}

impl Match<'_> {
    pub fn is_allow(&self) -> bool {
        is_allow(self.statement)
    }

    /// Whether this statement has had the effect of `other` whenever that one applied.
    pub fn covers(&self, other: &Self) -> bool {
        let has_same_conditions = self.statement["Condition"] == other.statement["Condition"];
        let follows = self.applies == Answer::Yes
            || (self.is_in_scope == Answer::Yes && has_same_conditions)
            || self.statement == other.statement;
        follows && self.is_allow() == other.is_allow()
    }
}

pub(crate) type Policy = Rc<[Statement]>;

/// The policies that were compiled last, so that a large one does not slow down each later event.
#[derive(Default)]
pub(crate) struct Compiled(BTreeMap<(Setting, Version), (Value, Policy)>);

impl Compiled {
    /// Returns `None` for a policy that its record has truncated.
    pub fn policy(&mut self, setting: &Setting, version: Version, text: &Value) -> Option<Policy> {
        text.as_object()?;
        let place = (setting.clone(), version);
        if let Some((_, policy)) = self.0.get(&place).filter(|(known, _)| known == text) {
            return Some(Rc::clone(policy));
        }
        let language = text.get("Version").cloned().unwrap_or("2008-10-17".into());
        let has = |statement: &Value, name: &str| {
            !statement[name].is_null() || !statement[format!("Not{name}")].is_null()
        };
        let is_of_key = matches!(setting, Setting::Key(_, KeyPart::Policy));
        // A key policy may have statements without actions or resources, which have no effect.
        let has_effect = |statement: &&Value| {
            !is_of_key || (has(statement, "Action") && has(statement, "Resource"))
        };
        let statements = items(&text["Statement"]).iter().filter(has_effect);
        let policy = Policy::from_iter(statements.map(|one| Statement::new(&language, one)));
        self.0.insert(place, (text.clone(), Rc::clone(&policy)));
        Some(policy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_is_compiled_again_only_if_its_text_has_changed() {
        let setting = KeyPart::Policy.of("arn:aws:kms:us-east-1:111122223333:key/1");
        let mut compiled = Compiled::default();
        let mut policy_with = |action: &str| {
            let statement =
                json!({ "Effect": "Allow", "Principal": "*", "Action": action, "Resource": "*" });
            let text = json!({ "Version": "2012-10-17", "Statement": [statement] });
            compiled.policy(&setting, Version::Present, &text).unwrap()
        };
        let first = policy_with("kms:Encrypt");
        assert!(Rc::ptr_eq(&first, &policy_with("kms:Encrypt")));
        assert!(!Rc::ptr_eq(&first, &policy_with("kms:Decrypt")));
    }
}
