//! Lists the principals that may perform an action on a key. It checks the root users, users and
//! roles of all accounts, and the services that the key policy or a grant names.

use std::collections::BTreeSet;

use keystead_access::authorisation_query::Requester;
use keystead_access::conditions::Simulation;
use keystead_admin_api::proto;
use keystead_policy::{Caller, NamedPrincipal};
use keystead_state::{Key, View};
use keystead_types::{AccountId, KeyId};

use super::roles::{self, all_roots_and_users};
use super::simulated_request::SimulatedRequest;
use super::{ExplainError, Explainer, obstacle_notes, to_proto};

/// To list who may assume one role, every user and role needs a policy query. After this many
/// queries, or `MAX_LISTED_NAMES` names, further roles are listed without who may assume them.
const MAX_ASSUME_ROLE_QUERIES: usize = 2_000_000;
const MAX_LISTED_NAMES: usize = 100_000;

impl Explainer<'_> {
    /// Returns the principals that may perform an action on a key, and why each is allowed.
    pub(crate) fn who_can(
        &self,
        asked: &proto::Supposition,
    ) -> Result<proto::WhoCanResponse, ExplainError> {
        let simulated = SimulatedRequest::parse(asked)?;
        let account = simulated.account.or_else(|| self.infer_account(simulated.key));
        let account = account.ok_or_else(|| {
            ExplainError::Invalid("Name the account too, or the key by its ARN.".to_owned())
        })?;
        let resource = simulated.resolve_resource(self, account)?;
        let key =
            resource.key().ok_or_else(|| ExplainError::NotFound("There is no such key.".into()))?;
        let decide = |requester: &Requester<'_>| {
            let decision = requester
                .with_query(&resource, |question| to_proto::decision_proto(&question.decide()));
            decision.filter(|decision| decision.allowed)
        };
        let mut able = Vec::new();
        for principal in
            all_roots_and_users(self.view).filter(|principal| !self.is_suspended(principal))
        {
            let requester =
                Requester::new(&principal, self.condition_inputs(&simulated.simulation));
            let kind = if principal.user_id().is_some() { "user" } else { "root" };
            let name = principal.to_string();
            able.extend(
                decide(&requester).map(|decision| allowed_principal(&name, kind, decision)),
            );
        }
        let candidates =
            all_roots_and_users(self.view).count() + roles::all_roles(self.view).count();
        let (mut questions, mut names, mut left_out) = (0, 0, Vec::new());
        for role in roles::all_roles(self.view) {
            let session = roles::simulated_session(role);
            let requester = Requester::new(&session, self.condition_inputs(&simulated.simulation));
            if let Some(decision) = decide(&requester).filter(|_| !self.is_suspended(&session)) {
                let mut one = allowed_principal(&role.arn().to_string(), "role", decision);
                if questions < MAX_ASSUME_ROLE_QUERIES && names < MAX_LISTED_NAMES {
                    one.taken_by = self.who_can_assume(role);
                    questions += candidates;
                    names += one.taken_by.len();
                } else {
                    left_out.push(one.principal.clone());
                }
                able.push(one);
            }
        }
        for service in named_services(self.view, key) {
            let simulation = service_simulation(service, &simulated.simulation);
            let requester =
                Requester::external(Caller::service(service), self.condition_inputs(&simulation));
            able.extend(
                decide(&requester).map(|decision| allowed_principal(service, "service", decision)),
            );
        }
        let mut notes = obstacle_notes(simulated.action, key);
        notes.extend(left_out.first().map(|first| {
            format!(
                "There are too many users and roles: for the last {} roles, from {first} on, this \
                 list does not say who may assume them. Read their trust policies.",
                left_out.len()
            )
        }));
        Ok(proto::WhoCanResponse {
            action: resource.action.to_owned(),
            key: resource.arn_for_policies(self.region.name()),
            able,
            notes,
            index: self.view.applied_index(),
        })
    }

    /// Infers the account in which to look up `name`: the key's owner, or else the only account.
    fn infer_account(&self, name: &str) -> Option<AccountId> {
        let key = name.parse::<KeyId>().ok().and_then(|id| self.view.key(&id));
        let mut accounts = self.view.accounts();
        let only = accounts.next().filter(|_| accounts.next().is_none());
        // If `name` is an ARN, the lookup uses the ARN's account, so any account will do here.
        let first = || self.view.accounts().next().filter(|_| name.starts_with("arn:"));
        key.map(|key| key.account).or_else(|| only.or_else(first).map(|account| account.id))
    }
}

fn allowed_principal(principal: &str, kind: &str, decision: proto::Decision) -> proto::Able {
    let (principal, kind) = (principal.to_owned(), kind.to_owned());
    proto::Able { principal, kind, decision: Some(decision), taken_by: Vec::new() }
}

/// Returns the services that the key policy or a grant names. Skips identity providers: a provider
/// has no identity policies, and without them it is never allowed.
fn named_services<'a>(view: &'a View, key: &'a Key) -> BTreeSet<&'a str> {
    let grantees = view.grants_on(key.id, None).map(|grant| &grant.grantee.resolved);
    let named = key.policy.document.principals().chain(grantees);
    named
        .filter_map(|named| match named {
            NamedPrincipal::Service(name) => Some(name.as_str()),
            _ => None,
        })
        .collect()
}

/// Returns the simulated context of a service's request. Values in `given` override the defaults.
fn service_simulation(name: &str, given: &Simulation) -> Simulation {
    let facts = [("aws:PrincipalIsAWSService", "true"), ("aws:PrincipalServiceName", name)];
    let facts = facts.map(|(key, value)| (key.to_owned(), vec![value.to_owned()]));
    let given_too = given.overrides.iter().cloned();
    Simulation { time: given.time, overrides: facts.into_iter().chain(given_too).collect() }
}
