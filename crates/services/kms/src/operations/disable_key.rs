//! DisableKey: disables a key. The change is in effect on all nodes when the call returns.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target};
use crate::propose;

pub struct DisableKey;

impl Operation for DisableKey {
    type Input = kms::DisableKeyRequest;
    type Output = kms::DisableKeyResponse;

    const NAME: &'static str = "DisableKey";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::EnableOrDisable);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:DisableKey"))]))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key = Some(call.key(0)?.id.into());
        propose::submit_ignoring_outcome(call, proto::DisableKey { key }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}
