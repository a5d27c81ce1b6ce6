//! RotateKeyOnDemand: rotates a key now, to new key material or to pending imported material.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_policy::action;
use keystead_state_machine::proto::{self, Reason};
use keystead_types::{KeySpec, Origin};

use super::{
    Call, Event, Failure, Operation, Outcome, Parameters, Plan, Rules, StateRule, Target,
    rotation_checks,
};
use crate::propose;

pub struct RotateKeyOnDemand;

impl Operation for RotateKeyOnDemand {
    type Input = kms::RotateKeyOnDemandRequest;
    type Output = kms::RotateKeyOnDemandResponse;

    const NAME: &'static str = "RotateKeyOnDemand";
    const READ_ONLY: bool = false;
    const ADDS_MATERIAL: bool = true;
    const RULES: Rules = Rules::new(StateRule::RotateOrReplicate).changes_shared_properties();

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:RotateKeyOnDemand"))]))
    }

    /// The state machine checks the rotation limit and the pending key material. If they were
    /// checked here, a retry could fail instead of getting the original request's response.
    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let has_transit_limits = rotation_checks::has_transit_limits(call)?;
        let gets_version = has_transit_limits && key.can_get_transit_versions();
        if !gets_version {
            check_rotatable_in_aws(call)?;
        }
        let material = match key.origin {
            Origin::External if !gets_version => None,
            _ => Some(call.region.generate_material_for_key(&call.view, key).await?),
        };
        let command = proto::RotateKey { key: Some(key.id.into()), material, has_transit_limits };
        let expected =
            kms::RotateKeyOnDemandResponse { key_id: Some(call.key_arn(key).to_string()) };
        call.describe_change(|event| Self::audit_response(call, &expected, event));
        let result = match propose::submit_allowing_rejection(call, command).await? {
            Outcome::Rejected(no) if has_transit_limits && no.reason() == Reason::RotationLimit => {
                let text =
                    format!("This key cannot have more than {} versions.", key.version_limit());
                return Err(Error::new(ErrorCode::LimitExceededException, text).into());
            }
            Outcome::Rejected(no) => return Err(propose::rejection_error(call, no.reason()).into()),
            result => result,
        };
        Ok(Self::replay_response(call, input, &result).ok_or_else(messages::internal)?)
    }

    fn replay_response(call: &Call<'_>, _: &Self::Input, first: &Outcome) -> Option<Self::Output> {
        let Outcome::Done(_) = first else { return None };
        let key = call.key(0).ok()?;
        Some(kms::RotateKeyOnDemandResponse { key_id: Some(call.key_arn(key).to_string()) })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        event.set_response(Parameters::new().text("keyId", &output.key_id));
    }
}

fn check_rotatable_in_aws(call: &Call<'_>) -> Result<(), Error> {
    if call.key(0)?.spec != KeySpec::SymmetricDefault {
        let cause = match call.request.protocol {
            None => "Only symmetric encryption keys can be rotated.",
            Some(_) => {
                "A key for signatures or MACs rotates only if it is not imported, is in one Region, \
                 and all members run 0.5.0 or later."
            }
        };
        // The response has no message, as in AWS.
        let error = Error::without_message(ErrorCode::UnsupportedOperationException);
        return Err(error.with_fallback_message(cause));
    }
    rotation_checks::check_rotatable(call, RotateKeyOnDemand::NAME)?;
    rotation_checks::reject_replica(call)
}
