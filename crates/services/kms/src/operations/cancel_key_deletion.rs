//! CancelKeyDeletion: cancels a scheduled deletion and leaves the key disabled.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{Call, Event, Failure, Operation, Outcome, Parameters, Plan, Rules, StateRule, Target};
use crate::propose;

pub struct CancelKeyDeletion;

impl Operation for CancelKeyDeletion {
    type Input = kms::CancelKeyDeletionRequest;
    type Output = kms::CancelKeyDeletionResponse;

    const NAME: &'static str = "CancelKeyDeletion";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::new(StateRule::PendingDeletion);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:CancelKeyDeletion"))]))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let output = kms::CancelKeyDeletionResponse { key_id: Some(call.key_arn(key).to_string()) };
        call.describe_change(|event| Self::audit_response(call, &output, event));
        propose::submit_ignoring_outcome(
            call,
            proto::CancelKeyDeletion { key: Some(key.id.into()) },
        )
        .await?;
        Ok(output)
    }

    fn replay_response(call: &Call<'_>, _: &Self::Input, first: &Outcome) -> Option<Self::Output> {
        let Outcome::Done(_) = first else { return None };
        let key = call.key(0).ok()?;
        Some(kms::CancelKeyDeletionResponse { key_id: Some(call.key_arn(key).to_string()) })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        event.set_response(Parameters::new().text("keyId", &output.key_id));
    }
}
