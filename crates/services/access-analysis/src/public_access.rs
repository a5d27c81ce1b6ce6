//! Finds the statements of a key policy that open the key to accounts that it does not name.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_kms::actions::all_actions;
use keystead_policy::symbolic::{Formula, Unknowns, allowed_requests};
use keystead_policy::{Action, Caller, Context, DecidedBy, Document, NamedPrincipal, PolicySource};
use keystead_state_machine::Key;
use keystead_types::AccountId;

use crate::actor::Callers;
use crate::analysis::Analysis;
use crate::call::Target;
use crate::requests::Requests;

/// These addresses are reserved for documentation. A policy that allows them probably allows any.
const OUTSIDE_ADDRESSES: [&str; 2] = ["203.0.113.77", "2001:db8::77"];

pub struct PublicStatement {
    pub index: usize,
    pub sid: Option<String>,
}

impl Analysis<'_> {
    pub fn public_statements(&self, key: &Arc<Key>) -> Vec<PublicStatement> {
        let (world, policy) = (self.world, &key.policy.document);
        if policy.principals().all(|named| *named != NamedPrincipal::Wildcard) {
            return Vec::new();
        }
        let anyone = world.anyone(world.exceptions(&[policy], key.account).into());
        if matches!(anyone.callers, Callers::Members(stranger, _) if excludes_strangers(policy, stranger))
        {
            return Vec::new();
        }
        let (requests, mut found) =
            (Requests::new(world, &anyone, Target::Key(key)), BTreeMap::new());
        for action in all_actions() {
            for (statement, formula) in allowing_statements(requests, action) {
                let from = |address: &str| formula.given("aws:sourceip", &[address.to_owned()]);
                if !found.contains_key(&statement.index)
                    && requests.may_satisfy(action, &Formula::any(OUTSIDE_ADDRESSES.map(from)))
                {
                    found.insert(statement.index, statement);
                }
            }
        }
        found.into_values().collect()
    }
}

/// A quick test for the usual policy, which lists accounts. One stranger then stands for all.
fn excludes_strangers(policy: &Document, stranger: AccountId) -> bool {
    const KEYS: [&str; 2] = ["aws:principalaccount", "kms:calleraccount"];
    let mut known = Context::new();
    KEYS.iter().for_each(|key| known.add(key, stranger.to_string()));
    policy
        .condition_values()
        .all(|(key, it)| !KEYS.contains(&key) || it.parse::<AccountId>().is_ok())
        && !policy.may_allow_caller(&Caller::root(stranger), &known)
}

/// Returns statements of the key policy, each with the allowed requests to which it applies.
fn allowing_statements(requests: Requests<'_>, action: Action) -> Vec<(PublicStatement, Formula)> {
    let unknowns = Unknowns {
        is_open: &|key| requests.domain(action, key).is_some(),
        unknown_in: &|_| None,
        identity_allows: Formula::ALWAYS,
        session_allows: Formula::ALWAYS,
    };
    let mut found = Vec::new();
    requests.usual_call().ask(requests.world, requests.target, &[action], |_, query, policies| {
        let allowed = allowed_requests(query, policies, &unknowns);
        for (by, applies) in allowed.by {
            if let DecidedBy::Statement(by) = by
                && by.source == PolicySource::Key
            {
                let statement = PublicStatement { index: by.index, sid: by.sid.map(str::to_owned) };
                found.push((statement, applies & allowed.requests.clone()));
            }
        }
    });
    found
}
