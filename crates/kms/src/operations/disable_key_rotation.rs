//! DisableKeyRotation: turns off automatic key rotation.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto;

use super::{Operation, StateRule, rotation};
use crate::call::Call;
use crate::propose;

pub struct DisableKeyRotation;

impl Operation for DisableKeyRotation {
    type Input = kms::DisableKeyRotationRequest;
    type Output = kms::DisableKeyRotationResponse;

    const NAME: &'static str = "DisableKeyRotation";
    const READ_ONLY: bool = false;
    const STATES: StateRule = StateRule::ConfigureRotation;
    const CHANGES_SHARED_PROPERTIES: bool = true;
    const EMPTY_REPLY: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::id_or_arn(input.key_id(), "kms:DisableKeyRotation")])
    }

    fn check_key_supports(call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        rotation::check_schedule_allowed(call, Self::NAME)
    }

    async fn execute(call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key = Some(call.key(0)?.id.into());
        propose::commit(call, proto::DisableKeyRotation { key }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}
