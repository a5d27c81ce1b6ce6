//! IAM policy simulation. The policies come from a user, a group or a role, or from the request.

use std::collections::BTreeSet;

use keystead_api::iam::{
    self, EvaluationResult, PermissionsBoundaryDecisionDetail, PolicyEvaluationDecisionType,
    PolicySourceType,
};
use keystead_api::query::{Fault, FaultCode, messages};
use keystead_policy::{
    Caller, Context, DecidedBy, Document, ImplicitDenyReason, Kind, MAX_DECISION_STEPS,
    NamedDocument, Policies, PolicySource, Query as PolicyQuery, RulesVersion, StatementRef,
    Verdict, condition_key, decision_step_bound, explain, is_trust_action,
};
use keystead_region::paging::{self, PageByteCounter};
use keystead_state_machine::{NamedPolicy, PrincipalPolicies};
use keystead_types::{AccountId, IamArn, IamResource, RootOrUserArn};

use super::call::Call;
use super::listing::{Listing, paged};
use super::simulated_trust::{Trust, TrustInputs};
use super::simulation_exclusions::exclude;
use super::{Operation, Query, operation};

/// A page ends once its results have taken this many evaluation steps.
const MAX_STEPS_PER_PAGE: u64 = 10_000_000;

operation!(
    SimulatePrincipalPolicy: SimulatePrincipalPolicyRequest => SimulatePrincipalPolicyResponse,
    GetContextKeysForPrincipalPolicy:
    GetContextKeysForPrincipalPolicyRequest => GetContextKeysForPrincipalPolicyResponse,
    |this, call| call.policy_source_resource(this.policy_source_arn())?
);

operation!(
    SimulateCustomPolicy: SimulateCustomPolicyRequest => SimulateCustomPolicyResponse,
    GetContextKeysForCustomPolicy:
    GetContextKeysForCustomPolicyRequest => GetContextKeysForCustomPolicyResponse,
    |_this, call| call.wildcard_resource()
);

impl Query for iam::SimulatePrincipalPolicyRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let mut source = SourceEntity::find(call, self.policy_source_arn())?;
        for identifier in &self.policy_exclusion_list {
            exclude(&mut source.principal_policies, identifier)?;
        }
        let simulation = Simulation {
            call,
            reads_entities: true,
            principal_policies: source.principal_policies,
            request_policies: parse_documents(&self.policy_input_list)?,
            boundary: parse_boundary(&self.permissions_boundary_policy_input_list)?,
            resource_policy: parse_resource_policy(self.resource_policy.as_deref())?,
            caller: parse_caller(self.caller_arn.as_deref())?.unwrap_or(source.caller),
            context: parse_context(&self.context_entries),
            resource_owner: parse_owner(self.resource_owner.as_deref(), call)?,
        };
        let listing =
            Listing::new(call, Self::OPERATION, "", self.marker.as_deref(), self.max_items);
        let page = simulation.evaluate_page(&listing, &self.action_names, &self.resource_arns)?;
        Ok(paged!(page, evaluation_results))
    }
}

impl Query for iam::SimulateCustomPolicyRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        if !self.ordered_organization_policy_input_list.is_empty() {
            return Err(messages::unsupported("organisations with policies of their own"));
        }
        let simulation = Simulation {
            call,
            reads_entities: false,
            principal_policies: PrincipalPolicies::default(),
            request_policies: parse_documents(&self.policy_input_list)?,
            boundary: parse_boundary(&self.permissions_boundary_policy_input_list)?,
            resource_policy: parse_resource_policy(self.resource_policy.as_deref())?,
            caller: parse_caller(self.caller_arn.as_deref())?
                .unwrap_or_else(|| Caller::user(call.account(), "simulated")),
            context: parse_context(&self.context_entries),
            resource_owner: parse_owner(self.resource_owner.as_deref(), call)?,
        };
        let listing =
            Listing::new(call, Self::OPERATION, "", self.marker.as_deref(), self.max_items);
        let page = simulation.evaluate_page(&listing, &self.action_names, &self.resource_arns)?;
        Ok(paged!(page, evaluation_results))
    }
}

