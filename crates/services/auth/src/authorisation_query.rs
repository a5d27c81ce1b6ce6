//! Builds the query for the policy evaluator, with all policies and grants that apply. Real and
//! simulated requests both use this code, so their results cannot differ.

use std::borrow::Cow;

use keystead_policy::{
    Caller, ExplanationEntry, Grant, ImplicitDenyReason, NamedDocument, Policies, Query,
    RulesVersion, Verdict,
};
use keystead_state_machine::{GrantConstraints, Key, NamedPolicy, PrincipalPolicies, View};
use keystead_types::{AccountId, Principal};

use crate::conditions::{ConditionInputs, RequestSource};
use crate::resource::{ResolvedTarget, Resource, key_arn};
use crate::sessions::SessionPolicy;

use keystead_policy as policy;

/// A caller with its policies and the context of its request.
pub struct Requester<'a> {
    pub condition_context: ConditionInputs<'a>,
    caller: Caller,
    /// Set for a service principal, which acts as the account root on its own account's resources.
    service_as_root: Option<Caller>,
    principal_policies: PrincipalPolicies,
    session_policies: Vec<SessionPolicy>,
}

impl<'a> Requester<'a> {
    /// Collects the policies of a principal. A deleted principal has none.
    pub fn new(principal: &'a Principal, condition_context: ConditionInputs<'a>) -> Self {
        let principal_policies =
            condition_context.view.principal_policies(principal.entity_id().unwrap_or_default());
        let principal_policies = principal_policies.unwrap_or_default();
        let session =
            condition_context.session.map(|session| session.policies(condition_context.view));
        let condition_context = ConditionInputs { principal: Some(principal), ..condition_context };
        let (caller, session) = (Caller::from(principal), session.unwrap_or_default());
        let service_as_root = principal.service().map(|_| Caller::root(principal.account()));
        Self {
            condition_context,
            caller,
            service_as_root,
            principal_policies,
            session_policies: session,
        }
    }

    /// Creates a requester with no IAM identity here: a service, or a user of an identity provider.
    pub fn external(caller: Caller, condition_context: ConditionInputs<'a>) -> Self {
        let condition_context = ConditionInputs { principal: None, ..condition_context };
        let principal_policies = PrincipalPolicies::default();
        Self {
            condition_context,
            caller,
            service_as_root: None,
            principal_policies,
            session_policies: Vec::new(),
        }
    }

    /// Builds the query for a resource and passes it to `callback`. Returns `None` if the owner of
    /// the resource is unknown.
    pub fn with_query<T>(
        &self,
        resource: &Resource<'_>,
        callback: impl FnOnce(&AuthorisationQuery<'_, '_>) -> T,
    ) -> Option<T> {
        let owner = resource.owner?;
        let identity: Vec<NamedDocument<'_>> =
            self.principal_policies.identity.iter().map(NamedPolicy::as_document).collect();
        let session: Vec<NamedDocument<'_>> =
            self.session_policies.iter().map(SessionPolicy::as_document).collect();
        // Only the constraints of grants need the encryption context.
        let key = resource.key().filter(|key| self.condition_context.view.grant_count(key.id) > 0);
        let has_grants =
            key.is_some() || matches!(resource.resolved_target, ResolvedTarget::Grant { .. });
        let encryption_context =
            if has_grants { resource.condition_values.encryption_context() } else { Vec::new() };
        let operation = grant_operation(resource);
        let grants = key.map(|key| self.grants(key, operation, &encryption_context));
        let prepared: Vec<_> =
            grants.iter().flatten().map(|grant| PreparedGrant::new(grant)).collect();
        let grants: Vec<_> = prepared.iter().map(PreparedGrant::as_policy_grant).collect();
        let policies = Policies {
            resource: resource.policy().map(|policy| &policy.document),
            identity: &identity,
            boundary: self.principal_policies.boundary.as_ref().map(NamedPolicy::as_document),
            session: &session,
            grants: &grants,
        };
        let context = uses_condition_keys(&policies).then(|| self.context(resource, &policies));
        let region = self.condition_context.region;
        let arn_of_key = resource.key().map(|key| key_arn(region, key).text());
        let query = Query {
            caller: self.caller_for_owner(owner),
            action: resource.action.name(),
            resource: &arn_of_key.as_ref().map_or_else(
                || Cow::from(resource.arn_for_policies(region)),
                |arn| arn.as_str().into(),
            ),
            owner,
            context: &context.unwrap_or_default(),
            encryption_context: &encryption_context,
            rules: RulesVersion::Current,
        };
        let grant_to_retire = match &resource.resolved_target {
            ResolvedTarget::Grant { grant, .. } => Some((&**grant, PreparedGrant::new(grant))),
            _ => None,
        };
        Some(callback(&AuthorisationQuery {
            query,
            policies,
            grant_to_retire: grant_to_retire.as_ref(),
        }))
    }

