//! DisableKeyRotation: turns off automatic key rotation.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{
    Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target, rotation_checks,
};
use crate::propose;

pub struct DisableKeyRotation;

impl Operation for DisableKeyRotation {
    type Input = kms::DisableKeyRotationRequest;
    type Output = kms::DisableKeyRotationResponse;

    const NAME: &'static str = "DisableKeyRotation";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::ConfigureRotation).changes_shared_properties();

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (
            Self,
            Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:DisableKeyRotation"))]),
        )
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        rotation_checks::check_auto_rotatable(call, Self::NAME)?;
        let key = Some(call.key(0)?.id.into());
        propose::submit_ignoring_outcome(call, proto::DisableKeyRotation { key }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}