impl Query for iam::GetContextKeysForPrincipalPolicyRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let source = SourceEntity::find(call, self.policy_source_arn())?;
        let request_policies = parse_documents(&self.policy_input_list)?;
        let principal_policies =
            source.principal_policies.identity.iter().map(|policy| &policy.policy.document);
        Ok(Self::Output {
            context_key_names: condition_keys(principal_policies.chain(&request_policies)),
        })
    }
}

impl Query for iam::GetContextKeysForCustomPolicyRequest {
    fn respond(&self, _: Call<'_>) -> Result<Self::Output, Fault> {
        let request_policies = parse_documents(&self.policy_input_list)?;
        Ok(Self::Output { context_key_names: condition_keys(request_policies.iter()) })
    }
}

/// The user, group or role that `PolicySourceArn` names, with its policies.
struct SourceEntity {
    caller: Caller,
    principal_policies: PrincipalPolicies,
}

impl SourceEntity {
    fn find(call: Call<'_>, arn: &str) -> Result<Self, Fault> {
        let parsed: IamArn = arn.parse().map_err(|_| messages::invalid_arn(arn))?;
        let account = parsed.account;
        let name = parsed.path_and_name();
        let (caller, principal_policies) = match &parsed.resource {
            IamResource::User(name) if account == call.account() => {
                let user = call.user(name.as_str())?;
                let caller = Caller::user(account, &user.arn().path_and_name());
                (caller, call.view.principal_policies(&user.id.to_string()))
            }
            IamResource::Role(name) if account == call.account() => {
                let role = call.role(name.as_str())?;
                let caller = Caller::role(account, &role.arn().path_and_name());
                (caller, call.view.principal_policies(&role.id.to_string()))
            }
            IamResource::Group(name) if account == call.account() => {
                let identity = call.view.group_policies(call.group(name.as_str())?);
                (
                    Caller::user(account, "member"),
                    Some(PrincipalPolicies { identity, boundary: None }),
                )
            }
            IamResource::Policy(_) => return Err(messages::invalid_arn(arn)),
            _ => return Err(messages::user_not_found(name)),
        };
        Ok(Self { caller, principal_policies: principal_policies.unwrap_or_default() })
    }
}

struct Simulation<'a> {
    call: Call<'a>,
    /// Whether the simulation may read the entities of the calling account.
    reads_entities: bool,
    principal_policies: PrincipalPolicies,
    request_policies: Vec<Document>,
    boundary: Option<Document>,
    resource_policy: Option<Document>,
    caller: Caller,
    context: Context,
    resource_owner: AccountId,
}

impl Simulation<'_> {
    /// Evaluates each action on each resource, until the page reaches its size or step limit.
    fn evaluate_page(
        &self,
        listing: &Listing<'_>,
        actions: &[String],
        resources: &[String],
    ) -> Result<paging::Page<EvaluationResult>, Fault> {
        let names: Vec<_> =
            (1..=self.request_policies.len()).map(|at| format!("PolicyInputList.{at}")).collect();
        let request_policies = self.request_policies.iter().zip(&names);
        let request_policies =
            request_policies.map(|(document, name)| NamedDocument { name, document });
        let identity: Vec<_> = self
            .principal_policies
            .identity
            .iter()
            .map(NamedPolicy::as_document)
            .chain(request_policies)
            .collect();
        let boundary = self.boundary.as_ref().map(|document| NamedDocument {
            name: "PermissionsBoundaryPolicyInputList.1",
            document,
        });
        // A trust policy allows nothing but the actions that `Self::trust` handles.
        let nothing = Document::allow_nothing(Kind::Key);
        let resource_policy = match &self.resource_policy {
            Some(policy) if policy.kind() == Kind::Trust => Some(&nothing),
            other => other.as_ref(),
        };
        let policies = Policies {
            resource: resource_policy,
            identity: &identity,
            boundary: boundary.or(self
                .principal_policies
                .boundary
                .as_ref()
                .map(NamedPolicy::as_document)),
            ..Policies::default()
        };
        let mut missing =
            condition_keys(identity.iter().map(|policy| policy.document).chain(policies.resource));
        missing.retain(|key| self.context.values(key).is_empty());

        let anything = ["*".to_owned()];
        let resources = if resources.is_empty() { &anything[..] } else { resources };
        let first = listing.previous_last_id::<usize>()?.map_or(0, |last| last + 1);
        let (mut size, mut steps) = (PageByteCounter::default(), 0);
        listing.page_until_full(first..actions.len() * resources.len(), ToString::to_string, |at| {
            let question = PolicyQuery {
                caller: &self.caller,
                action: &actions[at / resources.len()],
                resource: &resources[at % resources.len()],
                owner: self.resource_owner,
                context: &self.context,
                encryption_context: &[],
                rules: RulesVersion::Current,
            };
            let result = match self.trust(&question, &mut steps) {
                Some(trust) => {
                    evaluate_with_trust(&question, &policies, &trust, &missing, &mut steps)?
                }
                None => evaluate(&question, &policies, &missing, &mut steps)?,
            };
            let is_full = size.add_and_check_full(&result) || steps >= MAX_STEPS_PER_PAGE;
            Ok((result, is_full))
        })
    }

    /// Returns the trust policy that decides on a request for a role, if one is known.
    fn trust(&self, question: &PolicyQuery<'_>, steps: &mut u64) -> Option<Trust<'_>> {
        if !is_trust_action(question.action) {
            return None;
        }
        let inputs = TrustInputs {
            call: self.call,
            caller_arn: self.caller.name(),
            given_policy: self.resource_policy.as_ref(),
            given_context: &self.context,
            default_owner: self.resource_owner,
            reads_entities: self.reads_entities,
        };
        inputs.resolve(question.resource, steps)
    }
}