    /// A request gets the keys that its policies test. Explanations and the analysis read others too.
    fn context(&self, resource: &Resource<'_>, policies: &Policies<'_>) -> policy::Context {
        let inputs = &self.condition_context;
        match inputs.source {
            RequestSource::Request(_) => inputs.fill_context(policies.new_context(), resource),
            RequestSource::Simulation(_) => inputs.context_for(resource),
        }
    }

    /// Returns the caller's identity for a resource of `owner`. A service acts as the root in its
    /// own account, and as a service principal without an account everywhere else.
    fn caller_for_owner(&self, owner: AccountId) -> &Caller {
        self.service_as_root
            .as_ref()
            .filter(|root| root.account() == Some(owner))
            .unwrap_or(&self.caller)
    }

    fn grants(
        &self,
        key: &Key,
        operation: &str,
        context: &[(&str, &str)],
    ) -> Vec<&'a keystead_state_machine::Grant> {
        let ConditionInputs { view, principal, source, .. } = self.condition_context;
        // An explanation also says why the other grants do not apply.
        let is_selective = matches!(source, RequestSource::Request(_))
            && !policy::OPERATIONS_WITHOUT_CONTEXT.contains(&operation);
        let context = is_selective.then_some(context);
        match principal {
            Some(principal) => grants_to_principal(view, key, principal, operation, context),
            None => grants_to_grantees(view, key, &[self.caller.name()], operation, context),
        }
    }
}

/// A query together with the policies and grants that decide it.
pub struct AuthorisationQuery<'q, 'p> {
    pub query: Query<'q>,
    pub policies: Policies<'p>,
    grant_to_retire: Option<&'p (&'p keystead_state_machine::Grant, PreparedGrant<'p>)>,
}

impl<'p> AuthorisationQuery<'_, 'p> {
    pub fn decide(&self) -> Verdict<'p> {
        if let Some(denied) = self.deny_if_too_complex() {
            return denied;
        }
        let Some((grant, prepared)) = self.grant_to_retire else {
            return policy::decide(&self.query, &self.policies);
        };
        let retiring = grant.retiring_principal.as_ref().map(|retiring| &retiring.resolved);
        let issuer = grant.issuing_account;
        policy::decide_retirement(
            &self.query,
            &self.policies,
            &prepared.as_policy_grant(),
            retiring,
            issuer,
        )
    }

    pub fn uses_condition_keys(&self) -> bool {
        uses_condition_keys(&self.policies)
    }

    /// Like `decide`, but also returns the effect of each statement and grant. Not for RetireGrant.
    pub fn explain(&self) -> (Verdict<'p>, Vec<ExplanationEntry<'p>>) {
        match self.deny_if_too_complex() {
            Some(denied) => (denied, Vec::new()),
            None => policy::explain(&self.query, &self.policies),
        }
    }

    /// Returns a denial if the evaluation would exceed the step limit.
    fn deny_if_too_complex(&self) -> Option<Verdict<'p>> {
        let steps = policy::decision_step_bound(&self.query, &self.policies);
        steps.is_none().then_some(Verdict::ImplicitDeny(ImplicitDenyReason::TooExpensive))
    }
}

