//! UpdateKeyDescription: replaces the description of a key.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target};
use crate::propose;

pub struct UpdateKeyDescription;

impl Operation for UpdateKeyDescription {
    type Input = kms::UpdateKeyDescriptionRequest;
    type Output = kms::UpdateKeyDescriptionResponse;

    const NAME: &'static str = "UpdateKeyDescription";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::NotPendingDeletion);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (
            Self,
            Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:UpdateKeyDescription"))]),
        )
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = Some(call.key(0)?.id.into());
        let description = input.description().to_owned();
        propose::submit_ignoring_outcome(call, proto::UpdateKeyDescription { key, description })
            .await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id).text("description", &input.description)
    }
}