fn evaluate_with_trust(
    question: &PolicyQuery<'_>,
    policies: &Policies<'_>,
    trust: &Trust<'_>,
    missing: &[String],
    total_steps: &mut u64,
) -> Result<EvaluationResult, Fault> {
    let Trust { policy, owner, principal, context } = trust;
    // A stored trust policy names users and roles by their unique ids, which this caller has.
    let caller = principal.as_ref().map(Caller::from);
    let caller = caller.as_ref().unwrap_or(question.caller);
    let question = PolicyQuery { caller, owner: *owner, context, ..*question };
    let policies = Policies { resource: Some(policy), ..*policies };
    let mut missing = BTreeSet::from_iter(missing.iter().cloned());
    missing.extend(condition_keys(policies.resource.into_iter()));
    missing.retain(|key| context.values(key).is_empty());
    // The context was copied for this result, which counts as work.
    for (key, values, _) in context.iter() {
        *total_steps += values.iter().map(|value| (key.len() + value.len()) as u64).sum::<u64>();
    }
    evaluate(&question, &policies, &Vec::from_iter(missing), total_steps)
}

/// Evaluates one action on one resource, and adds the work to `total_steps`.
fn evaluate(
    question: &PolicyQuery<'_>,
    policies: &Policies<'_>,
    missing: &[String],
    total_steps: &mut u64,
) -> Result<EvaluationResult, Fault> {
    *total_steps +=
        decision_step_bound(question, policies).ok_or_else(|| step_limit_error(question))?;
    let (verdict, steps) = explain(question, policies);
    let matched =
        steps.iter().filter(|step| step.mismatch.is_none()).filter_map(|step| match step.source {
            DecidedBy::Statement(statement) => Some(to_api_statement(&statement)),
            _ => None,
        });
    Ok(EvaluationResult {
        eval_action_name: Some(question.action.to_owned()),
        eval_resource_name: Some(question.resource.to_owned()),
        eval_decision: Some(to_decision_type(&verdict).into()),
        matched_statements: matched.collect(),
        missing_context_values: missing.to_vec(),
        permissions_boundary_decision_detail: policies.boundary.map(|_| {
            PermissionsBoundaryDecisionDetail {
                allowed_by_permissions_boundary: Some(!is_denied_by_boundary(&verdict)),
            }
        }),
        ..Default::default()
    })
}

fn step_limit_error(question: &PolicyQuery<'_>) -> Fault {
    let text = format!(
        "The simulation of {} takes more than {MAX_DECISION_STEPS} steps. Use fewer or shorter \
         policies, resource names or context values.",
        question.action
    );
    Fault::new(FaultCode::InvalidInput, text)
}

