//! GetAccessKeyInfo and DecodeAuthorizationMessage.

use keystead_api::query::{Fault, messages};
use keystead_api::sts;
use keystead_audit::{Event, Parameters};
use keystead_auth::sessions::is_temporary_key_of;
use keystead_policy::action;

use super::Operation;
use crate::iam::authorise_on_named_entity;
use crate::query_call::QueryCall;

impl Operation for sts::GetAccessKeyInfoRequest {
    type Output = sts::GetAccessKeyInfoResponse;

    const OPERATION: &'static str = "GetAccessKeyInfo";
    const IS_LOOKUP: bool = true;

    fn audit_parameters(&self) -> Parameters {
        Parameters::from_message(self)
    }

    /// Reveals the account of an access key only to callers in that account.
    fn respond(&self, call: &QueryCall<'_>, event: &mut Event) -> Result<Self::Output, Fault> {
        authorise_on_named_entity(call, action!("sts:GetAccessKeyInfo"), event)?;
        let Self { access_key_id } = self;
        let id = access_key_id.as_deref().unwrap_or_default();
        let credential = id.parse().ok().and_then(|id| call.view.access_key(&id));
        let account = call.caller.principal.account();
        if !credential
            .map_or_else(|| is_temporary_key_of(id, account), |key| key.account == account)
        {
            return Err(messages::access_key_not_found(id));
        }
        Ok(Self::Output { account: Some(account.to_string()) })
    }
}

impl Operation for sts::DecodeAuthorizationMessageRequest {
    type Output = sts::DecodeAuthorizationMessageResponse;

    const OPERATION: &'static str = "DecodeAuthorizationMessage";
    const IS_LOOKUP: bool = true;

    fn audit_parameters(&self) -> Parameters {
        Parameters::new()
    }

    /// Always fails, because Keystead never issues encoded authorisation messages.
    fn respond(&self, call: &QueryCall<'_>, event: &mut Event) -> Result<Self::Output, Fault> {
        authorise_on_named_entity(call, action!("sts:DecodeAuthorizationMessage"), event)?;
        let Self { encoded_message: _ } = self;
        Err(messages::invalid_encoded_message())
    }
}
