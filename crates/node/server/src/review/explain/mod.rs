//! Explains to operators why a request is allowed or denied, and who may use a key. The answers
//! come from the code in `keystead_auth` that also authorises real requests.

mod changed_claims;
mod changed_semantics;
mod erasure;
mod fips_report;
mod old_session_names;
mod other_ways;
mod report;
mod review_conditions;
mod short_names;
mod simulated_request;
#[cfg(test)]
mod tests;
mod to_proto;
mod vault_versions;
mod who_can;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_access_analysis::{Actor, Analysis, Given, World};
use keystead_admin_api::proto;
use keystead_auth::authorisation_query::{AuthorisationQuery, PreparedGrant, Requester};
use keystead_auth::conditions::{ConditionInputs, RequestSource, Simulation};
use keystead_kms::actions::KeyAction;
use keystead_kms::tang;
use keystead_region::accounts::SessionOwner;
use keystead_region::region::RegionServer;
use keystead_state_machine::{Key, Role, View};
use keystead_types::{AccountId, IamArn, KeyState, Principal, RootOrUserArn, SessionArn};
use simulated_request::SimulatedRequest;

pub use changed_semantics::{ReinterpretedStatement, reinterpreted_statements};

/// After this time, the analysis for an operator says what it could not decide.
const TIME_LIMIT: Duration = Duration::from_secs(20);

#[derive(Debug, thiserror::Error)]
pub enum ExplainError {
    #[error("{0}")]
    Invalid(String),
    /// The principal, account or key does not exist.
    #[error("{0}")]
    NotFound(String),
}

/// Answers operators' queries about one View of a Region.
#[derive(Clone, Copy)]
pub struct Explainer<'a> {
    pub region: &'a RegionServer,
    pub view: &'a View,
}

impl<'a> Explainer<'a> {
    /// Returns all accounts, without a time limit.
    pub fn world(&self) -> World<'a> {
        let (view, now) = (self.view, keystead_region::clock::now().max(self.view.clock()));
        World { view, region: self.region.name(), now, only_account: None, deadline: None }
    }

    fn analysis(&self) -> Analysis<'a> {
        Analysis::new(World { deadline: Some(Instant::now() + TIME_LIMIT), ..self.world() })
    }

    /// Returns the roles that a user or a role can assume, directly or by role chaining.
    pub fn reachable_roles(
        &self,
        account: AccountId,
        owner: &SessionOwner,
    ) -> Option<Vec<Arc<Role>>> {
        let actor = match owner {
            SessionOwner::Root => return None,
            SessionOwner::User { name, .. } => {
                Actor::user(self.view.user_named(account, &name.parse().ok()?)?)
            }
            SessionOwner::Role(name) => {
                Actor::role(self.view.role_named(account, &name.parse().ok()?)?)
            }
        };
        let reached = Analysis::new(self.world()).roles_reached_by(&actor).ok()?;
        Some(reached.into_iter().map(|reached| reached.role).collect())
    }

    /// Returns whether a principal may perform an action on a key, and how each policy contributes.
    pub fn explain(
        &self,
        principal: &str,
        asked: &proto::Supposition,
    ) -> Result<proto::ExplainResponse, ExplainError> {
        let principal = self.complete_principal(principal, &SimulatedRequest::parse(asked)?)?;
        self.explain_in(&self.analysis(), &principal, asked)
    }

    /// `analysis` finds what other values and other roles would allow.
    pub fn explain_in(
        &self,
        analysis: &Analysis<'_>,
        principal: &str,
        asked: &proto::Supposition,
    ) -> Result<proto::ExplainResponse, ExplainError> {
        let (actor, principal) =
            (self.resolve_actor(principal)?, self.resolve_principal(principal)?);
        let simulated = SimulatedRequest::parse(asked)?;
        let account = simulated.account.unwrap_or(principal.account());
        let resource = simulated.resolve_resource(self, account)?;
        let key =
            resource.key().ok_or_else(|| ExplainError::NotFound("There is no such key.".into()))?;
        let requester = Requester::new(&principal, self.condition_inputs(&simulated.simulation));
        let suspended = self.is_suspended(&principal).then(|| principal.account());
        let answer = requester.with_query(&resource, |question| {
            self.decision_and_other_steps(question, key, suspended)
        });
        // An existing key always has an owner.
        let (decision, others) =
            answer.ok_or_else(|| ExplainError::NotFound("Nobody owns the key.".into()))?;
        let mut notes = obstacle_notes(simulated.action, key);
        notes.extend(tang_note(self.view, resource.action.name(), key));
        notes.extend(child_grant_note(resource.action.name(), &decision));
        let mut conditions = Vec::new();
        if suspended.is_none() {
            let rights = analysis.rights(&actor, key, Some(resource.action), Given::NOTHING);
            conditions.extend(rights.into_iter().flat_map(|right| right.conditions));
            if !decision.allowed {
                let given = simulated.given();
                notes.extend(other_ways::notes(analysis, &actor, key, resource.action, &given));
            }
        }
        Ok(proto::ExplainResponse {
            conditions,
            principal: principal.to_string(),
            action: resource.action.to_string(),
            key: resource.arn_for_policies(self.region.name()),
            decision: Some(decision),
            others,
            notes,
            index: self.view.applied_index(),
        })
    }

    fn condition_inputs<'c>(&'c self, simulation: &'c Simulation) -> ConditionInputs<'c> {
        ConditionInputs {
            view: self.view,
            region: self.region.name(),
            principal: None,
            session: None,
            source: RequestSource::Simulation(simulation),
        }
    }

    /// Returns whether the principal's account is suspended or missing. Then no policy can allow.
    fn is_suspended(&self, principal: &Principal) -> bool {
        self.view.account(principal.account()).is_none_or(|account| account.suspended)
    }

    pub fn resolve_actor(&self, arn: &str) -> Result<Actor, ExplainError> {
        self.resolve_principal(arn)?;
        self.world().actor(arn).ok_or_else(|| ExplainError::NotFound(format!("There is no {arn}.")))
    }

    /// Resolves an ARN to the principal that authentication would produce.
    fn resolve_principal(&self, arn: &str) -> Result<Principal, ExplainError> {
        if let Ok(session) = arn.parse() {
            return self.resolve_session(&session);
        }
        if let Some(session) = simulated_session(arn) {
            return self.resolve_session(&session);
        }
        let named: RootOrUserArn = arn.parse().map_err(|_| {
            let text = format!(
                "{arn:?} is not the ARN of an account's root, a user, a role or a session."
            );
            ExplainError::Invalid(text)
        })?;
        let account = named.account();
        if self.view.account(account).is_none() {
            return Err(ExplainError::NotFound(format!("There is no account {account}.")));
        }
        let RootOrUserArn::User(user) = &named else { return Ok(Principal::Root(account)) };
        let absent = || ExplainError::NotFound(format!("There is no user {arn}."));
        let id = self.view.user_id_by_arn(&named).ok_or_else(absent)?;
        let name = user.path_and_name().into();
        Ok(Principal::User { account, name, id: id.to_string().into() })
    }

    /// Returns a session of an existing role, without session tags or session policies.
    fn resolve_session(&self, arn: &SessionArn) -> Result<Principal, ExplainError> {
        let role = self.view.role_named(arn.account, &arn.role).ok_or_else(|| {
            ExplainError::NotFound(format!(
                "There is no role {} in account {}.",
                arn.role, arn.account
            ))
        })?;
        Ok(Principal::Session {
            account: role.account,
            role: role.arn().path_and_name().into(),
            id: role.id.to_string().into(),
            session: arn.session.as_str().into(),
        })
    }

    /// Returns the decision, and one step for each statement or grant that did not decide it. The
    /// steps include grants for other principals or operations, which a real request skips.
    fn decision_and_other_steps(
        &self,
        question: &AuthorisationQuery<'_, '_>,
        key: &Key,
        suspended: Option<AccountId>,
    ) -> (proto::Decision, Vec<proto::Step>) {
        let (verdict, steps) = question.explain();
        let looked_at: HashSet<&str> =
            question.policies.grants.iter().map(|grant| grant.id).collect();
        let grants = self.view.grants_on(key.id, None).map(|grant| PreparedGrant::new(grant));
        let grants: Vec<_> = grants.collect();
        let others = grants.iter().map(PreparedGrant::as_policy_grant);
        let others = others.filter(|grant| !looked_at.contains(grant.id));
        let misses = others.map(|grant| grant.explanation_entry(&question.query));
        let (decision, deciding) = match suspended {
            Some(account) => (to_proto::suspended_account_decision(account), Vec::new()),
            None => (to_proto::decision_proto(&verdict), to_proto::deciding_sources(&verdict)),
        };
        let steps = steps.into_iter().chain(misses).filter(|step| !deciding.contains(&step.source));
        let steps = steps
            .map(|step| to_proto::non_deciding_step_proto(&step, question.query.context))
            .collect();
        (decision, steps)
    }
}

