//! The entry point of all IAM and STS requests, whichever protocol they arrive by.

use keystead_api::Error;
use keystead_api::query::{Fault, IAM_NAMESPACE, Params, ResponseFormat, STS_NAMESPACE, messages};
use keystead_audit::{AuditTrail, Event};
use keystead_auth::authenticate;
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::credentials::AuthenticationError;
use keystead_auth::pipeline::{self, Attempt, RequestHandler};
use keystead_region::region::RegionServer;
use keystead_region::throttle::Class;
use keystead_sigv4::Rejection;
use keystead_state_machine::View;

use crate::query_call::{AttemptResult, Handler, QueryCall, UnsignedCall, UnsignedHandler};
use crate::{iam, sts, unsupported};

#[derive(Clone, Copy)]
enum ActionHandler {
    /// Runs after the caller is authenticated.
    Signed(Handler),
    /// Runs without authentication.
    Unsigned(UnsignedHandler),
}

/// The AWS name of an action, and its handler.
type Action = (&'static str, ActionHandler);

/// IAM or STS: the service's names, and the handlers of its actions.
pub struct Service {
    /// The service name in SigV4 credential scopes.
    signing_name: &'static str,
    event_source: &'static str,
    /// The XML namespace of responses.
    pub namespace: &'static str,
    signed_actions: &'static [(&'static str, Handler)],
    unsigned_actions: &'static [(&'static str, UnsignedHandler)],
    /// Looks up an AWS action that Keystead does not support, and returns its stub handler.
    find_unsupported: fn(&str) -> Option<(&'static str, Handler)>,
}

pub static STS: Service = Service {
    signing_name: "sts",
    event_source: "sts.amazonaws.com",
    namespace: STS_NAMESPACE,
    signed_actions: sts::OPERATIONS,
    unsigned_actions: sts::UNSIGNED_OPERATIONS,
    find_unsupported: unsupported::sts_handler,
};

/// The operations of STS with which callers of another protocol sign in. No request of AWS's
/// protocols reaches this service.
pub static SIGN_IN: Service = Service {
    signing_name: "sts",
    event_source: "sts.amazonaws.com",
    namespace: STS_NAMESPACE,
    signed_actions: sts::SIGN_IN_OPERATIONS,
    unsigned_actions: sts::UNSIGNED_SIGN_IN_OPERATIONS,
    find_unsupported: |_| None,
};

static IAM: Service = Service {
    signing_name: "iam",
    event_source: "iam.amazonaws.com",
    namespace: IAM_NAMESPACE,
    signed_actions: iam::OPERATIONS,
    unsigned_actions: &[],
    find_unsupported: unsupported::iam_handler,
};

impl Service {
    /// Selects the service by the credential scope or, failing that, by the action.
    pub fn for_request(scope: Option<&str>, action: &str) -> &'static Self {
        match scope {
            Some("sts") => &STS,
            Some("iam") => &IAM,
            _ if IAM.find_action(action).is_some() => &IAM,
            _ => &STS,
        }
    }

    /// Authenticates, throttles, authorises, executes and audits the action that `form` names.
    /// Returns the response in `format`. A form that could not be read is audited as a failure.
    pub async fn invoke(
        &self,
        region: &RegionServer,
        audit: &AuditTrail,
        request: &RequestContext,
        form: Result<Params, Fault>,
        format: ResponseFormat,
    ) -> Result<String, Fault> {
        let found = form.and_then(|form| {
            let action = form.get("Action").unwrap_or_default();
            let found = self.find_action(action).ok_or_else(|| messages::invalid_action(action));
            found.map(|(name, handler)| (form, name, handler))
        });
        let event = |name| request.audit_event(self.event_source, name, region.name());
        match found {
            Ok((form, name, handler)) => {
                let id = &request.request_id.to_string();
                let query = QueryHandler {
                    region,
                    request,
                    service: self,
                    params: &form,
                    request_id: id,
                    format,
                    handler,
                };
                pipeline::run(&query, region, audit, request, event(name)).await.result
            }
            Err(fault) => Err(pipeline::reject(audit, request, event("Unknown"), fault).await),
        }
    }

    /// Rejects callers that may not use this service:
    /// - A service principal cannot call IAM, because it has no IAM entities.
    /// - A service that acts on a user's behalf may only use keys, so it cannot call IAM or STS.
    /// - A session of a user or root user cannot call IAM: that needs MFA, which Keystead lacks.
    fn check_caller(&self, caller: &Caller) -> Result<(), AuthenticationError> {
        let service = caller.principal.service().is_some();
        if (service && self.signing_name == IAM.signing_name) || caller.via_service().is_some() {
            return Err(Rejection::InvalidToken.into());
        }
        let of_user = caller.session.as_ref().is_some_and(|session| !session.is_role_session());
        if of_user && self.signing_name == IAM.signing_name {
            return Err(Rejection::InvalidToken.into());
        }
        Ok(())
    }

    /// Each caller of STS has a share of its account's quota, so that it can always sign in.
    fn charge_quota(&self, region: &RegionServer, caller: &Caller) -> Result<(), Error> {
        let account = caller.principal.account();
        if self.signing_name == IAM.signing_name {
            return region.throttle.charge_quota(account, Class::Iam);
        }
        let person = caller.session.as_ref().and_then(|session| {
            Some((session.oidc_provider.as_ref()?.arn.issuer.as_str(), session.subject.as_str()))
        });
        match person {
            Some(person) => region.throttle.charge_sign_in(account, person),
            None => region.throttle.charge_sign_in(account, caller.principal.entity_id()),
        }
    }

    fn find_action(&self, action: &str) -> Option<Action> {
        if let Some((name, handler)) =
            self.unsigned_actions.iter().find(|(name, _)| *name == action)
        {
            return Some((name, ActionHandler::Unsigned(*handler)));
        }
        let signed_actions = self.signed_actions.iter().find(|(name, _)| *name == action);
        let signed_actions = signed_actions.copied().or_else(|| (self.find_unsupported)(action));
        signed_actions.map(|(name, handler)| (name, ActionHandler::Signed(handler)))
    }
}

