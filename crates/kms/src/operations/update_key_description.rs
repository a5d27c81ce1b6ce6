//! UpdateKeyDescription: replaces the description of a key.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto;

use super::{Operation, StateRule};
use crate::call::Call;
use crate::propose;

pub struct UpdateKeyDescription;

impl Operation for UpdateKeyDescription {
    type Input = kms::UpdateKeyDescriptionRequest;
    type Output = kms::UpdateKeyDescriptionResponse;

    const NAME: &'static str = "UpdateKeyDescription";
    const READ_ONLY: bool = false;
    const STATES: StateRule = StateRule::NotPendingDeletion;
    const EMPTY_REPLY: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::id_or_arn(input.key_id(), "kms:UpdateKeyDescription")])
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = Some(call.key(0)?.id.into());
        let description = input.description().to_owned();
        propose::commit(call, proto::UpdateKeyDescription { key, description }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id).text("description", &input.description)
    }
}
