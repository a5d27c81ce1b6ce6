//! AssumeRole: temporary credentials for a role session.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_api::query::{Fault, FaultCode, messages};
use keystead_api::{messages as errors, sts};
use keystead_audit::{Event, Parameters};
use keystead_auth::authorise::Authoriser;
use keystead_auth::caller::Caller;
use keystead_auth::conditions::{ConditionInputs, RequestSource};
use keystead_auth::resource::{self, ResolvedTarget, Resource};
use keystead_auth::role_session::*;
use keystead_auth::sessions::{Session, SessionTag};
use keystead_policy::{Action, action};
use keystead_state_machine::Role;
use keystead_types::{IamArn, Principal};

use super::{Operation, issue_credentials, reject_mfa, without_secrets};
use crate::query_call::QueryCall;
use crate::sts::begin_session;

/// The longest session that role chaining can create.
const MAX_CHAINED_SECONDS: i32 = 3600;

const ASSUME_ROLE_ACTION: Action = action!("sts:AssumeRole");

impl Operation for sts::AssumeRoleRequest {
    type Output = sts::AssumeRoleResponse;

    const OPERATION: &'static str = "AssumeRole";

    fn audit_parameters(&self) -> Parameters {
        let mut recorded = Self { token_code: None, ..self.clone() };
        for context in &mut recorded.provided_contexts {
            context.context_assertion = None;
        }
        Parameters::from_message(&recorded)
    }

    fn respond(&self, call: &QueryCall<'_>, event: &mut Event) -> Result<Self::Output, Fault> {
        let Self {
            role_arn,
            role_session_name,
            policy_arns,
            policy,
            duration_seconds,
            tags,
            transitive_tag_keys,
            external_id,
            serial_number,
            token_code,
            source_identity,
            minimum_session_token_size,
            provided_contexts,
        } = self;
        let role_arn = role_arn.as_deref().unwrap_or_default();
        let invalid = || messages::invalid_role_arn(role_arn);
        let arn: IamArn = role_arn.parse().map_err(|_| invalid())?;
        arn.role_name().ok_or_else(invalid)?;
        // On a lenient node, the made-up credentials of a test suite stand for the root.
        let development = call.region.settings.development.as_ref();
        let may_assume = match call.caller.principal {
            Principal::Root(_) => development.is_some_and(|node| node.lenient_account.is_some()),
            Principal::Federated { .. } => false,
            _ => true,
        };
        if !may_assume {
            return Err(messages::root_cannot_assume_role());
        }
        if !provided_contexts.is_empty() {
            return Err(messages::unsupported("context providers, which ProvidedContexts needs"));
        }
        reject_mfa(serial_number.as_deref(), token_code.as_deref())?;
        let asked = AssumeRoleCall {
            call,
            tags: session_tags(tags, transitive_tag_keys, call.caller.session.as_deref())?,
            tested: TestedParameters {
                session_name: role_session_name.as_deref().unwrap_or_default(),
                external_id: external_id.as_deref().unwrap_or_default(),
                source_identity: new_source_identity(
                    source_identity.as_deref(),
                    &call.caller,
                    role_arn,
                )?,
                tags,
                transitive_tag_keys,
            },
            duration_seconds: *duration_seconds,
            policy: policy.as_deref(),
            policy_arns,
        };
        let role = asked.authorise(&arn, event)?;
        event.add_role(role.account, &arn);
        event.is_authorised = true;
        let (session, principal) = asked.create_session(&role)?;
        let packed_policy_size = packed_policy_percent(&session)?;
        let issued = issue_credentials(call.region, &session, *minimum_session_token_size)?;
        let output = Self::Output {
            credentials: Some(issued.credentials),
            session_token_size: issued.token_size,
            session_token_utilization: issued.utilization,
            assumed_role_user: Some(sts::AssumedRoleUser {
                assumed_role_id: Some(principal.unique_id()),
                arn: Some(principal.to_string()),
            }),
            packed_policy_size,
            source_identity: Some(session.source_identity).filter(|text| !text.is_empty()),
        };
        let credentials = output.credentials.as_ref().map(without_secrets);
        event.set_response(Parameters::from_message(&Self::Output {
            credentials,
            ..output.clone()
        }));
        Ok(output)
    }
}

/// A request, and the new session's tags and source identity, including what the caller passes on.
struct AssumeRoleCall<'a> {
    call: &'a QueryCall<'a>,
    tags: BTreeMap<String, SessionTag>,
    tested: TestedParameters<'a>,
    duration_seconds: Option<i32>,
    policy: Option<&'a str>,
    policy_arns: &'a [sts::PolicyDescriptorType],
}