/// One IAM or STS request in the request pipeline.
struct QueryHandler<'a> {
    region: &'a RegionServer,
    request: &'a RequestContext,
    service: &'a Service,
    params: &'a Params,
    request_id: &'a str,
    format: ResponseFormat,
    handler: ActionHandler,
}

impl RequestHandler for QueryHandler<'_> {
    type Response = String;
    type Fault = Fault;

    fn authenticate(&self, view: &View) -> Result<Option<Caller>, Fault> {
        if matches!(self.handler, ActionHandler::Unsigned(_)) {
            return Ok(None);
        }
        let Self { region, request, service, .. } = self;
        let caller =
            authenticate::authenticate_global_service(request, region, view, service.signing_name)?;
        Ok(Some(caller))
    }

    async fn execute(&self, attempt: Attempt, event: &mut Event) -> AttemptResult {
        let Self { region, request, params: form, request_id: id, format, .. } = *self;
        let Attempt { view, caller, is_first } = attempt;
        let (handler, caller) = match (self.handler, caller) {
            (ActionHandler::Signed(handler), Some(caller)) => (handler, caller),
            (ActionHandler::Signed(_), None) => return Err(messages::internal().into()),
            (ActionHandler::Unsigned(handler), _) => {
                return handler(
                    &UnsignedCall { region, request, request_id: id, format, params: form, view },
                    event,
                )
                .await;
            }
        };
        self.service.check_caller(&caller).map_err(Fault::from)?;
        let account = caller.principal.account();
        if is_first {
            self.service.charge_quota(region, &caller).map_err(Fault::from)?;
        }
        let _admitted = region.throttle.admit(account).map_err(Fault::from)?;
        handler(
            &QueryCall { region, request, request_id: id, format, params: form, view, caller },
            event,
        )
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_is_selected_by_credential_scope_then_by_action() {
        for (signed_for, action, scope) in [
            (Some("iam"), "ListUsers", "iam"),
            (Some("iam"), "GetCallerIdentity", "iam"),
            (Some("sts"), "ListUsers", "sts"),
            (Some("sts"), "", "sts"),
            (Some("kms"), "ListUsers", "iam"),
            (None, "ListUsers", "iam"),
            (None, "GetCallerIdentity", "sts"),
            (None, "", "sts"),
        ] {
            assert_eq!(Service::for_request(signed_for, action).signing_name, scope, "{action}");
        }
    }

    #[test]
    fn action_lookup_is_per_service_and_case_sensitive() {
        assert!(STS.find_action("GetCallerIdentity").is_some());
        assert!(IAM.find_action("GetCallerIdentity").is_none());
        assert!(IAM.find_action("ListUsers").is_some());
        for action in ["ListUsers", "getCallerIdentity", ""] {
            assert!(STS.find_action(action).is_none(), "{action}");
        }
    }
}
