//! GetSessionToken: temporary credentials of a user, or of the root of an account.

use keystead_api::query::{Fault, messages};
use keystead_api::sts;
use keystead_audit::{Event, Parameters};
use keystead_auth::sessions::SessionHolder;
use keystead_types::Principal;

use super::{Operation, issue_credentials, refuse_timed_token, reject_mfa, without_secrets};
use crate::query_call::QueryCall;
use crate::sts::begin_session;

const DEFAULT_DURATION_SECONDS: u64 = 43_200;

const MAX_ROOT_DURATION_SECONDS: u64 = 3600;

impl Operation for sts::GetSessionTokenRequest {
    type Output = sts::GetSessionTokenResponse;

    const OPERATION: &'static str = "GetSessionToken";

    fn audit_parameters(&self) -> Parameters {
        Parameters::from_message(&Self { token_code: None, ..self.clone() })
    }

    /// No policy is checked, because the session has no more rights than the caller.
    fn respond(&self, call: &QueryCall<'_>, event: &mut Event) -> Result<Self::Output, Fault> {
        let Self { duration_seconds, serial_number, token_code, minimum_session_token_size } = self;
        reject_mfa(serial_number.as_deref(), token_code.as_deref())?;
        if call.caller.session.is_some() {
            return Err(messages::long_term_key_required());
        }
        refuse_timed_token(call, Self::OPERATION)?;
        let asked = duration_seconds.and_then(|seconds| u64::try_from(seconds).ok());
        let seconds = asked.unwrap_or(DEFAULT_DURATION_SECONDS);
        let (holder, valid_after, seconds) = match &call.caller.principal {
            Principal::Root(account) => {
                let account = call.view.account(*account).ok_or_else(messages::internal)?;
                (
                    SessionHolder::Root,
                    account.sessions_valid_after,
                    seconds.min(MAX_ROOT_DURATION_SECONDS),
                )
            }
            Principal::User { id, .. } => {
                let id = id.parse().map_err(|_| messages::internal())?;
                let user = call.view.user(&id).ok_or_else(messages::internal)?;
                (SessionHolder::User(id), user.sessions_valid_after, seconds)
            }
            Principal::Session { .. } | Principal::Federated { .. } | Principal::Service { .. } => {
                return Err(messages::long_term_key_required());
            }
        };
        let session = begin_session(call).build(holder, valid_after, seconds)?;
        let issued = issue_credentials(call.region, &session, *minimum_session_token_size)?;
        let credentials = Some(without_secrets(&issued.credentials));
        event.set_response(Parameters::from_message(&Self::Output {
            credentials,
            ..Default::default()
        }));
        Ok(Self::Output {
            credentials: Some(issued.credentials),
            session_token_size: issued.token_size,
            session_token_utilization: issued.utilization,
        })
    }
}
