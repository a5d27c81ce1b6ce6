//! GetFederationToken: temporary credentials for a federated user. Their permissions are the
//! intersection of the requesting user's policies and the session policies in the request.

use keystead_api::query::{Fault, messages};
use keystead_api::sts;
use keystead_audit::{Event, Parameters};
use keystead_auth::condition_values::ConditionValues;
use keystead_auth::resource::{IamEntity, RequestedName, ResolvedTarget, Resource};
use keystead_auth::role_session::{
    TAG_SESSION_ACTION, inline_policy, managed_policies, packed_policy_percent, session_tags,
};
use keystead_auth::sessions::{Session, SessionHolder};
use keystead_policy::{Action, action};
use keystead_types::Principal;

use super::{Operation, begin_session, issue_credentials, refuse_timed_token, without_secrets};
use crate::query_call::QueryCall;

const ACTION: Action = action!("sts:GetFederationToken");
const DEFAULT_DURATION_SECONDS: u64 = 43_200;

impl Operation for sts::GetFederationTokenRequest {
    type Output = sts::GetFederationTokenResponse;

    const OPERATION: &'static str = "GetFederationToken";

    fn audit_parameters(&self) -> Parameters {
        Parameters::from_message(self)
    }

    fn respond(&self, call: &QueryCall<'_>, event: &mut Event) -> Result<Self::Output, Fault> {
        let Self { name, policy, policy_arns, duration_seconds, tags, minimum_session_token_size } =
            self;
        let name = name.as_deref().unwrap_or_default();
        let Principal::User { account, name: user, id } = &call.caller.principal else {
            return Err(messages::federation_requires_user());
        };
        if call.caller.session.is_some() {
            return Err(messages::federation_requires_user());
        }
        refuse_timed_token(call, Self::OPERATION)?;
        let principal = Principal::Federated {
            account: *account,
            name: name.into(),
            user: user.clone(),
            id: id.clone(),
        };
        let arn = principal.to_string();
        let resource = |action| {
            let mut condition_values = ConditionValues::default();
            condition_values.set_tags(tags.iter().map(|tag| (tag.key(), tag.value())));
            let entity = IamEntity { arn: arn.clone(), condition_values: Vec::new() };
            Resource {
                action,
                condition_values,
                authorising_grant: None,
                days_without_key_usage: None,
                requested_name: RequestedName::IamEntity(arn.clone()),
                owner: Some(*account),
                resolved_target: ResolvedTarget::IamEntity(entity),
            }
        };
        let mut resources = vec![resource(ACTION)];
        resources.extend((!tags.is_empty()).then(|| resource(TAG_SESSION_ACTION)));
        call.authoriser().check(&mut resources, event)?;

        let id = id.parse().map_err(|_| messages::internal())?;
        let user = call.view.user(&id).ok_or_else(messages::internal)?;
        let name = name.parse().map_err(|_| messages::internal())?;
        let seconds = duration_seconds.and_then(|seconds| u64::try_from(seconds).ok());
        let seconds = seconds.unwrap_or(DEFAULT_DURATION_SECONDS);
        let holder = SessionHolder::Federated { id, name };
        let session = Session {
            inline_policy: inline_policy(policy.as_deref())?,
            managed_policies: managed_policies(&call.view, policy_arns, *account)?,
            tags: session_tags(tags, &[], None)?,
            ..begin_session(call).build(holder, user.sessions_valid_after, seconds)?
        };
        let issued = issue_credentials(call.region, &session, *minimum_session_token_size)?;
        let output = Self::Output {
            credentials: Some(issued.credentials),
            session_token_size: issued.token_size,
            session_token_utilization: issued.utilization,
            federated_user: Some(sts::FederatedUser {
                federated_user_id: Some(principal.unique_id()),
                arn: Some(arn),
            }),
            packed_policy_size: packed_policy_percent(&session)?,
        };
        let credentials = output.credentials.as_ref().map(without_secrets);
        event.set_response(Parameters::from_message(&Self::Output {
            credentials,
            ..output.clone()
        }));
        Ok(output)
    }
}
