//! Authorises requests, and builds denial messages that reveal nothing about the resource.

use keystead_api::{Error, messages};
use keystead_policy::{DecidedBy, ImplicitDenyReason, Policies, PolicySource, Query, Verdict};
use keystead_types::{GrantId, Principal};

use crate::authorisation_query::{AuthorisationQuery, Requester};
use crate::conditions::ConditionInputs;
use crate::resource::{RequestedName, ResolvedTarget, Resource};
use keystead_audit::Event;

use keystead_policy as policy;

/// Authorises the requests of one principal.
pub struct Authoriser<'a> {
    principal: &'a Principal,
    requester: Requester<'a>,
}

impl<'a> Authoriser<'a> {
    /// Collects the policies of the principal.
    pub fn new(principal: &'a Principal, condition_context: ConditionInputs<'a>) -> Self {
        Self { principal, requester: Requester::new(principal, condition_context) }
    }

    /// Authorises every resource. Sets `authorising_grant` where only a grant allows access.
    ///
    /// # Errors
    /// `AccessDeniedException`, with the same text whether or not the resource exists. Only
    /// authorised callers get `NotFoundException` for a missing resource.
    pub fn check(&self, resources: &mut [Resource<'_>], event: &mut Event) -> Result<(), Error> {
        for resource in &mut *resources {
            resource.authorising_grant = self.decide(resource, event)?;
        }
        for resource in resources {
            if let ResolvedTarget::NotFound(error) = &resource.resolved_target {
                return Err(error.clone());
            }
        }
        Ok(())
    }

    /// Returns whether the action is allowed, without failing the request or recording a denial.
    pub fn allows(&self, resource: &Resource<'_>) -> bool {
        self.requester
            .with_query(resource, |auth_query| auth_query.decide().is_allow())
            .unwrap_or(false)
    }

    /// Returns whether the action is denied for no other reason than a policy that withholds IAM.
    pub fn is_only_withheld(&self, resource: &Resource<'_>) -> bool {
        let is_withheld = self.requester.with_query(resource, |auth_query| {
            matches!(auth_query.decide(), Verdict::ImplicitDeny(ImplicitDenyReason::IamWithheld(_)))
        });
        is_withheld.unwrap_or(false)
    }

    /// Returns how many steps [`Self::allows`] takes at most, for a caller that asks many times.
    pub fn step_bound(&self, resource: &Resource<'_>) -> u64 {
        let bound = self.requester.with_query(resource, |auth_query| {
            policy::decision_step_bound(&auth_query.query, &auth_query.policies)
                .unwrap_or(policy::MAX_DECISION_STEPS)
        });
        bound.unwrap_or_default()
    }

    /// Returns whether the decision may depend on condition keys, such as the tags of the resource.
    pub fn uses_condition_keys(&self, resource: &Resource<'_>) -> bool {
        self.requester
            .with_query(resource, |auth_query| auth_query.uses_condition_keys())
            .unwrap_or(true)
    }

    /// Authorises one resource. Returns the grant that allowed access, if any.
    fn decide(&self, resource: &Resource<'_>, event: &mut Event) -> Result<Option<GrantId>, Error> {
        let answer = self.requester.with_query(resource, |auth_query| match auth_query.decide() {
            Verdict::Allow { by: DecidedBy::Grant(id), .. } => Ok(id.parse().ok()),
            Verdict::Allow { .. } => Ok(None),
            denied => {
                event.additional_data_mut().keystead_decision = Some(denied.to_string());
                Err(self.opaque_denial(resource, auth_query, &denied))
            }
        });
        let answer = answer.unwrap_or_else(|| Err(denial_error(self.principal, resource, None)));
        answer.map_err(|denial| self.denial_of_ciphertext(resource).unwrap_or(denial))
    }

    /// Returns a denial that names the caller's own policy, if that denies the key of a ciphertext.
    /// It assumes a key in the caller's account, so it is the same wherever the key is, or is not.
    fn denial_of_ciphertext(&self, resource: &Resource<'_>) -> Option<Error> {
        let RequestedName::Ciphertext(arn) = &resource.requested_name else { return None };
        let (requested_name, owner) = (RequestedName::Arn(arn.clone().into()), Some(arn.account));
        let assumed = Resource { requested_name, owner, ..resource.as_if_missing() };
        let denial = self.requester.with_query(&assumed, |auth_query| {
            let verdict = auth_query.decide();
            (!verdict.is_allow()).then(|| denial_error(self.principal, &assumed, Some(&verdict)))
        });
        Some(messages::or_key_is_elsewhere(&denial??))
    }

    /// Builds a denial that does not reveal whether the resource exists. It evaluates the request
    /// again as if the resource were missing, and uses that denial's text. If that evaluation
    /// allows the request, a missing resource would give "not found". Any denial then reveals that
    /// the resource exists, so the real verdict is used.
    fn opaque_denial(
        &self,
        resource: &Resource<'_>,
        auth_query: &AuthorisationQuery<'_, '_>,
        denied: &Verdict<'_>,
    ) -> Error {
        let context = self.requester.condition_context.context_for(&resource.as_if_missing());
        let name = resource.display_name().unwrap_or_default();
        let query = Query { resource: &name, context: &context, ..auth_query.query };
        let policies = Policies { resource: None, grants: &[], ..auth_query.policies };
        let verdict_if_missing = match policy::decision_step_bound(&query, &policies) {
            Some(_) => policy::decide(&query, &policies),
            None => Verdict::ImplicitDeny(ImplicitDenyReason::TooExpensive),
        };
        let verdict = if verdict_if_missing.is_allow() { denied } else { &verdict_if_missing };
        denial_error(self.principal, resource, Some(verdict))
    }
}

fn denial_error(
    principal: &Principal,
    resource: &Resource<'_>,
    verdict: Option<&Verdict<'_>>,
) -> Error {
    let action = resource.action.name();
    if let Some(Verdict::ExplicitDeny(statement)) = verdict
        && let Some(policy) = denying_policy_text(statement.source)
        && let Some(name) = resource.display_name()
    {
        return messages::access_denied_explicitly(principal, action, name, policy);
    }
    if let Some(Verdict::ImplicitDeny(missing @ ImplicitDenyReason::IamWithheld(_))) = verdict
        && let Some(name) = resource.display_name()
    {
        let missing = missing_policy_text(*missing);
        let denial = messages::access_denied(principal, action, name, missing);
        let text = format!(
            "{}. It manages the identities of others, so a policy that withholds iam:* gives it \
             only by name",
            denial.message_or_fallback()
        );
        return Error::new(denial.code(), text);
    }
    let missing = match verdict {
        Some(Verdict::ImplicitDeny(missing)) => missing_policy_text(*missing),
        _ => missing_policy_text(ImplicitDenyReason::Identity),
    };
    match &resource.requested_name {
        RequestedName::Ciphertext(_) => messages::access_denied_ciphertext(principal, action),
        RequestedName::Arn(_)
            if resource.owner.is_some_and(|owner| owner != principal.account()) =>
        {
            messages::access_denied_cross_account(principal, action)
        }
        RequestedName::Arn(arn) => messages::access_denied(principal, action, arn, missing),
        RequestedName::Role(arn) => messages::access_denied_role(principal, action, arn),
        RequestedName::IamEntity(arn) => messages::access_denied(principal, action, arn, missing),
        RequestedName::Wildcard => messages::access_denied(principal, action, "*", missing),
    }
}

/// Returns AWS's wording for the type of policy that has the explicit deny.
fn denying_policy_text(source: PolicySource) -> Option<&'static str> {
    match source {
        PolicySource::Key => Some("a resource-based policy"),
        PolicySource::Trust => None,
        PolicySource::Identity => Some("an identity-based policy"),
        PolicySource::Boundary => Some("a permissions boundary"),
        PolicySource::Session => Some("a session policy"),
    }
}

/// Returns AWS's wording for the type of policy that lacks an allow.
fn missing_policy_text(missing: ImplicitDenyReason) -> &'static str {
    match missing {
        ImplicitDenyReason::ResourcePolicyOrGrant | ImplicitDenyReason::Trust => {
            "resource-based policy"
        }
        ImplicitDenyReason::Boundary | ImplicitDenyReason::IamWithheld(PolicySource::Boundary) => {
            "permissions boundary"
        }
        ImplicitDenyReason::Session | ImplicitDenyReason::IamWithheld(PolicySource::Session) => {
            "session policy"
        }
        ImplicitDenyReason::Identity
        | ImplicitDenyReason::IamWithheld(_)
        | ImplicitDenyReason::SameAccount
        | ImplicitDenyReason::TooExpensive => "identity-based policy",
    }
}