fn to_decision_type(verdict: &Verdict<'_>) -> PolicyEvaluationDecisionType {
    match verdict {
        Verdict::Allow { .. } => PolicyEvaluationDecisionType::Allowed,
        Verdict::ExplicitDeny(_) => PolicyEvaluationDecisionType::ExplicitDeny,
        Verdict::ImplicitDeny(_) => PolicyEvaluationDecisionType::ImplicitDeny,
    }
}

fn is_denied_by_boundary(verdict: &Verdict<'_>) -> bool {
    match verdict {
        Verdict::ImplicitDeny(missing) => matches!(
            missing,
            ImplicitDenyReason::Boundary | ImplicitDenyReason::IamWithheld(PolicySource::Boundary)
        ),
        Verdict::ExplicitDeny(statement) => statement.source == PolicySource::Boundary,
        Verdict::Allow { .. } => false,
    }
}

fn to_api_statement(statement: &StatementRef<'_>) -> iam::Statement {
    let kind = match (statement.source, statement.policy_name.split('/').next()) {
        (PolicySource::Key | PolicySource::Trust, _) => PolicySourceType::Resource,
        (_, Some("user")) => PolicySourceType::User,
        (_, Some("group")) => PolicySourceType::Group,
        (_, Some("role")) => PolicySourceType::Role,
        (_, Some("arn:aws:iam::aws:policy")) => PolicySourceType::AwsManaged,
        (_, Some(name)) if name.starts_with("arn:") => PolicySourceType::UserManaged,
        _ => PolicySourceType::None,
    };
    iam::Statement {
        source_policy_id: Some(statement.policy_name.to_owned()),
        source_policy_type: Some(kind.into()),
        ..Default::default()
    }
}

/// Returns the condition keys that the policies use. Known keys get AWS's capitalisation.
fn condition_keys<'d>(documents: impl Iterator<Item = &'d Document>) -> Vec<String> {
    let asked: BTreeSet<String> = documents.flat_map(Document::context_keys).collect();
    let named = |key: String| match condition_key(&key) {
        Some(known) => format!("{}{}", known.name, &key[known.name.len()..]),
        None => key,
    };
    asked.into_iter().map(named).collect()
}

fn parse_documents(texts: &[String]) -> Result<Vec<Document>, Fault> {
    let read = |text: &String| {
        Document::parse(Kind::Identity, text).map_err(messages::invalid_simulated_policy)
    };
    texts.iter().map(read).collect()
}

fn parse_boundary(texts: &[String]) -> Result<Option<Document>, Fault> {
    if texts.iter().any(|text| *text != texts[0]) {
        let text = "PermissionsBoundaryPolicyInputList can have only one policy.";
        return Err(Fault::new(FaultCode::InvalidInput, text));
    }
    Ok(parse_documents(texts)?.pop())
}

/// Parses a trust policy or a key policy. No useful text is both, because a trust policy cannot
/// have `Resource`, and a key policy has no effect without it.
fn parse_resource_policy(text: Option<&str>) -> Result<Option<Document>, Fault> {
    let Some(text) = text else { return Ok(None) };
    let parsed = Document::parse(Kind::Trust, text).or_else(|_| Document::parse(Kind::Key, text));
    parsed.map(Some).map_err(messages::invalid_simulated_policy)
}

/// Parses the ARN of a user or of an account's root.
fn parse_caller(arn: Option<&str>) -> Result<Option<Caller>, Fault> {
    let Some(text) = arn else { return Ok(None) };
    match text.parse().map_err(|_| messages::invalid_arn(text))? {
        RootOrUserArn::Root(account) => Ok(Some(Caller::root(account))),
        RootOrUserArn::User(user) => Ok(Some(Caller::user(user.account, &user.path_and_name()))),
    }
}

/// Returns the account that owns the resources. The default is the caller's account.
fn parse_owner(named: Option<&str>, call: Call<'_>) -> Result<AccountId, Fault> {
    let Some(text) = named else { return Ok(call.account()) };
    let root = || text.parse().ok().map(|arn: RootOrUserArn| arn.account());
    text.parse().ok().or_else(root).ok_or_else(|| messages::invalid_arn(text))
}

fn parse_context(entries: &[iam::ContextEntry]) -> Context {
    let mut context = Context::new();
    for entry in entries {
        entry
            .context_key_values
            .iter()
            .for_each(|value| context.add(entry.context_key_name(), value));
    }
    context
}