impl AssumeRoleCall<'_> {
    /// Returns the role if the caller may assume it as requested. The denial does not reveal
    /// whether the role exists.
    fn authorise(&self, arn: &IamArn, event: &mut Event) -> Result<Arc<Role>, Fault> {
        let Caller { principal, session, .. } = &self.call.caller;
        let view = &self.call.view;
        let role = arn.role_name().and_then(|name| view.role_named(arn.account, name));
        let role = role.filter(|role| role.arn() == *arn);
        let shown = arn.to_string();
        let denied = || errors::access_denied_role(principal, ASSUME_ROLE_ACTION.name(), &shown);
        let resource = |action| Resource {
            action,
            condition_values: self.tested.condition_values(),
            authorising_grant: None,
            days_without_key_usage: None,
            requested_name: resource::RequestedName::Role(shown.clone()),
            owner: Some(arn.account),
            resolved_target: role
                .cloned()
                .map_or_else(|| ResolvedTarget::NotFound(denied()), ResolvedTarget::Role),
        };
        let actions = [
            (ASSUME_ROLE_ACTION, true),
            (TAG_SESSION_ACTION, !self.tags.is_empty()),
            (SET_SOURCE_IDENTITY_ACTION, !self.tested.source_identity.is_empty()),
        ];
        let wanted = actions.into_iter().filter(|(_, wanted)| *wanted);
        let mut resources: Vec<_> = wanted.map(|(action, _)| resource(action)).collect();
        let condition_context = ConditionInputs {
            view,
            region: self.call.region.name(),
            principal: Some(principal),
            session: session.as_deref(),
            source: RequestSource::Request(self.call.request),
        };
        Authoriser::new(principal, condition_context).check(&mut resources, event)?;
        role.cloned().ok_or_else(|| denied().into())
    }

    fn create_session(&self, role: &Role) -> Result<(Session, Principal), Fault> {
        let (holder, principal) = holder_and_principal(role, self.tested.session_name)?;
        let seconds = self.session_seconds(role)?;
        let from = self.call.caller.session.as_deref();
        let of_person = from.map(|session| {
            session.person_valid_after(&self.call.view, role.account).ok_or_else(|| {
                let text = "The account of this role has revoked the person of this session.";
                Fault::new(FaultCode::AccessDenied, text)
            })
        });
        let of_person = of_person.transpose()?;
        let valid_after = role.sessions_valid_after.max(of_person.unwrap_or_default());
        let beginning = SessionBuilder { account: role.account, ..begin_session(self.call) };
        let session = Session {
            chained: self.call.caller.principal.role_id().is_some(),
            source_identity: self.tested.source_identity.to_owned(),
            // Inherit the OIDC identity, so that deleting its provider revokes this session too.
            oidc_provider: from.and_then(|session| session.oidc_provider.clone()),
            subject: from.map(|session| session.subject.clone()).unwrap_or_default(),
            person_name: from.map(|session| session.person_name.clone()).unwrap_or_default(),
            inline_policy: inline_policy(self.policy)?,
            managed_policies: managed_policies(&self.call.view, self.policy_arns, role.account)?,
            tags: self.tags.clone(),
            ..beginning.build(holder, valid_after, seconds.into())?
        };
        Ok((session, principal))
    }

    fn session_seconds(&self, role: &Role) -> Result<u32, Fault> {
        let chained = self.call.caller.principal.role_id().is_some();
        if chained && self.duration_seconds.unwrap_or_default() > MAX_CHAINED_SECONDS {
            return Err(messages::chained_session_too_long());
        }
        session_seconds(self.duration_seconds, role)
    }
}

/// Returns the new session's source identity, or "". A request cannot change an inherited value.
fn new_source_identity<'a>(
    requested: Option<&'a str>,
    caller: &'a Caller,
    role_arn: &str,
) -> Result<&'a str, Fault> {
    let inherited = caller.session.as_deref().map_or("", |session| &session.source_identity);
    let Some(requested) = requested else { return Ok(inherited) };
    if !inherited.is_empty() && requested != inherited {
        let principal = &caller.principal;
        return Err(errors::access_denied_role(
            principal,
            SET_SOURCE_IDENTITY_ACTION.name(),
            role_arn,
        )
        .into());
    }
    Ok(requested)
}
