//! Test support: case generation, and adapters for the real and the reference evaluator.
#![allow(dead_code, reason = "the tests, an example and a fuzz target each use a part")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

pub mod cases;
pub mod json_cases;
pub mod naive;
mod naive_withheld_iam;

use keystead_policy::{
    Caller, Context, Document, Grant, Kind, NamedDocument, NamedPrincipal, Policies, Query,
    RulesVersion, Verdict, decide,
};
use serde_json::Value;

/// The caller, as the reference evaluator represents it.
#[derive(Debug, Clone)]
pub enum TestCaller {
    Root(&'static str),
    User(&'static str, &'static str),
    Role(&'static str, &'static str),
    Session(&'static str, &'static str, &'static str),
    Service(&'static str),
    FederatedProvider(&'static str),
    Anonymous,
}

#[derive(Debug, Clone)]
pub struct TestGrant {
    pub grantee: String,
    pub operations: Vec<&'static str>,
    pub context_equals: Option<Vec<(&'static str, &'static str)>>,
    pub context_subset: Option<Vec<(&'static str, &'static str)>>,
    pub source_arn: Option<&'static str>,
}

/// A request with all policies and grants that apply to it.
#[derive(Debug, Clone)]
pub struct Case {
    pub caller: TestCaller,
    pub unique_id: Option<&'static str>,
    pub action: &'static str,
    pub resource: &'static str,
    pub owner: &'static str,
    /// Each condition key, its values, and whether they are a parameter's default.
    pub context: Vec<(String, Vec<String>, bool)>,
    pub encryption_context: Vec<(&'static str, &'static str)>,
    pub key_policy: Option<Value>,
    /// Whether the resource is a role, in which case `key` is a trust policy.
    pub is_trust_policy: bool,
    pub identity_policies: Vec<Value>,
    pub boundary: Option<Value>,
    pub session_policies: Vec<Value>,
    pub grants: Vec<TestGrant>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Answer {
    Allow,
    ExplicitDeny,
    ImplicitDeny,
}

/// A case, compiled for the evaluator under test.
pub struct CompiledCase {
    key_policy: Option<Document>,
    identity_policies: Vec<Document>,
    boundary: Option<Document>,
    session_policies: Vec<Document>,
    grantees: Vec<NamedPrincipal>,
    caller: Caller,
    context: Context,
}

pub fn parse_policy(kind: Kind, json: &Value) -> Document {
    Document::parse(kind, &json.to_string()).unwrap_or_else(|error| panic!("{error}: {json}"))
}

impl CompiledCase {
    pub fn new(case: &Case) -> Self {
        let identity = |json: &Value| parse_policy(Kind::Identity, json);
        let kind = if case.is_trust_policy { Kind::Trust } else { Kind::Key };
        Self {
            key_policy: case.key_policy.as_ref().map(|json| parse_policy(kind, json)),
            identity_policies: case.identity_policies.iter().map(identity).collect(),
            boundary: case.boundary.as_ref().map(identity),
            session_policies: case.session_policies.iter().map(identity).collect(),
            grantees: case.grants.iter().map(parse_grantee).collect(),
            caller: caller_of(case),
            context: context_of(case),
        }
    }

    pub fn answer(&self, case: &Case) -> Answer {
        self.with_query(case, |query, policies| match &self.key_policy {
            // Roles have no grants.
            Some(_) if case.is_trust_policy => {
                Answer::from(decide(query, &Policies { grants: &[], ..*policies }))
            }
            _ => Answer::from(decide(query, policies)),
        })
    }

    /// Evaluates the case under `rules`.
    pub fn answer_with_rules(&self, case: &Case, rules: RulesVersion) -> Answer {
        self.with_query(case, |query, policies| {
            Answer::from(decide(&Query { rules, ..*query }, policies))
        })
    }

    /// Calls `ask` with the query and the policies of the case.
    pub fn with_query<T>(
        &self,
        case: &Case,
        ask: impl FnOnce(&Query<'_>, &Policies<'_>) -> T,
    ) -> T {
        let attached = |document| NamedDocument { name: "p", document };
        let identity: Vec<_> = self.identity_policies.iter().map(attached).collect();
        let session: Vec<_> = self.session_policies.iter().map(attached).collect();
        let grants: Vec<_> = case.grants.iter().zip(&self.grantees).map(to_grant).collect();
        let query = Query {
            caller: &self.caller,
            action: case.action,
            resource: case.resource,
            owner: case.owner.parse().unwrap(),
            context: &self.context,
            encryption_context: &case.encryption_context,
            rules: RulesVersion::Current,
        };
        let policies = Policies {
            resource: self.key_policy.as_ref(),
            identity: &identity,
            boundary: self.boundary.as_ref().map(attached),
            session: &session,
            grants: &grants,
        };
        ask(&query, &policies)
    }
}

impl From<Verdict<'_>> for Answer {
    fn from(verdict: Verdict<'_>) -> Self {
        match verdict {
            Verdict::Allow { .. } => Self::Allow,
            Verdict::ExplicitDeny(_) => Self::ExplicitDeny,
            Verdict::ImplicitDeny(_) => Self::ImplicitDeny,
        }
    }
}

fn parse_grantee(grant: &TestGrant) -> NamedPrincipal {
    NamedPrincipal::parse_aws(&grant.grantee)
        .unwrap_or_else(|_| NamedPrincipal::Service(grant.grantee.clone()))
}

fn to_grant<'a>((given, grantee): (&'a TestGrant, &'a NamedPrincipal)) -> Grant<'a> {
    Grant {
        id: "g",
        grantee,
        operations: &given.operations,
        encryption_context_equals: given.context_equals.as_deref(),
        encryption_context_subset: given.context_subset.as_deref(),
        source_arn: given.source_arn,
    }
}

pub fn caller_of(case: &Case) -> Caller {
    let account = |text: &str| text.parse().unwrap();
    let caller = match &case.caller {
        TestCaller::Root(a) => Caller::root(account(a)),
        TestCaller::User(a, name) => Caller::user(account(a), name),
        TestCaller::Role(a, name) => Caller::role(account(a), name),
        TestCaller::Session(a, role, session) => Caller::session(account(a), role, session),
        TestCaller::Service(name) => Caller::service(name),
        TestCaller::FederatedProvider(name) => Caller::federated_provider(name),
        TestCaller::Anonymous => Caller::anonymous(),
    };
    match case.unique_id {
        Some(id) => caller.with_unique_id(id),
        None => caller,
    }
}

pub fn context_of(case: &Case) -> Context {
    let mut context = Context::new();
    for (key, values, default) in &case.context {
        for value in values {
            if *default {
                context.add_default(key, value);
            } else {
                context.add(key, value);
            }
        }
    }
    context
}
