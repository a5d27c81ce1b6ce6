//! Finds policies that this release of Keystead evaluates differently than its first release did.
//! Principals that relied on the old behaviour may lose access.

use std::collections::BTreeMap;

use keystead_access_analysis::Actor;
use keystead_auth::conditions::{ConditionInputs, RequestSource, Simulation};
use keystead_policy::{Context, Document, NamedPrincipal};
use keystead_state_machine::{Key, NamedPolicy, View};
use keystead_types::{KeyArn, Principal, Region};

use super::to_proto;

/// A policy statement whose meaning has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReinterpretedStatement {
    /// For a key policy, the key's ARN. Otherwise the policy's name, as shown in explanations.
    pub policy: String,
    /// The number of the statement, counted from 1.
    pub statement: u32,
    pub sid: Option<String>,
    pub change: &'static str,
    /// The ARNs of the affected principals.
    pub principals: Vec<String>,
}

const UNSET_VARIABLE_NOTE: &str = "a variable has no value: the statement may apply now";

const CROSS_ACCOUNT_NOTE: &str = "other accounts can only use keys, and not manage them";

/// Returns all statements in a Region's policies whose meaning has changed.
pub fn reinterpreted_statements(view: &View) -> Vec<ReinterpretedStatement> {
    let Some(region) = view.region() else { return Vec::new() };
    let everybody: Vec<_> = all_principals(view)
        .map(|principal| {
            (principal.to_string(), principal_context(view, region, &principal), principal)
        })
        .collect();
    let (mut found, mut all) = (AffectedStatements::default(), Vec::new());
    for (name, known, principal) in &everybody {
        let own =
            view.principal_policies(principal.entity_id().unwrap_or_default()).unwrap_or_default();
        for policy in own.identity.iter().chain(&own.boundary) {
            let NamedPolicy { name: of, policy } = policy;
            found.add(of, &policy.document, known, name);
        }
    }
    for key in view.all_keys(None) {
        let arn = KeyArn { region: region.clone(), account: key.account, id: key.id }.to_string();
        all.extend(cross_account_statements(view, key, &arn));
        // Shortcut: if no statement is affected even when all variables are unset, then none is
        // affected for any principal. This holds for most policies.
        if key.policy.document.reinterpreted_statements(&Context::new()).is_empty() {
            continue;
        }
        for (name, known, _) in &everybody {
            found.add(&arn, &key.policy.document, known, name);
        }
    }
    let change = UNSET_VARIABLE_NOTE;
    all.extend(found.statements.into_iter().map(|((policy, statement, sid), affected)| {
        let AffectedPrincipals { listed: mut principals, unlisted_count: unlisted } = affected;
        principals.extend((unlisted > 0).then(|| format!("and {unlisted} more")));
        ReinterpretedStatement { policy, statement, sid, change, principals }
    }));
    all
}

/// Limits the output, which can grow with keys times principals. Once this many names are listed
/// in total, each further statement lists only its first principal and counts the others.
const MAX_LISTED_PRINCIPALS: usize = 100_000;

/// Maps each statement (policy, statement number, `Sid`) to the principals that it affects.
#[derive(Default)]
struct AffectedStatements {
    statements: BTreeMap<(String, u32, Option<String>), AffectedPrincipals>,
    listed_count: usize,
}

#[derive(Default)]
struct AffectedPrincipals {
    listed: Vec<String>,
    unlisted_count: usize,
}

impl AffectedStatements {
    fn add(&mut self, policy: &str, document: &Document, known: &Context, principal: &str) {
        for (place, sid) in document.reinterpreted_statements(known) {
            let statement =
                (policy.to_owned(), to_proto::statement_number(place), sid.map(str::to_owned));
            let affected = self.statements.entry(statement).or_default();
            if self.listed_count < MAX_LISTED_PRINCIPALS || affected.listed.is_empty() {
                affected.listed.push(principal.to_owned());
                self.listed_count += 1;
            } else {
                affected.unlisted_count += 1;
            }
        }
    }
}

fn cross_account_statements(view: &View, key: &Key, arn: &str) -> Vec<ReinterpretedStatement> {
    let statements = key.policy.document.ineffective_allows(key.account).into_iter();
    let told = statements.map(|((place, sid), principals)| ReinterpretedStatement {
        policy: arn.to_owned(),
        statement: to_proto::statement_number(place),
        sid: sid.map(str::to_owned),
        change: CROSS_ACCOUNT_NOTE,
        principals: principals.into_iter().map(|named| principal_name(view, named)).collect(),
    });
    told.collect()
}

fn principal_name(view: &View, named: &NamedPrincipal) -> String {
    match named {
        NamedPrincipal::Account(account) => Principal::Root(*account).to_string(),
        NamedPrincipal::Arn(arn) => arn.clone(),
        NamedPrincipal::UniqueId(id) => {
            view.principal_arn(id).map_or_else(|| id.clone(), |arn| arn.to_string())
        }
        other => format!("{other:?}"),
    }
}

/// Returns the root users, users and roles of all accounts, each role as a simulated session.
fn all_principals(view: &View) -> impl Iterator<Item = Principal> {
    let roles = view.accounts().flat_map(|account| {
        view.roles_of(account.id, None).map(|role| Principal::Session {
            account: role.account,
            role: role.arn().path_and_name().into(),
            id: role.id.to_string().into(),
            session: "session".into(),
        })
    });
    let roots_and_users = view.accounts().flat_map(|account| {
        let users = view.users_of(account.id, None);
        let users = users.filter_map(|user| Actor::user(user).principal().cloned());
        std::iter::once(Principal::Root(account.id)).chain(users)
    });
    roots_and_users.chain(roles)
}

/// Returns the condition keys that describe a principal, independent of any request.
fn principal_context(view: &View, region: &Region, principal: &Principal) -> Context {
    let simulation = Simulation::default();
    let (principal, source) = (Some(principal), RequestSource::Simulation(&simulation));
    ConditionInputs { view, region, principal, session: None, source }.caller_context()
}
