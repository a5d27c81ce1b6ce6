//! EnableKeyRotation: turns on automatic rotation. The first rotation is one period from now.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_policy::{action, condition};
use keystead_state_machine::proto;

use super::{
    Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target, rotation_checks,
};
use crate::propose;

pub struct EnableKeyRotation {
    period_days: i32,
}

const DEFAULT_PERIOD_DAYS: i32 = 365;
const AWS_MIN_PERIOD_DAYS: u32 = 90;

pub(super) fn target(key: &str, period_days: i64) -> Target<'_> {
    Target::key_id_or_arn(key, action!("kms:EnableKeyRotation"))
        .with_condition(condition!("kms:RotationPeriodInDays"), period_days.to_string())
}

impl Operation for EnableKeyRotation {
    type Input = kms::EnableKeyRotationRequest;
    type Output = kms::EnableKeyRotationResponse;

    const NAME: &'static str = "EnableKeyRotation";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::ConfigureRotation).changes_shared_properties();

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let period_days = input.rotation_period_in_days.unwrap_or(DEFAULT_PERIOD_DAYS);
        (Self { period_days }, Plan::new([target(input.key_id(), period_days.into())]))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        rotation_checks::check_auto_rotatable(call, Self::NAME)?;
        let key = Some(call.key(0)?.id.into());
        let period_days = u32::try_from(self.period_days).map_err(|_| messages::internal())?;
        let has_transit_limits = rotation_checks::has_transit_limits(call)?;
        if period_days < AWS_MIN_PERIOD_DAYS && !has_transit_limits {
            let text = "A period below 90 days needs a key in one Region, and a cluster whose \
                        members all run 0.5.0 or later.";
            return Err(Error::new(ErrorCode::ValidationException, text).into());
        }
        let command = proto::EnableKeyRotation { key, period_days, has_transit_limits };
        propose::submit_ignoring_outcome(call, command).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .number("rotationPeriodInDays", input.rotation_period_in_days)
    }
}