/// If `arn` names a role, makes up a session of that role: only a session can be a caller.
fn simulated_session(arn: &str) -> Option<SessionArn> {
    let role: IamArn = arn.parse().ok()?;
    let session = "explain".parse().ok()?;
    Some(SessionArn { account: role.account, role: role.role_name()?.clone(), session })
}

/// Returns notes on what else could make the request fail, such as the key state.
fn obstacle_notes(action: &KeyAction, key: &Key) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(error) = &key.policy.parse_error {
        notes.push(format!("The key policy cannot be read and denies everything: {error}."));
    }
    if let Some(other_resource) = action.other_resource {
        let name = action.action;
        notes.push(format!(
            "A request needs {name} on {other_resource} too, by an identity-based policy."
        ));
    }
    if let Some(second_action) = action.second_action {
        notes.push(format!("A request needs {second_action} on the key too."));
    }
    if key.state != KeyState::Enabled {
        notes.push(format!("The key is {}: many requests are refused for that.", key.state));
    }
    notes
}

fn tang_note(view: &View, action: &str, key: &Key) -> Option<String> {
    let machine = tang::machine_of(key)?;
    let is_open = tang::current_key(view, key).is_some_and(|it| it.state == KeyState::Enabled);
    match action {
        "kms:DeriveSharedSecret" if !is_open => {
            Some(format!("The machine {machine} has no enabled key, so its older keys fail too."))
        }
        "kms:TagResource" | "kms:UntagResource" => {
            Some(format!("A change of the tags for Tang needs {} too.", tang::ACTION_FOR_MARKS))
        }
        _ => None,
    }
}

/// If a grant allows CreateGrant, returns a note that the new grant may allow no more than it.
fn child_grant_note(action: &str, decision: &proto::Decision) -> Option<String> {
    let by_grant = decision.by.first().is_some_and(|by| by.kind == to_proto::GRANT_SOURCE_KIND);
    let text = "A grant that is made by right of another one may allow no more than that.";
    (action == "kms:CreateGrant" && by_grant).then(|| text.to_owned())
}