fn grant_operation(resource: &Resource<'_>) -> &'static str {
    resource.action.name().strip_prefix("kms:").unwrap_or_default()
}

/// Returns the grants on a key that allow an operation to a principal or its account. With an
/// encryption context, leaves out grants that cannot change the decision on a request with it.
pub fn grants_to_principal<'v>(
    view: &'v View,
    key: &Key,
    principal: &Principal,
    operation: &str,
    context: Option<&[(&str, &str)]>,
) -> Vec<&'v keystead_state_machine::Grant> {
    if view.grant_count(key.id) == 0 {
        return Vec::new();
    }
    if let Some(service) = principal.service() {
        return grants_to_grantees(view, key, &[service.as_str()], operation, context);
    }
    let account = Principal::Root(principal.account()).to_string();
    // A grantee can also be a single role session or a federated user, named by its ARN.
    let is_session = matches!(principal, Principal::Session { .. } | Principal::Federated { .. });
    let session = is_session.then(|| principal.to_string());
    let own = principal.entity_id().into_iter().chain(session.as_deref());
    let names: Vec<&str> = own.chain([account.as_str()]).collect();
    grants_to_grantees(view, key, &names, operation, context)
}

fn grants_to_grantees<'v>(
    view: &'v View,
    key: &Key,
    names: &[&str],
    operation: &str,
    context: Option<&[(&str, &str)]>,
) -> Vec<&'v keystead_state_machine::Grant> {
    if let Some(context) = context {
        let of_grantee = |name: &&str| view.grants_for_request(key.id, name, operation, context);
        return names.iter().flat_map(of_grantee).collect();
    }
    let grants = names.iter().flat_map(|name| view.grants_for_grantee(key.id, name));
    let suitable =
        grants.filter(|grant| grant.operations.iter().any(|op| op.as_str() == operation));
    suitable.map(|grant| &**grant).collect()
}

/// Returns whether any policy or grant uses condition keys. Most do not.
fn uses_condition_keys(policies: &Policies<'_>) -> bool {
    let attached = policies.identity.iter().chain(&policies.boundary).chain(policies.session);
    policies.resource.is_some_and(policy::Document::needs_context)
        || attached.into_iter().any(|attached| attached.document.needs_context())
        || policies.grants.iter().any(|grant| grant.source_arn.is_some())
}

/// Owns the data that the evaluator's `Grant` borrows.
pub struct PreparedGrant<'a> {
    id: String,
    grant: &'a keystead_state_machine::Grant,
    operations: Vec<&'static str>,
    equals: Option<Vec<(&'a str, &'a str)>>,
    subset: Option<Vec<(&'a str, &'a str)>>,
}

impl<'a> PreparedGrant<'a> {
    pub fn new(grant: &'a keystead_state_machine::Grant) -> Self {
        let GrantConstraints { context_equals, context_subset, .. } = &grant.constraints;
        let pairs = |pairs: &'a keystead_state_machine::Pairs| pairs.iter().collect();
        Self {
            id: grant.id.to_string(),
            grant,
            operations: grant.operations.iter().map(|op| op.as_str()).collect(),
            equals: context_equals.as_ref().map(pairs),
            subset: context_subset.as_ref().map(pairs),
        }
    }

    pub fn as_policy_grant(&self) -> Grant<'_> {
        Grant {
            id: &self.id,
            grantee: &self.grant.grantee.resolved,
            operations: &self.operations,
            encryption_context_equals: self.equals.as_deref(),
            encryption_context_subset: self.subset.as_deref(),
            source_arn: self.grant.constraints.source_arn.as_deref(),
        }
    }
}
