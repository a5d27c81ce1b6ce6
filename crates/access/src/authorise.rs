//! Authorises requests, and builds denial messages that reveal nothing about the resource.

use keystead_api::{Error, messages};
use keystead_policy::{By, Missing, Policies, Query, Source, Verdict};
use keystead_types::{GrantId, Principal};

use crate::conditions::Circumstances;
use crate::question::{Asker, Question};
use crate::record::Record;
use crate::resource::{RequestedName, ResolvedTarget, Resource};

use keystead_policy as policy;

/// Authorises the requests of one principal.
pub struct Authoriser<'a> {
    principal: &'a Principal,
    asker: Asker<'a>,
}

impl<'a> Authoriser<'a> {
    /// Collects the policies of the principal.
    pub fn new(principal: &'a Principal, circumstances: Circumstances<'a>) -> Self {
        Self { principal, asker: Asker::new(principal, circumstances) }
    }

    /// Authorises every resource of a request. Sets `by_grant` where only a grant allows access.
    ///
    /// # Errors
    /// `AccessDeniedException`, with the same text whether or not the resource exists. Only
    /// authorised callers get the `NotFoundException` from resolution.
    pub fn check(&self, resources: &mut [Resource<'_>], record: &mut Record) -> Result<(), Error> {
        for resource in &mut *resources {
            resource.by_grant = self.decide(resource, record)?;
        }
        for resource in resources {
            if let ResolvedTarget::Absent(error) = &resource.found {
                return Err(error.clone());
            }
        }
        Ok(())
    }

    /// Returns whether the action is allowed, for checks whose denial does not end the request.
    pub fn allows(&self, resource: &Resource<'_>) -> bool {
        self.asker.ask(resource, |question| question.decide().is_allow()).unwrap_or(false)
    }

    /// Authorises one resource. Returns the grant that allowed access, if any.
    fn decide(
        &self,
        resource: &Resource<'_>,
        record: &mut Record,
    ) -> Result<Option<GrantId>, Error> {
        let answer = self.asker.ask(resource, |question| match question.decide() {
            Verdict::Allow { by: By::Grant(id), .. } => Ok(id.parse().ok()),
            Verdict::Allow { .. } => Ok(None),
            denied => {
                record.decision(&denied);
                Err(self.unseen_denial(resource, question, &denied))
            }
        });
        answer.unwrap_or_else(|| Err(denial(self.principal, resource, None)))
    }

    /// Builds a denial that does not reveal whether the resource exists: it has the text that the
    /// same request would get for a missing resource. If that request would be allowed, the real
    /// verdict is used, because any error other than "not found" already reveals the resource.
    fn unseen_denial(
        &self,
        resource: &Resource<'_>,
        question: &Question<'_, '_>,
        denied: &Verdict<'_>,
    ) -> Error {
        let context = self.asker.circumstances.context(&resource.unseen());
        let name = resource.shown().unwrap_or_default();
        let query = Query { resource: &name, context: &context, ..question.query };
        let policies = Policies { key: None, grants: &[], ..question.policies };
        let unseen = match policy::decision_steps(&query, &policies) {
            Some(_) => policy::decide(&query, &policies),
            None => Verdict::ImplicitDeny(Missing::Steps),
        };
        let verdict = if unseen.is_allow() { denied } else { &unseen };
        denial(self.principal, resource, Some(verdict))
    }
}

/// Builds the `AccessDeniedException` for a verdict.
fn denial(principal: &Principal, resource: &Resource<'_>, verdict: Option<&Verdict<'_>>) -> Error {
    let action = resource.action;
    if let Some(Verdict::ExplicitDeny(statement)) = verdict
        && let Some(policy) = denying(statement.source)
        && let Some(name) = resource.shown()
    {
        return messages::access_denied_explicitly(principal, action, name, policy);
    }
    let missing = match verdict {
        Some(Verdict::ImplicitDeny(missing)) => lacking(*missing),
        _ => lacking(Missing::Identity),
    };
    match &resource.asked {
        RequestedName::Ciphertext => messages::access_denied_ciphertext(principal, action),
        RequestedName::Arn(_)
            if resource.owner.is_some_and(|owner| owner != principal.account()) =>
        {
            messages::access_denied_foreign(principal, action)
        }
        RequestedName::Arn(arn) => messages::access_denied(principal, action, arn, missing),
        RequestedName::Role(arn) => messages::access_denied_role(principal, action, arn),
        RequestedName::Named(arn) => messages::access_denied(principal, action, arn, missing),
        RequestedName::Anything => messages::access_denied(principal, action, "*", missing),
    }
}

/// Returns AWS's wording for the type of policy that has the explicit deny.
fn denying(source: Source) -> Option<&'static str> {
    match source {
        Source::Key => Some("a resource-based policy"),
        Source::Trust => None,
        Source::Identity => Some("an identity-based policy"),
        Source::Boundary => Some("a permissions boundary"),
        Source::Session => Some("a session policy"),
    }
}

/// Returns AWS's wording for the type of policy that lacks an allow.
fn lacking(missing: Missing) -> &'static str {
    match missing {
        Missing::Key | Missing::Trust => "resource-based policy",
        Missing::Identity | Missing::Account | Missing::Steps => "identity-based policy",
        Missing::Boundary => "permissions boundary",
        Missing::Session => "session policy",
    }
}
