//! EnableKeyRotation: turns on automatic rotation. The first rotation is one period from now.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms, messages};
use keystead_region::audit::Parameters;
use keystead_state::proto;

use super::{Operation, StateRule, rotation};
use crate::call::Call;
use crate::propose;

pub struct EnableKeyRotation;

const DEFAULT_PERIOD_DAYS: i32 = 365;

impl Operation for EnableKeyRotation {
    type Input = kms::EnableKeyRotationRequest;
    type Output = kms::EnableKeyRotationResponse;

    const NAME: &'static str = "EnableKeyRotation";
    const READ_ONLY: bool = false;
    const STATES: StateRule = StateRule::ConfigureRotation;
    const CHANGES_SHARED_PROPERTIES: bool = true;
    const EMPTY_REPLY: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![
            Target::id_or_arn(input.key_id(), "kms:EnableKeyRotation")
                .condition("kms:RotationPeriodInDays", period_days(input).to_string()),
        ])
    }

    fn check_key_supports(call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        rotation::check_schedule_allowed(call, Self::NAME)
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = Some(call.key(0)?.id.into());
        let days = period_days(input);
        let period_days = u32::try_from(days).map_err(|_| messages::internal())?;
        propose::commit(call, proto::EnableKeyRotation { key, period_days }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .number("rotationPeriodInDays", input.rotation_period_in_days)
    }
}

fn period_days(input: &kms::EnableKeyRotationRequest) -> i32 {
    input.rotation_period_in_days.unwrap_or(DEFAULT_PERIOD_DAYS)
}
